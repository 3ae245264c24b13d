//! Expensive work queues for a few threads.

use crate::client::{Client, registration, request};
use crate::operator::healthy;
use crate::process::{Node, metric};
use raft_namesrv::test_kit::wire::codes::{request as code, result};

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn topic_lists_share_a_few_threads() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    healthy(&node);
    let connect = || Client::connect(node.address).unwrap();
    let topics: Vec<String> = (0..10_000).map(|number| format!("topic-{number}")).collect();
    let mut broker = connect();
    broker.call_ok(&registration(
        "a",
        "0",
        "127.0.0.1:1",
        &topics.iter().map(String::as_str).collect::<Vec<_>>(),
    ));
    let threads = || metric::<usize>(&node, "process_threads");
    let mut readers: Vec<Client> = (0..200).map(|_| connect()).collect();
    let before = threads();
    node.pause(true);
    for reader in &mut readers {
        reader.send(&request(code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[])).unwrap();
    }
    node.pause(false);
    let codes: Vec<i32> = readers.iter_mut().map(|reader| reader.next().unwrap().code).collect();
    assert!(codes.contains(&result::SUCCESS), "{codes:?}");
    assert!(codes.iter().all(|code| [result::SUCCESS, result::SYSTEM_BUSY].contains(code)), "{codes:?}");
    let after = threads();
    assert!(after <= before + 16, "from {before} to {after} threads");
}
