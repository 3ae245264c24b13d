//! Recordings of a Java nameserver, replayed against `serve` processes: each request is sent as it was
//! recorded, and each response is compared.
//!
//! `tests/recordings/json` was recorded from a server with default settings (5.3.3, plus variants where 5.5.0
//! differs), and `tests/recordings/rocketmq` from one that writes binary headers. `tests/recordings/controller`
//! was recorded from Apache RocketMQ's controller 5.5.0; its replies to code 1010 are reduced to the settings
//! that we share. `tests/recordings/captures` holds frames from real brokers, clients and tools. A step's `ours`
//! field marks a deliberate difference from Java, and `skipped` one that would change all later answers.

mod codec;
mod compare;
mod data;
mod frame;
mod replay;
mod servers;

use crate::process::PATIENCE;
use data::Recording;
use servers::{Servers, Spares, Topology};
use std::net::UdpSocket;
use std::time::{Duration, Instant};

/// In these recordings, a step must come within a broker timeout of 1 to 2.5 s, which the recorded bytes fix. A busy machine
/// can miss that, so they get [`ATTEMPTS`] with new servers. A wrong answer fails them all.
const HAVE_SHORT_TIMEOUTS: [&str; 3] = ["ctl_master_times_out", "heartbeat_expiry", "heartbeat_keeps_alive"];
const ATTEMPTS: usize = 3;

/// Replays a recording in each topology. The topologies run in parallel, because a replay mostly waits.
fn play(folder: &str, name: &str) {
    let recording = &data::load(folder, name);
    std::thread::scope(|scope| {
        for topology in Topology::all() {
            scope.spawn(move || play_in(&topology, folder, recording));
        }
    });
}

/// The ports of simulated brokers are part of a recording, so only one replay on the machine can use them at a
/// time. The lowest one, bound over UDP, serves as the lock.
fn lock_broker_ports(recording: &Recording) -> Option<UdpSocket> {
    let lowest = recording.steps.iter().filter_map(|step| step.addr.as_deref()).min()?;
    let start = Instant::now();
    loop {
        match UdpSocket::bind(lowest) {
            Ok(lock) => return Some(lock),
            // Several replays may be queued ahead of this one.
            Err(error) => assert!(start.elapsed() < 5 * PATIENCE, "cannot lock {lowest}: {error}"),
        }
        std::thread::park_timeout(Duration::from_millis(50));
    }
}

fn play_in(topology: &Topology, folder: &str, recording: &Recording) {
    let name = &recording.name;
    let mut differences = Vec::new();
    for _ in 0..if HAVE_SHORT_TIMEOUTS.contains(&&**name) { ATTEMPTS } else { 1 } {
        differences = differences_in(topology, folder, recording);
        if differences.is_empty() {
            return;
        }
    }
    panic!("{folder}/{name} differs ({topology:?}):\n  {}", differences.join("\n  "));
}

fn differences_in(topology: &Topology, folder: &str, recording: &Recording) -> Vec<String> {
    // Held until the servers are gone, because a controller repeats its notices.
    let _ports = lock_broker_ports(recording);
    let spares = Spares::shared();
    // With more topologies, each replay also shows how new nodes answer.
    let shares = Topology::all().len() == 1 && folder != "controller" && recording.can_share_servers();
    let servers = shares.then(|| spares.take(folder)).flatten().unwrap_or_else(|| match folder {
        "controller" => Servers::start(&["-DenableControllerInNamesrv=true"], topology),
        header_format => Servers::start(&["--serialize-type", header_format], topology),
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let differences = runtime.block_on(replay::replay(recording, &servers.addresses));
    if shares && differences.is_empty() {
        spares.keep_if_empty(folder, servers);
    }
    differences
}

/// One test per recording.
macro_rules! replays {
    ($folder:ident: $($name:ident,)*) => {
        mod $folder {
            $(
                #[test]
                fn $name() {
                    super::play(stringify!($folder), stringify!($name));
                }
            )*

            #[test]
            fn every_recording_is_listed() {
                assert_eq!(super::data::names(stringify!($folder)), [$(stringify!($name)),*]);
            }
        }
    };
}

replays! {
    json:
    acting_master_route,
    bad_frames,
    binary_header_variants,
    broker_addr_changed,
    broker_id_changed,
    broker_member_group,
    channel_close_after_reconnect,
    channel_close_json,
    channel_close_master_keeps_slave,
    channel_close_rocketmq,
    cluster_info,
    config_bad_text,
    config_black_list,
    config_get,
    config_update,
    delete_topic,
    delete_topic_cluster,
    filter_servers,
    heartbeat_expiry,
    heartbeat_keeps_alive,
    json_header_variants,
    kv_basic_json,
    kv_basic_rocketmq,
    kv_long_value,
    kv_missing_fields,
    kv_unicode_and_escapes,
    many_topics,
    mixed_serialization,
    name_server_not_ready,
    notify_min_broker_id,
    oneway,
    order_topic_conf,
    pipelined_and_split,
    prime_slave_acting_master,
    prime_slave_registers_topics,
    proxy_protocol,
    query_data_version_bad,
    query_data_version_json,
    query_data_version_rocketmq,
    register_and_route_json,
    register_and_route_rocketmq,
    register_compressed,
    register_compressed_bad,
    register_crc,
    register_data_versions,
    register_delete_topics,
    register_empty_body,
    register_malformed_json,
    register_missing_addr,
    register_missing_broker_id,
    register_missing_names,
    register_old_version_body,
    register_same_data_version,
    register_single_topic,
    register_slave_json,
    register_slave_rocketmq,
    register_topic,
    response_frames_ignored,
    route_client_languages,
    route_client_versions,
    route_multi_broker,
    route_unicode_names,
    route_unknown_and_missing_topic,
    static_topic,
    system_topic_list,
    topic_lists,
    topic_lists_disabled,
    topic_names,
    unit_topic_lists,
    unregister_wrong_fields,
    unsupported_codes,
    write_perm,
    zone_filter,
}

replays! {
    rocketmq:
    acting_master_route,
    binary_header_variants,
    broker_member_group,
    cluster_info,
    config_black_list,
    json_header_variants,
    kv_basic_json,
    kv_basic_rocketmq,
    kv_missing_fields,
    kv_unicode_and_escapes,
    mixed_serialization,
    notify_min_broker_id,
    oneway,
    pipelined_and_split,
    query_data_version_bad,
    query_data_version_json,
    query_data_version_rocketmq,
    register_and_route_json,
    register_and_route_rocketmq,
    register_crc,
    register_single_topic,
    register_slave_json,
    register_slave_rocketmq,
    response_frames_ignored,
    route_client_versions,
    route_unicode_names,
    route_unknown_and_missing_topic,
    topic_lists,
    topic_lists_disabled,
    unit_topic_lists,
    unsupported_codes,
    write_perm,
    zone_filter,
}

replays! {
    controller:
    ctl_alter_refused,
    ctl_alter_sync_state_set,
    ctl_broker_ids,
    ctl_clean_broker_data,
    ctl_config,
    ctl_designated_election,
    ctl_elect_policy,
    ctl_first_start_json,
    ctl_first_start_rocketmq,
    ctl_master_closes,
    ctl_master_times_out,
    ctl_metadata_and_unknown_group,
    ctl_no_candidate,
    ctl_slave_leaves_and_moves,
    ctl_unclean_election,
}
