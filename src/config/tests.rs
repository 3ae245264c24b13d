use super::*;

mod settings_page;
mod values;

fn file(text: &str) -> PropertiesFile {
    PropertiesFile::parse(&text::lines("ns.conf", text.as_bytes()).unwrap()).unwrap()
}

fn config(text: &str) -> Result<Config, String> {
    Config::new(file(text))
}

#[test]
fn default_is_a_single_node_on_the_standard_port() {
    let config = config("").unwrap();
    assert_eq!((config.node.node_id, config.node.members.len()), (1, 0));
    let ports = [config.listen, config.peer_listen, config.http_listen].map(|a| a.port());
    assert_eq!(ports, [9876, 9976, 10076]);
    assert!(config.warnings.is_empty());
}

#[test]
fn flags_override_the_file_and_the_file_overrides_defaults() {
    let text = "listenPort=5555\nbindAddress=10.0.0.1\nhttpListen=127.0.0.1:80\nserializeType=rocketmq\n";
    let both = Config::new(PropertiesFile { listen: "127.0.0.1:1234".parse().ok(), ..file(text) }).unwrap();
    assert_eq!(both.listen.to_string(), "127.0.0.1:1234");
    assert_eq!(both.http_listen.to_string(), "127.0.0.1:80");
    assert_eq!(both.node.server.serialization, Serialization::RocketMq);
    let from_file = config(text).unwrap();
    assert_eq!(from_file.listen.to_string(), "10.0.0.1:5555");
    assert_eq!(from_file.peer_listen.to_string(), "127.0.0.1:5655");
}

#[test]
fn every_setting_has_an_environment_variable() {
    let keys = settings().map(|setting| setting.key);
    for key in keys.chain(storage::settings::replicated_settings().map(|setting| setting.name)) {
        let mut file = PropertiesFile::default();
        let name = environment::variable(key);
        assert!(name.chars().all(|c| c.is_ascii_uppercase() || c == '_'), "a shell cannot set {name}");
        assert_eq!(take_environment(&mut file, [(name.into(), "1".into())]), Ok(Vec::new()));
        assert_eq!(file.take(key).unwrap().text, "1");
    }
}

#[test]
fn pod_ordinal_must_match_a_member() {
    let id = |text| config(&format!("members=1=a:1,2=b:1\n{text}")).map(|c| c.node.node_id);
    assert_eq!(id("podName=name-srv-1"), Ok(2));
    assert!(id("podName=ns-2").unwrap_err().contains("an entry with id 3"));
    assert!(id("podName=ns-x7k2p").unwrap_err().contains("NAME-ORDINAL"));
    assert!(id("podName=ns-99").unwrap_err().contains("0 to 98"));
    assert!(id("podName=ns-1\nnodeId=1").unwrap_err().contains("nodeId=1 conflicts with podName"));
}

#[test]
fn port_zero_makes_the_derived_ports_zero() {
    let config = config("listenPort=0").unwrap();
    assert_eq!([config.peer_listen.port(), config.http_listen.port()], [0, 0]);
}

#[test]
fn java_keys_are_classified() {
    let text = "orderMessageEnable=true\nserverWorkerThreads=4\nclusterTest=true\nnoSuchKey=1\n";
    let config = config(text).unwrap();
    let replicated: Vec<&str> = config.replicated.iter().map(|(key, _)| &**key).collect();
    assert_eq!(replicated, ["clusterTest", "orderMessageEnable", "serverWorkerThreads"]);
    assert_eq!(config.warnings.len(), 3, "{:?}", config.warnings);
    assert!(config.warnings[0].ends_with("no effect: serverWorkerThreads"), "{:?}", config.warnings);
    assert!(config.warnings[1].contains("noSuchKey"), "{:?}", config.warnings);
    assert!(config.warnings[2].contains("knows no upstream"), "{:?}", config.warnings);
}

#[test]
fn invalid_upstream_only_causes_a_warning() {
    for key in ["rocketmq.namesrv.addr", "rocketmq.namesrv.domain"] {
        let warnings = config(&format!("{key}=${{NAMESRV}} x")).unwrap().warnings;
        assert!(
            warnings.iter().any(|warning| warning.starts_with(&format!("{key} is ignored"))),
            "{warnings:?}"
        );
    }
}

/// Such a file is valid for Java's nameserver, so reporting its keys as unknown would mislead the operator.
#[test]
fn java_path_client_and_controller_keys_are_accepted_but_ignored() {
    let text = "kvConfigPath=/d/kv.json\nclientWorkerThreads=4\nuseTLS=false\ncontrollerDLegerGroup=g\n";
    let config = config(text).unwrap();
    assert!(config.replicated.is_empty(), "{:?}", config.replicated);
    let keys = "clientWorkerThreads, controllerDLegerGroup, useTLS";
    assert_eq!(config.warnings, [format!("these settings have no effect: {keys}")]);
    let shown: Vec<String> =
        config.unused_java_keys.iter().map(|(key, text)| format!("{key}={text}\n")).collect();
    let mut given: Vec<&str> = text.split_inclusive('\n').collect();
    given.sort_unstable();
    assert_eq!(shown, given);
}

#[test]
fn invalid_settings_are_rejected_and_named() {
    for (text, why) in [
        ("members=1=a:1,2=b:2", "--node-id"),
        ("members=1=a", "members=1=a: 'a' is not host:port"),
        ("nodeId=0", "0 is not allowed"),
        ("listenPort=x", "ns.conf:1: listenPort=x is not a port"),
        ("connectionsMax=0", "connectionsMax=0"),
        ("brokerKeepAliveIntervalSeconds=0", "from 1 to 32767"),
        ("brokerKeepAliveIdleSeconds=40000", "from 0 to 32767"),
        ("heartbeatIntervalMillis=200", "at least twice the heartbeat interval"),
        ("readMode=fast", "readMode=fast"),
        ("serializeType=xml", "xml"),
    ] {
        let error = config(text).unwrap_err();
        assert!(error.contains(why), "{text}: {error}");
    }
}

#[test]
fn port_conflicts_are_rejected_and_name_both_listeners() {
    for (text, why) in [
        (
            "listenPort=9876\npeerListen=0.0.0.0:10076",
            "the peer port (0.0.0.0:10076) and the HTTP port (127.0.0.1:10076)",
        ),
        (
            "listenPort=9876\nhttpListen=127.0.0.1:9976",
            "the peer port (127.0.0.1:9976) and the HTTP port (127.0.0.1:9976)",
        ),
        ("listenPort=9876\npeerListen=127.0.0.1:9876", "the RocketMQ port (0.0.0.0:9876) and the peer port"),
        ("listenPort=65400", "65400 + 200 is out of range"),
        ("listenPort=65500", "65500 + 100 is out of range; choose a lower port, or set peerListen"),
    ] {
        let error = config(text).unwrap_err();
        assert!(error.contains(why), "{text}: {error}");
    }
    let on_other_hosts = "bindAddress=127.0.0.1\npeerListen=127.0.0.2:9876\nhttpListen=127.0.0.3:0";
    assert!(config(on_other_hosts).is_ok());
}

fn shown(config: &Config) -> Vec<String> {
    config.shown().into_iter().map(|(key, value)| format!("{key}={value}")).collect()
}

/// The output of `-p` is valid input for `-c`, except for secrets.
#[test]
fn printed_settings_round_trip() {
    let paths = "peerSecretFile peerTlsCertPath peerTlsKeyPath peerTlsTrustCertPath tls.config.file tls.server.certPath \
        tls.server.keyPath tls.server.trustCertPath tls.client.certPath tls.client.keyPath tls.client.trustCertPath \
        httpTokenFile httpTlsCertPath httpTlsKeyPath logFile ".replace(' ', "=/a/file\n");
    let defaults = shown(&config("").unwrap());
    let others = format!(
        "nodeId=2\nmembers=1=a:1,2=b:2\ndataDirectory=/var/d\nbindAddress=127.0.0.1\nlistenPort=1\n\
         peerListen=0.0.0.0:2\nhttpListen=127.0.0.3:3\nserializeType=ROCKETMQ\nconfigBlackList=a;b\n\
         readMode=linearizable\n{paths}serverChannelMaxIdleTimeSeconds=1\nconnectionsMax=1\n\
         requestsInFlightMax=1\nrequestsInFlightPerConnectionMax=1\nrequestsInFlightBytesMax=2000000\n\
         stateBytesMax=2000000\nincompleteFramesBytesMax=2000000\nparsedRegistrationsBytesMax=2000000\n\
         unsentRepliesBytesMax=2000000\nframeTimeoutSeconds=1\nadvertiseAddress=a:3\nadvertiseHttpAddress=a:4\n\
         frameBytesMax=100000\nwriteBufferBytesMax=100000\nbrokerKeepAliveIdleSeconds=1\n\
         brokerKeepAliveIntervalSeconds=1\nbrokerTcpUserTimeoutMillis=1\nbrokerProbeTimeoutSeconds=1\nrouteCacheBytesMax=1\n\
         writeStallMillis=1\nregistrationBytesMax=2000000\nregistrationTopicsMax=1\nsessionsMax=1\n\
         snapshotLogBytes=2000000\nsnapshotEntries=1\nsnapshotAgeSeconds=1\nlogBytesMax=2000000\n\
         recentLogBytesMax=1\nbatchCommandsMax=1\nrecoveryWaitSeconds=1\nstalenessMaxMillis=1\n\
         massEvictionGuard=false\nmassEvictionSharePercent=1\npodName=n-1\nadoptFrom=a:5;b:5\nadoptWaitSeconds=1\n\
         rocketmq.namesrv.addr=a:6;b:6\nrocketmq.namesrv.domain=a\nrocketmq.namesrv.domain.subgroup=g\n\
         heartbeatIntervalMillis=11\nelectionTimeoutMinMillis=31\nelectionTimeoutMaxMillis=61\n\
         insecurePeers=true\ntls.server.mode=enforcing\ntls.test.mode.enable=false\ntls.server.authClient=true\n\
         tls.server.need.client.auth=REQUIRE\ntls.client.authServer=true\naclMode=enforce\naclOpenReads=true\n\
         writeNetworks=10.0.0.0/8;::1\ntrustedProxies=10.0.0.1\nhttpTrustLoopback=true\nclusterVersionMax=9\nreplaceLostData=true\ntls.protocols=TLSv1.3\n"
    );
    let without_waiting = format!("{others}serveAfterRecoveryWait=false\n");
    for text in ["", &others, &without_waiting] {
        let first = config(text).unwrap();
        let again = config(&shown(&first).join("\n")).unwrap();
        assert_eq!(shown(&first), shown(&again));
        assert!(again.warnings.is_empty(), "{:?}", again.warnings);
        let same: Vec<_> = defaults.iter().filter(|line| shown(&first).contains(line)).collect();
        let unchanged =
            if text.is_empty() { defaults.len() } else { SECRET_KEYS.len() + usize::from(text == others) };
        assert_eq!(same.len(), unchanged, "still at their defaults: {same:?}");
        assert_eq!(first.node.members, again.node.members);
    }
}

const SECRET_KEYS: [&str; 3] = ["peerSecret", "tls.server.keyPassword", "tls.client.keyPassword"];

#[test]
fn secrets_are_redacted_and_the_placeholder_is_rejected() {
    for key in SECRET_KEYS {
        let set = config(&format!("{key}=very-secret")).unwrap();
        assert!(!format!("{:?} {set:?}", set.shown()).contains("very-secret"));
        assert!(config(&shown(&set).join("\n")).unwrap_err().contains("the actual secret"));
    }
}

#[test]
fn only_the_rocketmq_port_is_open_by_default() {
    let hosts = |text| {
        let config = config(text).unwrap();
        [config.listen, config.peer_listen, config.http_listen].map(|at| at.ip().to_string())
    };
    assert_eq!(hosts(""), ["0.0.0.0", "127.0.0.1", "127.0.0.1"]);
    assert_eq!(hosts("peerSecretFile=f"), ["0.0.0.0", "0.0.0.0", "127.0.0.1"]);
}

#[test]
fn defaults_are_valid_and_keys_are_unique() {
    let defaults = config("").unwrap();
    for (index, setting) in settings().enumerate() {
        let text = setting.get(&defaults);
        assert_eq!(setting.set(&mut defaults.clone(), &text), Ok(None), "{}", setting.key);
        assert!(settings().skip(index + 1).all(|other| other.key != setting.key), "{}", setting.key);
        assert_eq!(Settings::kind(setting.key), SettingKind::Unknown, "{} is not replicated", setting.key);
    }
}

#[test]
fn code_319_reports_bound_ports_and_file_values() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let _in_runtime = runtime.enter();
    let text = "bindAddress=127.0.0.1\nlistenPort=0\nserverChannelMaxIdleTimeSeconds=7\nconfigBlackList=a;b\n\
                orderMessageEnable=true\nuseTLS=false\n";
    let config = config(text).unwrap();
    let listeners = Listeners::bind(config.listen, config.peer_listen, config.http_listen).unwrap();
    let port = |listener: &TcpListener| listener.local_addr().unwrap().port().to_string();
    let [peers, http] = [&listeners.peers, listeners.http.as_ref().unwrap()].map(port);
    let ports = [listeners.clients.address().port().to_string(), peers, http];
    let shown = config.into_node(&listeners).unwrap().settings.shown;
    let expected = [
        ("bindAddress", "127.0.0.1"),
        ("configBlackList", "configBlackList;configStorePath;kvConfigPath;a;b"),
        ("configFile.orderMessageEnable", "true"),
        ("configStorePath", ""),
        ("httpListenPort", &ports[2]),
        ("kvConfigPath", ""),
        ("listenPort", &ports[0]),
        ("nodeId", "1"),
        ("peerListenPort", &ports[1]),
        ("rocketmqHome", ""),
        ("serverChannelMaxIdleTimeSeconds", "7"),
        ("useTLS", "false"),
    ];
    let shown: Vec<(&str, &str)> = shown.iter().map(|(key, text)| (&**key, &**text)).collect();
    assert_eq!(shown, expected);
}

#[test]
fn port_of_javas_controller_causes_a_warning() {
    for text in ["controllerDLegerPeers=n0-a:9878", "jRaftControllerRPCAddr=a:9878"] {
        let warnings = config(text).unwrap().warnings;
        assert!(warnings[0].contains("controllerAddr"), "{warnings:?}");
    }
}

#[test]
fn peer_port_on_loopback_gets_a_warning_if_the_members_expect_it_elsewhere() {
    for (listen, host, warns) in [
        ("peerListen=127.0.0.1:9976", "a.example", true),
        ("peerListen=[::1]:9976", "[fd00::1]", true),
        ("bindAddress=127.0.0.1", "10.0.0.1", true),
        ("", "a.example", false),
        ("peerListen=127.0.0.1:9976", "127.0.0.2", false),
        ("peerListen=127.0.0.1:9976", "LocalHost.", false),
        ("peerListen=[::1]:9976", "[::1]", false),
    ] {
        let text = format!("{listen}\nnodeId=1\nmembers=1={host}:9976,2={host}:9977");
        let warnings = config(&text).unwrap().warnings;
        assert_eq!(warnings.concat().contains("peerListen"), warns, "{text}: {warnings:?}");
    }
}
