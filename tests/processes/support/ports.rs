//! Ports on 127.0.0.1 that belong to one test. `tests/in_process` and the tests of `raft` share this file.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

/// Returns an address that is not handed to any other test, in this process or another. Its port is below the
/// kernel's ephemeral range, so it stays free while the node is down.
pub(crate) fn free_address() -> String {
    static PORTS: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut ports = PORTS.lock().unwrap();
    loop {
        let Some(port) = ports.next() else {
            *ports = reserve_ports();
            continue;
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        // A child that another thread is spawning holds this socket until it calls exec. The socket has
        // SO_REUSEADDR set and is not listening, so it neither blocks the port nor accepts connections.
        let probe = tokio::net::TcpSocket::new_v4().unwrap();
        probe.set_reuseaddr(true).unwrap();
        if probe.bind(address).is_ok() {
            return address.to_string();
        }
    }
}

/// Reserves a block of TCP ports until this process exits. The first port in the block, bound over UDP,
/// serves as the lock.
pub(crate) fn reserve_ports() -> Range<u16> {
    const BLOCK: u16 = 100;
    let lock = |first: u16| Some((first, UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?));
    // The simulated brokers in `tests/recordings` have fixed ports in these two blocks.
    let mut blocks = (15_000..30_000).step_by(BLOCK.into()).filter(|first| ![21_400, 24_700].contains(first));
    let (first, socket) = blocks.find_map(lock).expect("no free ports");
    std::mem::forget(socket);
    first..first + BLOCK
}
