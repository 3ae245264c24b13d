//! Sends probes to brokers. Liveness decides whom to probe, and what silence means.

use crate::liveness::{PROBE_STEP, ProbeEnd, ProbeOptions, ProbeTarget, ProbeVerdict};
use crate::node::RunningNode;
use crate::remoting::wire::codes::result::SYSTEM_ERROR;
use crate::remoting::wire::{Decoder, RemotingCommand, Serialization, encode};
use crate::security::credentials::tls;
use bytes::BytesMut;
use futures_util::{FutureExt, StreamExt, stream};
use raft::{BoxedStream, WarnLimit};
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

/// Brokers answer it without logging. It needs a body, or 4.x logs a stack trace.
const CHECK_CLIENT_CONFIG: i32 = 46;
/// Enough for a probe, and for most answers.
const FRAME_BYTES: usize = 512;
/// Anything longer is not from a broker.
const ANSWER_BYTES_MAX: usize = 16 << 10;
/// Probes start at multiples of this, so that a large fleet needs few wakeups.
const BATCH_MS: u128 = 100;
/// A broker that stops for a moment is dialed again while its lasting connection stays open.
pub(in crate::run) const FILES_PER_TARGET: usize = 2;

/// A connection on which the broker has answered.
struct Link {
    stream: BoxedStream,
    end: ProbeEnd,
}

struct Prober {
    running: RunningNode,
    options: ProbeOptions,
    started: Instant,
    warnings: WarnLimit,
}

/// Returns the task. All probes share it, so they cannot occupy more than one thread.
pub(in crate::run) fn start(running: RunningNode, options: ProbeOptions) -> impl Future<Output = ()> {
    let mut targets = running.liveness.start_probing(options);
    let prober = Prober { running, options, started: Instant::now(), warnings: WarnLimit::default() };
    async move {
        stream::poll_fn(|cx| targets.poll_recv(cx))
            .for_each_concurrent(None, |target| prober.watch(target))
            .await;
    }
}

impl Prober {
    async fn watch(&self, target: ProbeTarget) {
        let RunningNode { liveness, node, .. } = &self.running;
        let (mut link, mut has_just_answered) = (None, false);
        while liveness.begin_probe(&target, &node.table()) {
            let answered = self.probe(&target, link).await;
            // A broker that dies refuses one probe before its session ends.
            let is_refused =
                answered.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
            if !has_just_answered && (answered.is_ok() || is_refused) {
                liveness.set_port_reliable(&target.broker, answered.is_ok());
            }
            has_just_answered = answered.is_ok();
            link = answered
                .inspect_err(|error| tracing::debug!(broker = %target.address, %error, "probe failed"))
                .ok();
            let end = link.as_ref().map_or(ProbeEnd::Unanswered, |link| link.end);
            let due = (self.started.elapsed() + liveness.end_probe(&target, end)).as_millis();
            sleep_until(self.started + Duration::from_millis((due - due % BATCH_MS) as u64)).await;
        }
    }

    async fn probe(&self, target: &ProbeTarget, link: Option<Link>) -> io::Result<Link> {
        let has_new_connection = AtomicBool::new(false);
        let mut asking = pin!(self.ask_twice(target, link, &has_new_connection));
        let RunningNode { liveness, node, .. } = &self.running;
        let mut has_warned = false;
        loop {
            if let Ok(result) = timeout(PROBE_STEP, &mut asking).await {
                return result;
            }
            match liveness.judge_probe(target, has_new_connection.load(Ordering::Relaxed), &node.table()) {
                ProbeVerdict::GiveUp => return Err(ErrorKind::TimedOut.into()),
                ProbeVerdict::Frozen if !std::mem::replace(&mut has_warned, true) => self.warn(target),
                ProbeVerdict::Frozen | ProbeVerdict::Wait => {}
            }
        }
    }

    /// Asks on the lasting connection, and on a new one if that fails or is overdue.
    async fn ask_twice(
        &self,
        target: &ProbeTarget,
        link: Option<Link>,
        is_connected: &AtomicBool,
    ) -> io::Result<Link> {
        let mut on_old = pin!(async { self.ask(target, link?.stream).await.ok() }.fuse());
        if let Ok(Some(link)) = timeout(self.options.period(), &mut on_old).await {
            return Ok(link);
        }
        let on_new = async {
            let stream = self.running.brokers.connect(target.address).await?;
            // Before TLS, whose handshake a frozen process does not answer either.
            is_connected.store(true, Ordering::Relaxed);
            let config = self.running.credentials.notices.as_ref().map(|tls| tls.load_full());
            let stream = tls::secure(stream, &target.address.to_string(), config).await?;
            self.ask(target, stream).await
        };
        // A broker that has run out of files answers only on the old connection.
        tokio::select! {
            biased;
            Some(link) = on_old => Ok(link),
            result = on_new => result,
        }
    }

    /// Any answer is a sign of life, also a refusal.
    async fn ask(&self, target: &ProbeTarget, mut stream: BoxedStream) -> io::Result<Link> {
        let request = RemotingCommand::request(CHECK_CLIENT_CONFIG, 1).with_body("{}");
        let request = self.running.service.sign_for(&target.broker.address, request);
        let mut frame = BytesMut::with_capacity(FRAME_BYTES);
        encode(&request.head(), &request.body, Serialization::Json, &mut frame);
        stream.write_all(&frame).await?;
        stream.flush().await?;
        frame.clear();
        let mut decoder = Decoder::new(ANSWER_BYTES_MAX);
        while stream.read_buf(&mut frame).await? > 0 {
            if let Some(answer) = decoder.next(&mut frame).map_err(io::Error::other)? {
                let end = if answer.code == SYSTEM_ERROR {
                    ProbeEnd::AnsweredWithError
                } else {
                    ProbeEnd::Answered
                };
                return Ok(Link { stream, end });
            }
        }
        Err(ErrorKind::UnexpectedEof.into())
    }

    fn warn(&self, target: &ProbeTarget) {
        if let Some(held_back) = self.warnings.allow() {
            tracing::warn!(
                broker = %target.address,
                held_back,
                "a broker accepts connections, but has not answered for {} s. If it is a master and the other nodes \
                 agree, it is suspended until it answers. Check its garbage collection and its host's memory",
                self.options.timeout.as_secs()
            );
        }
    }
}
