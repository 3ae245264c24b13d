//! Pipelines appends to one follower: the next request is sent before the previous one is answered.

use super::types::{RaftLogId, Types, command_bytes};
use futures_util::stream::{self, Fuse, FuturesOrdered};
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use std::collections::VecDeque;

/// The maximum number of unanswered requests: two entries in flight, and a commit index update for each.
const DEPTH: usize = 4;
/// A larger request waits until all earlier ones are answered. A follower does not read while it syncs, and a
/// connection whose buffers stay full is considered broken.
const PIPELINED_BYTES_MAX: usize = 32 << 10;

type Request = AppendEntriesRequest<Types>;
/// A follower's response, in the form that openraft expects.
pub(super) type Acknowledgement = Result<AppendResult<Types>, RPCError<Types>>;

/// Sends the requests and yields their acknowledgements in order, ending after the first that is not a full
/// success. The futures returned by `send` must write their requests in the order they are first polled.
pub(super) fn pipelined<F: Future<Output = Acknowledgement>>(
    requests: impl Stream<Item = Request> + Unpin,
    send: impl FnMut(Request) -> F,
) -> impl Stream<Item = Acknowledgement> {
    let pipeline = Pipeline {
        requests: requests.fuse(),
        send,
        responses: FuturesOrdered::new(),
        sent: VecDeque::new(),
        large: None,
    };
    stream::unfold(Some(pipeline), |pipeline| async {
        let mut pipeline = pipeline?;
        let (acknowledgement, keep_going) = pipeline.next().await?;
        Some((acknowledgement, keep_going.then_some(pipeline)))
    })
}

struct Pipeline<R, S, F: Future> {
    requests: Fuse<R>,
    send: S,
    responses: FuturesOrdered<F>,
    /// The entry that each unanswered request ends at.
    sent: VecDeque<Option<RaftLogId>>,
    /// A large request waiting for the pipeline to drain.
    large: Option<Request>,
}

impl<R, S, F> Pipeline<R, S, F>
where
    R: Stream<Item = Request> + Unpin,
    S: FnMut(Request) -> F,
    F: Future<Output = Acknowledgement>,
{
    /// Returns the next acknowledgement and whether it is a full success.
    async fn next(&mut self) -> Option<(Acknowledgement, bool)> {
        loop {
            if let Some(request) = self.large.take_if(|_| self.sent.is_empty()) {
                self.push(request).await;
            }
            tokio::select! {
                biased;
                Some(response) = self.responses.next() => {
                    let last = self.sent.pop_front()?;
                    let is_success = matches!(response, Ok(Ok(upto)) if upto == last);
                    return Some((response, is_success));
                }
                Some(request) = self.requests.next(), if self.sent.len() < DEPTH && self.large.is_none() => {
                    self.push(request).await;
                }
                else => return None,
            }
        }
    }

    async fn push(&mut self, mut request: Request) {
        if !self.sent.is_empty()
            && request.entries.iter().map(command_bytes).sum::<usize>() > PIPELINED_BYTES_MAX
        {
            self.large = Some(request);
            return;
        }
        // An empty request only carries the commit index. Under load the commit releases the next entry,
        // whose request can carry the index instead.
        if request.entries.is_empty() && self.sent.is_empty() {
            tokio::task::yield_now().await;
            request = self.requests.next().now_or_never().flatten().unwrap_or(request);
        }
        self.sent.push_back(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id));
        self.responses.push_back((self.send)(request));
    }
}

#[cfg(test)]
mod tests;
