//! Pipelined appends to one follower: the next request leaves before the last one is answered.
//!
//! To ensure correctness: openraft takes the acknowledgement of an entry for that of every request that ends with this
//! entry, and counts its lease and its read barriers from the newest of them. A request without entries ends where the one
//! before it ends. So while such a request has no answer, the acknowledgement before it is not passed on.

use super::types::{RaftLogId, Types, command_bytes};
use futures_util::stream::{self, Fuse, FuturesOrdered};
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, StreamAppendResult};
use std::collections::VecDeque;

/// Requests without an answer: two entries in flight, and the commit index of each.
const DEPTH: usize = 4;
/// A larger request waits until all before it are answered. A follower reads nothing while it syncs, and a connection whose
/// buffers stay full counts as broken.
const PIPELINED_BYTES_MAX: usize = 32 << 10;

type Request = AppendEntriesRequest<Types>;
type Response = Result<AppendEntriesResponse<Types>, RPCError<Types>>;
/// What openraft learns of a follower.
pub(super) type Acknowledgement = Result<StreamAppendResult<Types>, RPCError<Types>>;

/// Sends the requests, and gives their acknowledgements in order, up to the first that is no full success. The futures of
/// `send` must write their requests in the order in which they are first polled.
pub(super) fn pipelined<F: Future<Output = Response>>(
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
        let (acknowledgement, goes_on) = pipeline.next().await?;
        Some((acknowledgement, goes_on.then_some(pipeline)))
    })
}

struct Pipeline<R, S, F: Future> {
    requests: Fuse<R>,
    send: S,
    responses: FuturesOrdered<F>,
    /// One for each response.
    sent: VecDeque<Sent>,
    /// The next request, while it waits.
    large: Option<Request>,
}

/// The entry before a request, and the last one with it.
struct Sent {
    previous: Option<RaftLogId>,
    last: Option<RaftLogId>,
}

impl<R, S, F> Pipeline<R, S, F>
where
    R: Stream<Item = Request> + Unpin,
    S: FnMut(Request) -> F,
    F: Future<Output = Response>,
{
    /// The next acknowledgement, and whether it is a full success.
    async fn next(&mut self) -> Option<(Acknowledgement, bool)> {
        loop {
            if let Some(request) = self.large.take_if(|_| self.sent.is_empty()) {
                self.push(request).await;
            }
            tokio::select! {
                biased;
                Some(response) = self.responses.next() => {
                    let Sent { previous, last } = self.sent.pop_front()?;
                    let is_success = matches!(response, Ok(AppendEntriesResponse::Success));
                    if !is_success || self.sent.front().is_none_or(|next| next.last != last) {
                        return Some((response.map(|done| done.into_stream_result(previous, last)), is_success));
                    }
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
        // A request without entries only carries the commit index. Under load the commit releases the next entry, and
        // that takes the index along.
        if request.entries.is_empty() && self.sent.is_empty() {
            tokio::task::yield_now().await;
            request = self.requests.next().now_or_never().flatten().unwrap_or(request);
        }
        let previous = request.prev_log_id;
        self.sent.push_back(Sent {
            previous,
            last: request.entries.last().map(|entry| entry.log_id).or(previous),
        });
        self.responses.push_back((self.send)(request));
    }
}

#[cfg(test)]
mod tests;
