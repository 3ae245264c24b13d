//! The public paths of `raft_namesrv`, by module.

mod root {
    use raft_namesrv::{
        Listeners, NodeConfig, RunError, RunningNode, access, admin, budget, cli, config, counter,
        credentials, event_log, handlers, liveness, min_broker_id, node, protocol, route_cache, run, server,
        service, wire,
    };

    fields!(Listeners: clients, peers, http);
    items!(Listeners: bind);
    fields!(NodeConfig: node_id, data, members, advertised, credentials, timing, snapshots,
        batch_commands_max, state_bytes_max, known_version, recent_log_bytes, bootstrap, settings,
        shown_settings, service, server, http_connections_max, notice_connections_max, liveness);
    items!(NodeConfig: HTTP_CONNECTIONS_MAX, NOTICE_CONNECTIONS_MAX, new);
    variants!(RunError: Refused { 0 }, Listen { 0 }, Failed { 0 });
    fields!(RunningNode: address, peer_address, http_address, shown_settings, node, service, server, liveness,
        notices, conflicts);
    items!(RunningNode: addresses);
}

mod access {
    use raft_namesrv::access::{
        AccessRules, AclMode, AuditLog, AuditQuery, Networks, RequestRecord, Verdict, signature,
    };

    fields!(AccessRules: mode, open_reads, write_networks, trusted_proxies);
    variants!(AclMode: Off, Warn, Enforce);
    fields!(AuditQuery: about, refused, limit);
    fields!(RequestRecord: unix_ms, user, peer, code, about, verdict, result, remark);
    variants!(Verdict: Allowed, Refused, WouldBeRefused);
}

mod access_signature {
    use raft_namesrv::access::signature::sign;
}

mod admin {
    use raft_namesrv::admin::{api, history};
}

mod admin_api {
    use raft_namesrv::admin::api::{
        AcknowledgeRequest, AlertView, BrokerView, ClusterView, CountsView, MemberChangeRequest, MemberView,
        NodeAlert, NodeView, Readiness, StatusView, UserChangeRequest, UserView, brokers,
    };

    fields!(AcknowledgeRequest: key, seconds);
    fields!(AlertView: key, text, acknowledged_for_seconds);
    fields!(BrokerView: cluster, broker, id, address, ha_address, idle_ms, timeout_ms, topics);
    fields!(ClusterView: healthy, failure_tolerance, alerts, nodes);
    fields!(CountsView: topics, brokers, broker_names, clusters);
    items!(CountsView: new);
    variants!(MemberChangeRequest: Add { id, address }, Promote { id }, Remove { id }, Update { id, address },
        Replace { old, id, address });
    fields!(MemberView: id, address, directory_id, voter, reachable, known_version, matched_index);
    items!(MemberView: new);
    fields!(NodeAlert: key, text);
    fields!(NodeView: id, voter, client_address, http_address, peer_address, error, status);
    fields!(Readiness: ready, reason, stale);
    fields!(StatusView: version, cluster_version, known_version, node_id, cluster_id, directory_id, role,
        ready, not_ready_because, stale, term, leader, leading, since_leader_ms, revision, spent_node_ids,
        last_index, committed_index, lag_entries, lag_ms, purged_index, snapshot_index, log_bytes, counts,
        state_hash, members, diverged_from, alert, alerts, acknowledged, client_address, http_address,
        drained, behind, disk_free_bytes, snapshot_age_seconds, acl_mode, certificates_not_after);
    items!(StatusView: new);
    variants!(UserChangeRequest: Put { access_key, role, secrets }, Delete { access_key, force });
    fields!(UserView: access_key, role, secret_count);
}

mod admin_history {
    use raft_namesrv::admin::history::{HistoryView, RecordView};

    fields!(HistoryView: about, known, now, records, left_out, since_unix_ms);
    items!(HistoryView: new, of_setting, of_kv, of_user);
    fields!(RecordView: unix_ms, revision, node, peer, kind, broker, topic, what);
}

mod budget {
    use raft_namesrv::budget::{Budget, BudgetLimits, Budgets};

    fields!(Budget: kind, waited, refused);
    items!(Budget: bytes, bytes_max);
    fields!(BudgetLimits: incomplete_frames, parsed_registrations, unsent_replies);
    fields!(Budgets: frames, small_frames, unproven_frames, bodies, registrations, replies, small_replies);
    items!(Budgets: new, all);
}

mod cli {
    use raft_namesrv::cli::main;
}

mod config {
    use raft_namesrv::config::{
        Config, DEFAULT_PORT, Flags, HTTP_ADDRESS_KEY, HTTP_PORT_DISTANCE, HTTP_PORT_KEY, Members,
        NODE_ID_KEY, PEER_PORT_DISTANCE, PropertiesFile, parse_advertised, parse_listen, parse_node_id,
        parse_serialization,
    };

    fields!(Config: node, listen, peer_listen, http_listen, insecure_peers, tls_file, pod_name, adopt_from,
        adopt_wait, recovery_wait, serve_after_recovery_wait, black_list, unused_java_keys, replicated,
        warnings);
    items!(Config: new, into_node, shown);
    fields!(Flags: node_id, data, listen, peer_listen, http_listen, advertise_address, advertise_http_address,
        members, adopt_from, serialization);
    fields!(Members: 0);
    items!(PropertiesFile: read);
}

mod counter {
    use raft_namesrv::counter::Counter;

    items!(Counter: add_one, add, sub, get);
}

mod credentials {
    use raft_namesrv::credentials::{
        ClientAuth, CredentialOptions, Current, JavaTls, TlsFiles, TlsMode, provider,
    };

    variants!(ClientAuth: None, Optional, Require);
    fields!(CredentialOptions: java, peer_secret, peer_secret_file, peer, http, http_token_file,
        http_trust_loopback);
    fields!(JavaTls: mode, test_mode, client_auth, auth_client, server, enable, auth_server, client);
    fields!(TlsFiles: certificate, key, key_password, trust);
    variants!(TlsMode: Disabled, Permissive, Enforcing);
}

mod event_log {
    use raft_namesrv::event_log::ConflictCounters;

    fields!(ConflictCounters: address, cluster);
}

mod handlers {
    use raft_namesrv::handlers::{
        CODES, JAVA_PATHS, NodeSettings, Plan, ReadContext, ReplyShape, broker, denies, is_from_broker, kv,
        plan, read, reads_whole_table, replies, reply_bytes_max, route, settings, topic,
    };

    fields!(NodeSettings: shown, black_list);
    items!(NodeSettings: show);
    call!(NodeSettings::new, Vec<(&str, String)>, _);
    variants!(Plan: Reply { 0 }, Read { 0 }, Propose { 0, 1 }, Register { 0 });
    fields!(ReadContext: table, routes, node, uptime, broker_not_registered);
    variants!(ReplyShape: Plain, Remark { 0 }, TopicCount { 0 }, Registration);
}

mod handlers_broker {
    use raft_namesrv::handlers::broker::{
        cluster_info, member_group, query_data_version, registered, registration_lost, set_write_permission,
        unregister,
    };
}

mod handlers_kv {
    use raft_namesrv::handlers::kv::{delete, get, list, put};
}

mod handlers_replies {
    use raft_namesrv::handlers::replies::{
        ReplyShape, not_in_this_table, not_ready, of_outcome, of_propose_error, of_read_error,
    };
}

mod handlers_route {
    use raft_namesrv::handlers::route::get;
}

mod handlers_settings {
    use raft_namesrv::handlers::settings::{JAVA_PATHS, NodeSettings, get, update};
}

mod handlers_topic {
    use raft_namesrv::handlers::topic::{delete, list, list_of_cluster, list_system, register};
}

mod liveness {
    use raft_namesrv::liveness::{
        ClosedBy, Counters, GuardStatus, Liveness, LivenessOptions, NodeStatus, Parts, RegistrationStatus,
        SessionId, SessionsFull, Strength, Totals,
    };

    variants!(ClosedBy: Peer, ThisNode);
    fields!(Counters: heartbeats, reports_sent, reports_failed, report_gaps, expired, disconnected,
        removals_retried, pauses, sessions_refused);
    fields!(GuardStatus: enabled, active_for, held);
    items!(Liveness: new, start, stop, heartbeat, confirm, is_not_registered, close, idle_ms, idle_times,
        nodes, totals);
    fields!(LivenessOptions: node_id, guard, guard_share_percent, guard_window, guard_hold, sessions_max);
    items!(LivenessOptions: new);
    fields!(NodeStatus: node, reachable, since_report);
    fields!(Parts: liveness, messages, expired);
    variants!(RegistrationStatus: Registered { term, incarnation, applied }, NotRegistered, NotNow);
    fields!(SessionId: 0);
    variants!(Strength: Weak, Strong);
    fields!(Totals: guard, counters);
}

mod min_broker_id {
    use raft_namesrv::min_broker_id::{MinBrokerIdNotice, NoticeCounters, follow, send_all};

    fields!(MinBrokerIdNotice: at, broker, min_id, min_address, ha_address, offline_address, targets);
    fields!(NoticeCounters: due, sent, failed);
}

mod node {
    use raft_namesrv::node::{
        Advertised, DIRECTORY_ID_KEY, Listeners, NodeConfig, RunError, RunningNode, fit_open_files,
        raise_open_files,
    };

    fields!(Advertised: client, http);
}

mod protocol {
    use raft_namesrv::protocol::{
        BrokerHeartbeat, DeleteKv, DeleteTopic, GetKv, GetMemberGroup, GetRoute, JsonStyle, PutKv,
        QueryDataVersion, ReadMode, ReadOptions, RegisterTopic, Reply, Request, TopicFilter,
        UnregisterBroker, body, notice, properties, registration, remarks,
    };

    fields!(BrokerHeartbeat: cluster, address);
    fields!(DeleteKv: namespace, key);
    fields!(DeleteTopic: topic, cluster);
    fields!(GetKv: namespace, key);
    fields!(GetMemberGroup: cluster, broker);
    fields!(GetRoute: topic, style, zone);
    variants!(JsonStyle: Standard, Old);
    fields!(PutKv: namespace, key, value);
    fields!(QueryDataVersion: cluster, address, broker, id, data_version);
    variants!(ReadMode: Local, MinRevision { 0 }, Linearizable);
    fields!(ReadOptions: mode, wants_revision);
    items!(ReadOptions: of);
    fields!(RegisterTopic: topic, queues);
    fields!(Reply: code, remark, ext, body);
    items!(Reply: success, with_body, busy, with, with_ext, head, encode, encode_head);
    call!(Reply::refused, _, String);
    call!(Reply::error, String);
    variants!(Request: PutKv { 0 }, GetKv { 0 }, DeleteKv { 0 }, ListKv { 0 }, RegisterBroker { 0 },
        UnregisterBroker { 0 }, BrokerHeartbeat { 0 }, QueryDataVersion { 0 }, GetMemberGroup { 0 },
        GetRoute { 0 }, GetClusterInfo, WipeWritePermission { 0 }, AddWritePermission { 0 }, ListTopics { 0 },
        ListClusterTopics { 0 }, ListSystemTopics, DeleteTopic { 0 }, RegisterTopic { 0 }, UpdateConfig { 0 },
        GetConfig, Unsupported { 0 });
    items!(Request: parse);
    variants!(TopicFilter: All, Unit, UnitSubscription, UnitSubscriptionOnly);
    fields!(UnregisterBroker: cluster, broker, address, id);
}

mod protocol_body {
    use raft_namesrv::protocol::body::{
        ORDER_TOPIC_NAMESPACE, brokers_of_cluster_info, cluster_info, data_version, kv_table, member_group,
        route, route_follows_from_queues, topic_list,
    };
}

mod protocol_notice {
    use raft_namesrv::protocol::notice::min_broker_id_changed;
}

mod protocol_properties {
    use raft_namesrv::protocol::properties::{BadProperties, parse, write};
}

mod protocol_registration {
    use raft_namesrv::protocol::registration::{
        Blocks, FILTER_SERVERS_MAX, PartialRegistration, RegistrationHeader, RegistrationLimits,
        inflated_bytes, parse_part, parse_registration,
    };

    items!(Blocks: topics);
    fields!(PartialRegistration: registration, blocks);
    items!(PartialRegistration: topic_count, is_whole, may_have_skipped);
    fields!(RegistrationHeader: key, broker, id, ha_address, zone, acting_master, heartbeat_timeout_ms,
        compressed, version, crc32);
    items!(RegistrationHeader: parse, check_crc, body_digest);
    fields!(RegistrationLimits: inflated_bytes, topics);
}

mod protocol_remarks {
    use raft_namesrv::protocol::remarks::{
        BAD_PROPERTIES, BLACK_LISTED, BUSY, CRC32_NOT_MATCH, DISABLED, NAMESPACE_OR_KEY_IS_NULL,
        NO_RESPONSE_CODE, NOT_IN_THIS_TABLE, NOT_READY, REGISTER_BROKER_FAILED, bad_body, bad_kv_name,
        kv_namespace_too_large, missing_field, no_kv, no_kv_namespace, no_route, not_supported, too_long,
        too_many_bytes, too_many_inflated_bytes,
    };
}

mod route_cache {
    use raft_namesrv::route_cache::RouteCache;

    fields!(RouteCache: hits, misses);
    items!(RouteCache: new, bytes);
    call!(RouteCache::body, _, _, _, _, fn() -> _);
}

mod server {
    use raft_namesrv::server::{
        ClientStream, Counters, DeadPeer, Limits, Listening, PerCode, Port, ResponseTimes, Server,
        ServerOptions,
    };

    trait_items!(ClientStream: poll_read_ready, try_write, detect_dead_peer);
    fields!(Counters: connections_now, connections, connections_refused, closed_by_peer, closed_idle,
        closed_broken_frame, tls_connections, closed_tls, closed_slow_reader, closed_slow_frame,
        closed_expired, closed_not_ready, requests, responses, busy_connection, busy_server, in_flight_now,
        in_flight_bytes_now, received_bytes, sent_bytes);
    fields!(DeadPeer: keepalive_idle, keepalive_interval, user_timeout);
    fields!(Limits: connections, in_flight_per_connection, in_flight, in_flight_bytes, frame_bytes,
        frame_time, write_buffer_bytes, write_stall, idle, drain);
    variants!(Listening: No, Yes, Failed { 0 });
    items!(PerCode: add_one, iter, others);
    items!(Port: bind, address);
    items!(ResponseTimes: iter);
    items!(Server: set_drained, is_drained, new, counters, connections_max, access, listening, run, expired,
        close_clients, stop);
    call!(Server::take, _, tokio::net::TcpStream, _);
    fields!(ServerOptions: limits, dead_peer, serialization, access, tls, tls_only);
}

mod service {
    use raft_namesrv::service::{
        Adoption, PortState, ReadinessOptions, Ready, RegistrationCounters, Service, ServiceOptions,
    };

    items!(Adoption: is_waiting, alert);
    variants!(PortState: Open, KeepsBrokers, Closed);
    fields!(ReadinessOptions: recovery_wait, staleness_max);
    variants!(Ready: No, Behind, Stale, Yes);
    fields!(RegistrationCounters: known_digest, known_by_leader, unchanged, differences, wholes, conflicts,
        outdated, refused, implausible_addresses, no_leader);
    fields!(Service: audit, registrations, heartbeats_unknown);
    items!(Service: new, follow, ready, port, stop, budgets, adoption, routes);
    fields!(ServiceOptions: node_id, read_mode, readiness, adopting, route_cache_bytes, budgets, registration,
        request_deadline, registration_deadline);
    items!(ServiceOptions: new);
}

mod wire {
    use raft_namesrv::wire::{
        Decoder, ExtFields, FLAG_ONEWAY, FLAG_RESPONSE, FRAME_MAX_BYTES, Filled, Head, Language, OUR_VERSION,
        RemotingCommand, Repeat, Serialization, TLS_HANDSHAKE, Template, Transport, WireError, codes, encode,
        encode_head, json,
    };

    items!(Decoder: new, for_client, proxied, front_bytes, next, has_begun, begin);
    items!(ExtFields: with_capacity, push, get, iter, len, text_bytes, is_empty);
    fields!(Filled: opaque, value);
    fields!(Head: code, language, version, opaque, flag, remark, ext);
    fields!(Language: 0);
    items!(Language: JAVA, OTHER, RUST, name, parse);
    fields!(RemotingCommand: code, language, version, opaque, flag, remark, ext, body, serialization);
    items!(RemotingCommand: request, with, oneway, is_response, is_oneway, field, head);
    call!(RemotingCommand::with_body, _, Vec<u8>);
    items!(Repeat: front, of, is_at_front, bytes);
    variants!(Serialization: Json, RocketMq);
    items!(Serialization: byte, from_byte);
    items!(Template: of, read);
    variants!(Transport: Plain, Tls);
    variants!(WireError: Tls, Proxy { 0 }, FrameLength { claimed, max }, HeaderLength { claimed, room },
        Serialization { 0 }, Header { serialization, reason });
}

mod wire_codes {
    use raft_namesrv::wire::codes::{request, result};
}

mod wire_codes_request {
    use raft_namesrv::wire::codes::request::{
        ADD_WRITE_PERM_OF_BROKER, BROKER_HEARTBEAT, DELETE_KV_CONFIG, DELETE_TOPIC_IN_NAMESRV,
        GET_ALL_TOPIC_LIST_FROM_NAMESERVER, GET_BROKER_CLUSTER_INFO, GET_BROKER_MEMBER_GROUP,
        GET_HAS_UNIT_SUB_TOPIC_LIST, GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST, GET_KV_CONFIG,
        GET_KVLIST_BY_NAMESPACE, GET_NAMESRV_CONFIG, GET_ROUTEINFO_BY_TOPIC, GET_SYSTEM_TOPIC_LIST_FROM_NS,
        GET_TOPICS_BY_CLUSTER, GET_UNIT_TOPIC_LIST, NOTIFY_MIN_BROKER_ID_CHANGE, PUT_KV_CONFIG,
        QUERY_DATA_VERSION, REGISTER_BROKER, REGISTER_TOPIC_IN_NAMESRV, UNREGISTER_BROKER,
        UPDATE_NAMESRV_CONFIG, WIPE_WRITE_PERM_OF_BROKER,
    };
}

mod wire_codes_result {
    use raft_namesrv::wire::codes::result::{
        NO_PERMISSION, QUERY_NOT_FOUND, REQUEST_CODE_NOT_SUPPORTED, SUCCESS, SYSTEM_BUSY, SYSTEM_ERROR,
        TOPIC_NOT_EXIST,
    };
}

mod wire_json {
    use raft_namesrv::wire::json::{Charset, Event, Reader, put_int, put_text};

    variants!(Charset: Utf8, Ascii);
    variants!(Event: Object, Array, Null, Text { 0 }, Scalar { 0 });
    items!(Reader: new, value, key, entry, name, rest, advance, element, text, boolean, skip, end);
    call!(Reader::int::<i32>, _);
}

mod embedding {
    use raft_namesrv::{
        Answer, BrokerGroup, Changes, Client, ClientCredentials, Error, Event, LocalCluster, Node,
        NodeBuilder, Queues, Route, SimulatedBroker, SimulatedBrokerBuilder, StaticMapping, Status, Watch,
    };

    fields!(Answer<()>: value, revision);
    items!(Client: linearizable, route, topics, brokers, get_kv, list_kv, put_kv, delete_kv, watch);
    call!(Client::new, &str);
    call!(Client::with_credentials, &str, _);
    items!(LocalCluster: start, namesrv_addr, node, nodes, ready, leader, stop, restart, kill, heal, add_node, shutdown);
    items!(Node: id, address, peer_address, http_address, is_ready, is_leader, leader, leader_changed, ready,
        revision, status, route, watch, failed, shutdown, transfer_leadership, remove_member);
    call!(Node::add_member, _, _, &str);
    call!(Node::replace_member, _, _, _, &str);
    call!(Node::backup, _, &str);
    call!(NodeBuilder::restore, _, &str);
    fields!(Route: brokers, queues, order_config, filter_servers, static_mappings);
    fields!(StaticMapping: queue_ids, total_queues, epoch, scope, dirty);
    items!(SimulatedBroker: builder, address, set_topic, unregister);
    items!(SimulatedBrokerBuilder: topic, cluster, id, credentials);
    items!(Watch: recv, require_leader);
}
