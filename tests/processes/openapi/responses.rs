//! The responses of a populated cluster match their schemas, and every documented field occurs in one.

use super::api::{Api, Response};
use crate::binary;
use crate::client::{Client, creating_topics, registration};
use crate::process::{Node, Play, free_address, leader, status, stdout_of, until};
use raft_namesrv::test_kit::wire::RemotingCommand;
use serde_json::{Value, json};
use std::path::Path;

const NO_BODY: &Value = &Value::Null;

#[test]
fn responses_match_the_document() {
    let dir = tempfile::tempdir().unwrap();
    // A cluster that only warns despite this line has an alert on each node.
    let mut nodes = binary::cluster(dir.path(), 3, &["-DaclMode=enforce", crate::controller::ON]);
    let node = nodes.remove(leader(&nodes));
    let api = &mut Api::of(&node);
    api.expect(409, &node, "POST /api/v1/settings", &json!({"name": "aclMode", "value": "enforce"}));
    api.expect(400, &node, "POST /api/v1/settings", &json!({"name": "listenPort", "value": "1"}));
    api.post(&node, "settings", &json!({"name": "aclMode", "value": "warn"}));
    let _brokers = populate(&node);

    health(api, &node);
    alerts(api, &node);
    tables(api, &node);
    marks(api, &node);
    controller(api, &node);
    hidden_topic(api, &node);
    users(api, &node);
    history(api, &node);
    invalid_requests(api, &node);
    operations(api, &node, &nodes[0]);
    node_without_a_cluster(api, &node, dir.path());
    drop(nodes.pop());
    unreachable_member(api, &node);
    api.watch(&node, "", "unavailable", || drop(nodes));
    no_leader(api, &node);

    let untested: Vec<_> = api.operations().difference(&api.succeeded).cloned().collect();
    assert!(untested.is_empty(), "these operations never returned 200: {untested:#?}");
    let mut unseen: Vec<_> = api.document.properties().difference(&api.matched).cloned().collect();
    // These fields take two minutes to appear.
    unseen.retain(|field| !field.ends_with("/onlyNode") && !field.contains("/uncopiedTopics/items/"));
    // `compacted` needs a reader that falls behind the whole history. It has the fields of `unavailable`.
    unseen
        .retain(|field| api.document.at(field.rsplit_once('/').unwrap().0)["event"]["const"] != "compacted");
    assert!(unseen.is_empty(), "these documented fields never occurred: {unseen:#?}");
}

#[test]
#[should_panic(expected = "at .counts.topics: undocumented field")]
fn field_that_the_document_lacks_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let mut api = Api::of(&node);
    let counts = api.document.0.pointer_mut("/components/schemas/Status/properties/counts/properties");
    counts.unwrap().as_object_mut().unwrap().remove("topics");
    api.get(&node, "status");
}

/// Runs a command that must succeed. No argument may contain a space.
fn command(node: &Node, line: &str) {
    let line = format!("{line} -n {} --timeout-ms 60000", node.at());
    stdout_of(&line.split(' ').collect::<Vec<_>>());
}

/// Returns the brokers' connection, which keeps them registered.
fn populate(node: &Node) -> Client {
    until("the cluster has the newest version", || {
        let status = status(node);
        status["clusterVersion"] == status["knownVersion"]
    });
    let mut brokers = Client::connect(node.address).unwrap();
    brokers.call_ok(&master_with_every_route_field());
    let slave = registration("broker-a", "1", "127.0.0.1:10912", &["orders", "TBW102"]);
    brokers.call_ok(&slave.with("__ZONE_NAME", "east"));
    let drained = registration("broker-b", "0", "127.0.0.1:10921", &["orders", "payments"]);
    brokers.call_ok(&drained.with("__ZONE_NAME", "west"));
    command(node, "settings set orderMessageEnable true");
    command(node, "kv put ORDER_TOPIC_CONFIG orders broker-a:4");
    command(node, "brokers drain broker-b --reason disk");
    command(node, "brokers drain not-registered --force");
    command(node, "views set office --clients 203.0.113.0/24 --map 127.0.0.1:10911=mq.example:30911");
    brokers
}

/// Registers the static topic `orders`, in a zone and with a filter server.
fn master_with_every_route_field() -> RemotingCommand {
    let master = registration("broker-a", "0", "127.0.0.1:10911", &["orders", "TBW102", "%RETRY%group"]);
    let mut body: Value = serde_json::from_slice(&master.body).unwrap();
    body["filterServerList"] = json!(["127.0.0.1:10913"]);
    body["topicConfigSerializeWrapper"]["topicQueueMappingInfoMap"] = json!({"orders": {
        "topic": "orders", "scope": "__global__", "bname": "broker-a", "totalQueues": 4, "epoch": 1,
        "dirty": false, "currIdMap": {"0": 0},
    }});
    master.with("__ZONE_NAME", "east").with_body(body.to_string().into_bytes())
}

fn health(api: &mut Api, node: &Node) {
    for path in ["/", "/livez", "/readyz"] {
        api.expect(200, node, &format!("GET {path}"), NO_BODY);
        api.expect(200, node, &format!("OPTIONS {path}"), NO_BODY);
    }
    for path in ["/metrics", "/rocketmq/", "/rocketmq/{subgroup}", "/api/v1"] {
        api.expect(200, node, &format!("GET {path}"), NO_BODY);
    }
    for target in ["openapi.json", "status?hash=true", "settings", "config", "log", "backup"] {
        api.get(node, target);
    }
}

fn alerts(api: &mut Api, node: &Node) {
    until("the cluster has the alert", || api.get(node, "cluster").to_string().contains("acl-modes"));
    api.post(node, "alerts", &json!({"key": "acl-modes", "seconds": 3600}));
    until("the alert is acknowledged", || {
        api.get(node, "cluster?hash=true").to_string().contains("acknowledgedForSeconds")
    });
}

fn tables(api: &mut Api, node: &Node) {
    for target in ["brokers", "views", "kv", "kv/entries", "topics", "cluster/topics?sort=writable"] {
        api.get(node, target);
    }
    for target in ["route?topic=orders", "route?topic=unknown", "cluster/route?topic=orders"] {
        api.get(node, target);
    }
    api.get(node, "history?about=orders&allTopics=true");
    let fleet = api.get(node, "fleet?linearizable=true");
    assert_eq!(fleet["unwritableTopics"]["names"], json!(["payments"]), "{fleet}");
}

fn hidden_topic(api: &mut Api, node: &Node) {
    use crate::controller::{LONG_TIMEOUT, broker};
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _slave = runtime.block_on(async {
        let [master, slave] = broker::group(&[node.address], "with-new-topic", LONG_TIMEOUT).await;
        master.update(|me| me.topics = &[("new", 2)]).await;
        master.done(&master.identity().register_topics(1)).await;
        master.kill().await;
        slave
    });
    until("the topic is named", || api.get(node, "controller").to_string().contains("-t new -r 2 -w 2 -p 6"));
}

fn controller(api: &mut Api, node: &Node) {
    // An imported group reports a problem until its master sends heartbeats.
    let replica =
        json!({"alive": true, "brokerAddress": "127.0.0.1:10931", "brokerId": 1, "brokerName": "old"});
    let state = json!({
        "inSyncReplicas": [replica], "notInSyncReplicas": [], "masterAddress": "127.0.0.1:10931",
        "masterBrokerId": 1, "masterEpoch": 1, "syncStateSetEpoch": 1,
    });
    let source = json!({"cluster": "C", "nextId": 2, "state": state});
    let import = json!({"broker": "old", "dryRun": false, "source": source});
    until("the group is imported", || api.call(node, "POST /api/v1/controller/import", &import).0 == 200);

    let pause = json!({"action": "pause", "broker": "old", "id": null, "reason": "r", "undo": false, "dryRun": false});
    api.expect(200, node, "POST /api/v1/controller/maintenance", &pause);
    // The undo warns of the pause above.
    for undo in [false, true] {
        let all = json!({"action": "pause", "broker": "*", "undo": undo});
        api.expect(200, node, "POST /api/v1/controller/maintenance", &all);
    }

    let _play = Play::start(&node.at(), &["--brokers", "1", "--replicas", "2", "--topics", "1"]);
    until("both replicas are in sync", || {
        let (_, controller) = api.call(node, "GET /api/v1/controller", NO_BODY);
        controller["groups"][1]["syncStateSet"] == json!([1, 2])
    });
    api.expect(
        200,
        node,
        "POST /api/v1/controller/elect",
        &json!({"broker": "play-broker-0", "id": 9, "fence": true, "allowMissingTopics": true, "dryRun": true}),
    );
    api.expect(
        200,
        node,
        "POST /api/v1/controller/elect",
        &json!({"broker": "play-broker-0", "dryRun": true}),
    );
    let election = json!({"broker": "play-broker-0", "id": 2, "force": false});
    until("replica 2 is elected", || api.call(node, "POST /api/v1/controller/elect", &election).0 == 200);
    api.expect(409, node, "POST /api/v1/controller/elect", &json!({"broker": "unknown"}));
    api.get(node, "fleet");
}

fn marks(api: &mut Api, node: &Node) {
    let mut dying = Client::connect(node.address).unwrap();
    dying.call_ok(&registration("broker-a", "2", "127.0.0.1:10914", &["orders", "TBW102"]));
    drop(dying);
    until("the slave is lost", || api.get(node, "fleet?broker=broker-a")["groups"][0]["lost"][0]["id"] == 2);
    let lone = registration("lone", "0", "127.0.0.1:10915", &["only-here", "TBW102"]);
    Client::connect(node.address).unwrap().call_ok(&lone);
    until("its topic is lost", || api.get(node, "topics/lost")["items"][0]["name"] == "only-here");
    api.get(node, "history?about=lone");
    let mut emptied = Client::connect(node.address).unwrap();
    emptied.call_ok(&creating_topics("emptied", 9, &["former"]));
    until("its topic is unlisted", || {
        emptied.call(&creating_topics("emptied", 1, &[])).unwrap();
        api.get(node, "fleet?topic=former")["unlisted"][0]["broker"] == "emptied"
    });
    let mut copies =
        ["127.0.0.1:10931", "127.0.0.1:10932"].map(|at| (Client::connect(node.address).unwrap(), at));
    until("the copies are in conflict", || {
        for (client, address) in &mut copies {
            client.call(&registration("copied", "0", address, &["copied", "TBW102"])).unwrap();
        }
        api.get(node, "fleet?broker=copied")["groups"][0]["conflict"].is_string()
    });
}

fn users(api: &mut Api, node: &Node) {
    let put = json!({"change": "put", "accessKey": "ops", "role": "admin", "secrets": "open-sesame"});
    api.post(node, "users", &put);
    api.get(node, "users");
    Client::connect(node.address).unwrap().call_ok(&RemotingCommand::request(106, 1));
    api.get(node, "clients");
    api.get(node, "tokens");
    api.get(node, "identity");
    api.post(node, "users", &json!({"change": "rotate", "accessKey": "ops", "secret": "new-sesame"}));
    api.post(node, "users", &json!({"change": "finishRotation", "accessKey": "ops"}));
    let demotion = json!({"change": "setRole", "accessKey": "ops", "role": "client"});
    api.post(node, "lockouts", &json!({"of": {"user": demotion}, "after": "10.0.0.1"}));
    api.post(node, "users", &demotion);
    refused_broker(api, node);
    api.expect(409, node, "POST /api/v1/users", &json!({"change": "delete", "accessKey": "ops"}));
    api.post(node, "users", &json!({"change": "delete", "accessKey": "ops", "force": true}));
    api.get(node, "requests");
    api.get(node, "requests?refused=true");
}

fn refused_broker(api: &mut Api, node: &Node) {
    let (mut broker, register) = (
        Client::connect(node.address).unwrap(),
        registration("outside", "0", "127.0.0.1:10941", &["a", "b"]),
    );
    broker.call_ok(&register);
    let networks = |value| json!({"name": "writeNetworks", "value": value});
    api.post(node, "lockouts", &json!({"of": {"setting": networks("10.0.0.0/8")}}));
    api.post(node, "settings", &networks("10.0.0.0/8"));
    assert_eq!(broker.call(&register).unwrap().code, 16);
    api.get(node, "fleet");
    api.get(node, "history?about=outside");
    api.post(node, "settings", &networks(""));
}

fn history(api: &mut Api, node: &Node) {
    for subject in
        ["about=payments", "about=unknown", "setting=orderMessageEnable", "user=ops", "view=office"]
    {
        api.get(node, &format!("history?{subject}"));
    }
    api.get(node, "history?namespace=ORDER_TOPIC_CONFIG&key=orders");
    for section in ["admin", "cluster", "removals", "brokers", "topics", "kv"] {
        api.get(node, &format!("history?section={section}"));
        api.get(node, &format!("changes?sections={section}"));
    }
    api.watch(node, "from=0&topic=orders", "route", || ());
    api.watch(node, "from=0&typed=true", "events", || ());
    api.watch(node, "from=0", "progress", || ());
}

fn invalid_requests(api: &mut Api, node: &Node) {
    for target in ["route", "history", "status?hash=perhaps", "topics?sort=color"] {
        api.expect(400, node, &format!("GET /api/v1/{target}"), NO_BODY);
    }
    api.expect(409, node, "GET /api/v1/watch?clusterId=another", NO_BODY);
    api.expect(400, node, "POST /api/v1/alerts", &json!({"key": "acl-modes", "seconds": 30 * 86_400 + 1}));
    api.expect(422, node, "POST /api/v1/members", &json!({"change": "demote", "id": 1}));
    api.expect(422, node, "POST /api/v1/drain", &json!({"unknown": true}));
    let error = Response::of(node, "GET /api/v1/nothing", NO_BODY).json();
    api.check("GET /api/v1/nothing", "/components/schemas/RoutingError", &error);
}

fn operations(api: &mut Api, leader: &Node, follower: &Node) {
    let (id, address) = (&status(leader)["nodeId"], leader.peers());
    api.post(leader, "backup/schedule", &json!({"maxAgeSeconds": 3600, "stored": true}));
    api.expect(400, leader, "POST /api/v1/backup/schedule", &json!({"maxAgeSeconds": 0}));
    api.post(follower, "drain", &json!({"force": true}));
    api.expect(503, follower, "GET /readyz", NO_BODY);
    api.expect(200, follower, "DELETE /api/v1/drain", NO_BODY);
    api.post(leader, "transfer", &json!({"to": id}));
    api.post(leader, "members", &json!({"change": "update", "id": id, "address": address}));
    // The node parses these, and then refuses them.
    for change in [
        json!({"change": "add", "id": 9, "address": address}),
        json!({"change": "promote", "id": 9}),
        json!({"change": "remove", "id": id, "force": true, "dryRun": true}),
        json!({"change": "replace", "old": 8, "id": 9, "address": address, "force": true, "dryRun": false}),
    ] {
        api.expect(409, leader, "POST /api/v1/members", &change);
    }
}

/// Most fields that can be null are null here.
fn node_without_a_cluster(api: &mut Api, member: &Node, dir: &Path) {
    let contact = format!("{}={}", status(member)["nodeId"], member.peers());
    let waiting = binary::member(dir, 4, &free_address(), &contact, &[]);
    assert_eq!(api.get(&waiting, "status")["role"], "waiting");
    for target in ["cluster", "topics", "route?topic=orders", "changes", "fleet?stale=true", "settings"] {
        api.get(&waiting, target);
    }
    for target in ["brokers", "fleet", "views", "kv", "users", "history?about=orders", "backup"] {
        api.expect(503, &waiting, &format!("GET /api/v1/{target}"), NO_BODY);
    }
    api.expect(503, &waiting, "GET /rocketmq/", NO_BODY);
}

fn unreachable_member(api: &mut Api, node: &Node) {
    for target in ["cluster", "cluster/topics"] {
        assert!(api.get(node, target).to_string().contains(r#""error":"#), "{target}");
    }
}

fn no_leader(api: &mut Api, node: &Node) {
    api.get(node, "status");
    api.get(node, "brokers?stale=true");
    api.expect(503, node, "GET /api/v1/views?linearizable=true", NO_BODY);
    api.expect(409, node, "POST /api/v1/alerts", &json!({"key": "acl-modes", "seconds": 0}));
}
