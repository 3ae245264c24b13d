//! A simulated client: it looks topics up at one nameserver and counts the look-ups that fail while that is up.

use super::Shared;
use crate::cli::client::Client;
use crate::remoting::wire::codes::{request, result};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::time::{Instant, sleep};

/// Time between two look-ups of one client.
const PAUSE: Duration = Duration::from_millis(5);
/// Time before a connection is tried again.
const RETRY: Duration = Duration::from_millis(100);

/// How a look-up ended.
enum LookupResult {
    Answered,
    /// The topic is unknown.
    Unknown,
    /// Another code than success, or no answer in time on a connection that stands.
    Failed,
    /// The connection is gone: the nameserver ended or was killed.
    Gone,
}

/// Looks up until the play stops.
///
/// A nameserver that has answered on a connection counts as up as long as that connection stands: an error or no answer
/// in time is then a failed look-up. A broken connection is none, and neither is "not ready" on a new one.
pub(super) async fn keep_looking(address: String, shared: Arc<Shared>) {
    while !*shared.stop.borrow() {
        if let Ok(client) = Client::connect(&address, shared.timeout).await {
            look_while_connected(client, &shared).await;
        }
        sleep(RETRY).await;
    }
}

async fn look_while_connected(mut client: Client, shared: &Shared) {
    let counters = &shared.counters;
    let mut has_answered = false;
    while !*shared.stop.borrow() {
        let start = Instant::now();
        let result = look_up(&mut client, shared).await;
        match result {
            LookupResult::Answered => {
                has_answered = true;
                let us = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
                counters.slowest_lookup_us.fetch_max(us, Relaxed);
                counters.lookups.fetch_add(1, Relaxed);
            }
            // The brokers unregister when the play stops, which can overtake a lookup in flight.
            LookupResult::Unknown if shared.brokers_die || *shared.stop.borrow() => {}
            LookupResult::Unknown | LookupResult::Failed if has_answered => {
                counters.lookups.fetch_add(1, Relaxed);
                counters.failed_lookups.fetch_add(1, Relaxed);
            }
            LookupResult::Unknown | LookupResult::Failed => {}
            LookupResult::Gone => return,
        }
        sleep(PAUSE).await;
    }
}

async fn look_up(client: &mut Client, shared: &Shared) -> LookupResult {
    let number = SystemRuntime.random_u64() % u64::from(shared.topics).max(1);
    let topic = format!("play-topic-{number}");
    let command = client.request(request::GET_ROUTEINFO_BY_TOPIC).with("topic", &topic);
    let start = Instant::now();
    match client.call(&command).await {
        Ok(answer) if answer.code == result::SUCCESS => LookupResult::Answered,
        Ok(answer) if answer.code == result::TOPIC_NOT_EXIST => LookupResult::Unknown,
        Ok(_) => LookupResult::Failed,
        Err(_) if start.elapsed() >= shared.timeout => LookupResult::Failed,
        Err(_) => LookupResult::Gone,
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
        let (mut decoder, mut buffer) = (Decoder::new(wire::FRAME_MAX_BYTES), BytesMut::new());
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
        let shared = Arc::new(Shared {
            topics: 1,
            period: Duration::ZERO,
            broker_timeout_ms: None,
            counters: Default::default(),
            stop,
            timeout: Duration::from_secs(60),
            brokers_die: false,
        });
        let address = listener.local_addr().unwrap().to_string();
        let client = tokio::spawn(keep_looking(address, Arc::clone(&shared)));
        let (mut stream, _) = listener.accept().await.unwrap();
        for code in [result::SUCCESS, result::TOPIC_NOT_EXIST] {
            let request = receive(&mut stream).await;
            respond(&mut stream, &request, code).await;
        }
        let in_flight = receive(&mut stream).await;
        stop_sender.send_replace(true);
        respond(&mut stream, &in_flight, result::TOPIC_NOT_EXIST).await;
        client.await.unwrap();
        assert_eq!(shared.counters.failed_lookups.load(Relaxed), 1);
    }
}
