//! A master that unregisters, and keeps sending heartbeats.

use super::broker::Replica;
use super::{LONG_TIMEOUT, NAME, node, state, until_master};
use crate::leases::outlast;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};

/// Returns a listener, and a socket that keeps its port reserved after it has closed.
fn listen(port: u16) -> Option<(TcpListener, TcpSocket)> {
    let bind = |port| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseport(true).unwrap();
        socket.bind(([127, 0, 0, 1], port).into()).ok().map(|()| socket)
    };
    let reserved = bind(port)?;
    Some((bind(reserved.local_addr().ok()?.port())?.listen(128).ok()?, reserved))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs bound ports that refuse connections")]
async fn master_is_replaced_when_no_client_can_reach_it() {
    for is_in_container in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let node = node(dir.path());
        let pair = || listen(0).and_then(|main| Some((listen(main.0.local_addr().ok()?.port() - 2)?, main)));
        let ((vip, _reserved_vip), (port, _reserved)) = (0..100).find_map(|_| pair()).unwrap();
        // The only connection to the port is then the one that watches it.
        crate::operator::until_exits(
            0,
            &format!("settings set notifyBrokerRoleChanged false --addr {}", node.at()),
        );
        let master = Replica::new(&[node.address], NAME, 1, LONG_TIMEOUT).await;
        master.update(|me| me.address = port.local_addr().unwrap().to_string()).await;
        let me = master.identity();
        master.done(&me.apply_id()).await;
        master.resume().await;
        master.done(&me.elect()).await;
        master.take_role().await;
        let _slave = Replica::join(&[node.address], NAME, 2, LONG_TIMEOUT).await;
        master.sync(&[1, 2]).await;

        master.done(&me.request(104).with("brokerAddr", &me.address)).await;
        let connection = tokio::time::timeout(Duration::from_secs(60), port.accept()).await.unwrap().unwrap();
        drop(port);
        let still_open = (is_in_container.then_some(connection), (!is_in_container).then_some(vip));
        outlast(&node, Duration::from_secs(1));
        assert_eq!(state(&node).await.master, Some(1));
        drop(still_open);
        until_master(&node, Some(2)).await;
    }
}
