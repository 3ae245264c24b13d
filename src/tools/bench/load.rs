//! A benchmark client or broker, which sends its requests in a loop and measures their latency.

use super::frames::Frame;
use crate::cli::Failure;
use crate::cli::client::Client;
use bytes::{Buf, BytesMut};
use hdrhistogram::Histogram;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Backoff after a failure, to avoid spinning while a nameserver is down or busy.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// The results for one kind of request.
#[derive(Debug)]
pub(super) struct Tally {
    /// Latencies of successful requests.
    pub(super) latency_us: Histogram<u64>,
    pub(super) failed: u64,
    pub(super) first_failure: Option<String>,
}

impl Tally {
    pub(super) fn new() -> Result<Self, Failure> {
        let latency_us = Histogram::new_with_max(3_600_000_000, 3);
        let latency_us =
            latency_us.map_err(|e| Failure::refused(format!("cannot create the latency histogram: {e}")))?;
        Ok(Self { latency_us, failed: 0, first_failure: None })
    }

    fn add(&mut self, result: Result<(), Failure>, since: Instant) {
        match result {
            Ok(()) => self
                .latency_us
                .saturating_record(u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)),
            Err(failure) => {
                self.failed += 1;
                self.first_failure.get_or_insert(failure.message);
            }
        }
    }
}

/// The timing of a sender's batches.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    pub(super) first: Instant,
    /// Time between batches. With `None`, each batch is sent as soon as the previous one completes.
    pub(super) interval: Option<Duration>,
    pub(super) end: Instant,
}

/// Sends each request to all of its nameservers. A request succeeds only if it succeeds on all of them.
pub(super) struct Sender {
    /// Each address and its connection, if one is open.
    connections: Vec<(String, Option<Client>)>,
    timeout: Duration,
}

impl Sender {
    pub(super) fn new(addresses: &[String], timeout: Duration) -> Self {
        Self { connections: addresses.iter().map(|address| (address.clone(), None)).collect(), timeout }
    }

    /// Sends one request without recording its latency.
    pub(super) async fn call(&mut self, frame: &Frame) -> Result<(), Failure> {
        let mut result = Ok(());
        self.exchange(&frame.head, &frame.body, 1, |response| result = response).await;
        result
    }

    /// Sends batches of `depth` requests until the schedule ends. Only a batch's last request may have a
    /// body.
    pub(super) async fn run(
        &mut self,
        mut frames: impl Iterator<Item = &Frame>,
        depth: usize,
        schedule: Schedule,
        tally: Rc<RefCell<Tally>>,
    ) {
        let mut due = schedule.first;
        let mut heads = BytesMut::new();
        while due.max(Instant::now()) < schedule.end {
            // Time a late batch from when it was due, so that stalls show up in the latencies.
            let is_late = schedule.interval.is_some() && due <= Instant::now();
            if due > Instant::now() {
                sleep_until(due).await;
            }
            let since = if is_late { due } else { Instant::now() };
            due += schedule.interval.unwrap_or_default();
            heads.clear();
            let mut body = &[][..];
            let mut failed = false;
            for frame in frames.by_ref().take(depth) {
                heads.extend_from_slice(&frame.head);
                body = &frame.body;
            }
            let count = |response: Result<(), Failure>| {
                failed |= response.is_err();
                tally.borrow_mut().add(response, since);
            };
            self.exchange(&heads, body, depth, count).await;
            if failed {
                sleep(FAILURE_PAUSE).await;
            }
        }
    }

    /// Sends `count` requests, and calls `answered` once for each.
    async fn exchange(
        &mut self,
        heads: &[u8],
        body: &[u8],
        count: usize,
        mut on_result: impl FnMut(Result<(), Failure>),
    ) {
        let limit = self.timeout;
        let mut left = count;
        let all = async {
            let mut sent = self.send(heads, body).await;
            while left > 0 {
                let received = self.receive().await;
                on_result(std::mem::replace(&mut sent, Ok(())).and(received));
                left -= 1;
            }
        };
        if timeout(limit, all).await.is_err() {
            // Reconnect, or a late response would be attributed to the next request.
            for (_, client) in &mut self.connections {
                *client = None;
            }
            for _ in 0..left {
                on_result(Err(Failure::refused(format!("timed out after {} ms", limit.as_millis()))));
            }
        }
    }

    async fn send(&mut self, heads: &[u8], body: &[u8]) -> Result<(), Failure> {
        let mut result = Ok(());
        for (address, connection) in &mut self.connections {
            let sent = async {
                let mut client = match connection.take() {
                    Some(client) => client,
                    None => Client::connect(address, self.timeout).await?,
                };
                client.send_encoded(heads.chain(body)).await?;
                *connection = Some(client);
                Ok(())
            };
            result = result.and(sent.await);
        }
        result
    }

    async fn receive(&mut self) -> Result<(), Failure> {
        let mut result = Ok(());
        for (address, connection) in &mut self.connections {
            let received = match connection {
                Some(client) => client.receive_result().await,
                None => Err(Failure::at(address, "the connection was lost")),
            };
            if received.is_err() {
                *connection = None;
            }
            result = result.and(received.flatten());
        }
        result
    }
}
