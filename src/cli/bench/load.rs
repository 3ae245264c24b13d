//! One client or broker of a benchmark: sends its requests over and over, and times the answers.

use super::frames::Frame;
use crate::cli::Failure;
use crate::cli::client::Client;
use bytes::{Buf, BytesMut};
use hdrhistogram::Histogram;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Pause after a failure: a nameserver that is down or busy must not make the load spin.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// The answers to all requests of one kind.
#[derive(Debug)]
pub(super) struct Tally {
    /// Of those that succeeded, microseconds.
    pub(super) latency_us: Histogram<u64>,
    pub(super) failed: u64,
    pub(super) first_failure: Option<String>,
}

impl Tally {
    pub(super) fn new() -> Result<Self, Failure> {
        let latency_us = Histogram::new_with_max(3_600_000_000, 3);
        let latency_us = latency_us.map_err(|e| Failure::refused(format!("cannot count latencies: {e}")))?;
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

/// When a sender sends.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    pub(super) first: Instant,
    /// Between two batches; `None`: as soon as the one before is answered.
    pub(super) interval: Option<Duration>,
    pub(super) end: Instant,
}

/// Sends each request to all its nameservers. A request has succeeded when all have answered with success.
pub(super) struct Sender {
    /// Each address, with its connection while that works.
    connections: Vec<(String, Option<Client>)>,
    timeout: Duration,
}

impl Sender {
    pub(super) fn new(addresses: &[String], timeout: Duration) -> Self {
        Self { connections: addresses.iter().map(|address| (address.clone(), None)).collect(), timeout }
    }

    /// One request, not timed.
    pub(super) async fn call(&mut self, frame: &Frame) -> Result<(), Failure> {
        let mut result = Ok(());
        self.exchange(&frame.head, &frame.body, 1, |answer| result = answer).await;
        result
    }

    /// Sends batches of `depth` requests until the end. Only the last request of a batch may have a body.
    pub(super) async fn run(
        &mut self,
        mut frames: impl Iterator<Item = &Frame>,
        depth: usize,
        schedule: Schedule,
        tally: Rc<RefCell<Tally>>,
    ) {
        let (mut due, mut heads) = (schedule.first, BytesMut::new());
        while due.max(Instant::now()) < schedule.end {
            // A batch that is late counts from when it was due: a stall must show in the latencies.
            let is_late = schedule.interval.is_some() && due <= Instant::now();
            if due > Instant::now() {
                sleep_until(due).await;
            }
            let since = if is_late { due } else { Instant::now() };
            due += schedule.interval.unwrap_or_default();
            heads.clear();
            let (mut body, mut failed) = (&[][..], false);
            for frame in frames.by_ref().take(depth) {
                heads.extend_from_slice(&frame.head);
                body = &frame.body;
            }
            let count = |answer: Result<(), Failure>| {
                failed |= answer.is_err();
                tally.borrow_mut().add(answer, since);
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
        mut answered: impl FnMut(Result<(), Failure>),
    ) {
        let (limit, mut left) = (self.timeout, count);
        let all = async {
            let mut sent = self.send(heads, body).await;
            while left > 0 {
                let received = self.receive().await;
                answered(std::mem::replace(&mut sent, Ok(())).and(received));
                left -= 1;
            }
        };
        if timeout(limit, all).await.is_err() {
            // A late answer would be taken for that of the next request.
            self.connections.iter_mut().for_each(|(_, client)| *client = None);
            (0..left).for_each(|_| {
                answered(Err(Failure::refused(format!("no answer in {} ms", limit.as_millis()))))
            });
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
                None => Err(Failure::refused(format!("{address}: the connection was lost"))),
            };
            if received.is_err() {
                *connection = None;
            }
            result = result.and(received.flatten());
        }
        result
    }
}
