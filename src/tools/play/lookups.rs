//! A simulated client that looks up topics on one nameserver and counts failures while the server is up.

use super::Simulation;
use crate::cli::client::Client;
use crate::remoting::wire::codes::{request, result};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::time::{Instant, sleep};

/// Delay between a client's lookups.
const PAUSE: Duration = Duration::from_millis(5);
/// Delay before reconnecting.
const RETRY: Duration = Duration::from_millis(100);

enum LookupResult {
    Answered,
    /// The topic is unknown.
    Unknown,
    /// Another error response, or a timeout on an open connection.
    Failed,
    /// The connection closed, because the nameserver exited or was killed.
    Disconnected,
}

/// Sends lookups until the simulation stops.
///
/// Once a nameserver has answered on a connection, it counts as up for as long as that connection stays open,
/// and errors and timeouts count as failed lookups. A broken connection does not count as a failure, nor does
/// "not ready" on a new one.
pub(super) async fn run_client(address: String, simulation: Arc<Simulation>) {
    while !*simulation.stop.borrow() {
        if let Ok(client) = Client::connect(&address, simulation.timeout).await {
            look_up_while_connected(client, &simulation).await;
        }
        sleep(RETRY).await;
    }
}

async fn look_up_while_connected(mut client: Client, simulation: &Simulation) {
    let counters = &simulation.counters;
    let mut has_answered = false;
    while !*simulation.stop.borrow() {
        let start = Instant::now();
        let result = look_up(&mut client, simulation).await;
        match result {
            LookupResult::Answered => {
                has_answered = true;
                let us = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
                counters.slowest_lookup_us.fetch_max(us, Relaxed);
                counters.lookups.fetch_add(1, Relaxed);
            }
            // The brokers unregister when the simulation stops, which can overtake a lookup in flight.
            LookupResult::Unknown if simulation.brokers_die || *simulation.stop.borrow() => {}
            LookupResult::Unknown | LookupResult::Failed if has_answered => {
                counters.lookups.fetch_add(1, Relaxed);
                counters.failed_lookups.fetch_add(1, Relaxed);
            }
            LookupResult::Unknown | LookupResult::Failed => {}
            LookupResult::Disconnected => return,
        }
        sleep(PAUSE).await;
    }
}

async fn look_up(client: &mut Client, simulation: &Simulation) -> LookupResult {
    let number = SystemRuntime.random_u64() % u64::from(simulation.topics).max(1);
    let topic = format!("play-topic-{number}");
    let command = client.request(request::GET_ROUTEINFO_BY_TOPIC).with("topic", &topic);
    let start = Instant::now();
    match client.call(&command).await {
        Ok(response) if response.code == result::SUCCESS => LookupResult::Answered,
        Ok(response) if response.code == result::TOPIC_NOT_EXIST => LookupResult::Unknown,
        Ok(_) => LookupResult::Failed,
        Err(_) if start.elapsed() >= simulation.timeout => LookupResult::Failed,
        Err(_) => LookupResult::Disconnected,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remoting::wire::{self, Decoder, RemotingCommand, Serialization};
    use bytes::BytesMut;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::watch;

    async fn receive(stream: &mut TcpStream) -> RemotingCommand {
        let mut decoder = Decoder::new(wire::FRAME_MAX_BYTES);
        let mut buffer = BytesMut::new();
        loop {
            assert!(stream.read_buf(&mut buffer).await.unwrap() > 0);
            if let Some(request) = decoder.next(&mut buffer).unwrap() {
                return request;
            }
        }
    }

    async fn respond(stream: &mut TcpStream, request: &RemotingCommand, code: i32) {
        let mut response = RemotingCommand::request(code, request.opaque);
        response.flag = wire::FLAG_RESPONSE;
        let mut frame = BytesMut::new();
        wire::encode(&response.head(), &[], Serialization::Json, &mut frame);
        stream.write_all(&frame).await.unwrap();
    }

    #[tokio::test]
    async fn unknown_topic_is_a_failure_only_before_the_stop() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (stop_sender, stop) = watch::channel(false);
        let simulation = Arc::new(Simulation {
            topics: 1,
            counters: Default::default(),
            stop,
            timeout: Duration::from_secs(60),
            brokers_die: false,
        });
        let address = listener.local_addr().unwrap().to_string();
        let client = tokio::spawn(run_client(address, Arc::clone(&simulation)));
        let (mut stream, _) = listener.accept().await.unwrap();
        for code in [result::SUCCESS, result::TOPIC_NOT_EXIST] {
            let request = receive(&mut stream).await;
            respond(&mut stream, &request, code).await;
        }
        let in_flight = receive(&mut stream).await;
        stop_sender.send_replace(true);
        respond(&mut stream, &in_flight, result::TOPIC_NOT_EXIST).await;
        client.await.unwrap();
        assert_eq!(simulation.counters.failed_lookups.load(Relaxed), 1);
    }
}
