use super::*;
use crate::consensus::types::{Batch, RaftEntry, RaftVote};
use futures_util::stream::BoxStream;
use openraft::EntryPayload;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// A pipeline between an openraft and a follower that the test plays.
struct Played {
    requests: mpsc::UnboundedSender<Request>,
    on_the_wire: mpsc::UnboundedReceiver<(Request, oneshot::Sender<Response>)>,
    acknowledgements: BoxStream<'static, Acknowledgement>,
}

fn id(index: u64) -> RaftLogId {
    RaftLogId::new_term_index(1, index)
}

impl Played {
    /// With requests for the entries after one index up to another. Each entry has 1 KiB.
    fn new(ranges: &[(u64, u64)]) -> Self {
        let ((requests, mut from_raft), (wire, on_the_wire)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let send = move |request| {
            let (answer, answered) = oneshot::channel();
            wire.send((request, answer)).unwrap();
            answered.map(Result::unwrap)
        };
        let acknowledgements = pipelined(stream::poll_fn(move |cx| from_raft.poll_recv(cx)), send).boxed();
        let played = Self { requests, on_the_wire, acknowledgements };
        for &(previous, last) in ranges {
            let entries = (previous + 1..=last).map(|index| RaftEntry {
                log_id: id(index),
                payload: EntryPayload::Normal(Batch(vec![0; 1 << 10].into())),
            });
            let (vote, previous) = (RaftVote::new_committed(1, 1), Some(id(previous)));
            let request =
                Request { vote, prev_log_id: previous, entries: entries.collect(), leader_commit: previous };
            played.requests.send(request).unwrap();
        }
        played
    }

    /// The indexes that openraft gets until nothing moves any more; `None` for a failure.
    async fn acknowledged(&mut self) -> Vec<Option<u64>> {
        let until_idle =
            self.acknowledgements.by_ref().take_until(tokio::time::sleep(Duration::from_secs(1)));
        until_idle.map(|acknowledged| Some(acknowledged.ok()?.ok()??.index())).collect().await
    }

    fn answer(&mut self, response: AppendEntriesResponse<Types>) -> Request {
        let (request, answer) = self.on_the_wire.try_recv().unwrap();
        answer.send(Ok(response)).unwrap();
        request
    }
}

#[tokio::test(start_paused = true)]
async fn a_few_requests_leave_without_an_answer_and_the_first_failure_ends_all() {
    let mut played = Played::new(&[(0, 1), (1, 3), (3, 4), (4, 5), (5, 6), (6, 7)]);
    assert_eq!((played.acknowledged().await, played.on_the_wire.len()), (vec![], DEPTH));
    played.answer(AppendEntriesResponse::Success);
    assert_eq!((played.acknowledged().await, played.on_the_wire.len()), (vec![Some(1)], DEPTH));
    played.answer(AppendEntriesResponse::Conflict);
    played.answer(AppendEntriesResponse::Success);
    assert_eq!(played.acknowledged().await, [None]);
}

#[tokio::test(start_paused = true)]
async fn no_acknowledgement_speaks_for_a_later_request_without_an_answer() {
    let mut played = Played::new(&[(0, 1), (1, 1), (1, 2)]);
    assert_eq!((played.acknowledged().await, played.on_the_wire.len()), (vec![], 3));
    for expected in [vec![], vec![Some(1)], vec![Some(2)]] {
        played.answer(AppendEntriesResponse::Success);
        assert_eq!(played.acknowledged().await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_commit_index_goes_with_the_next_entry_or_else_alone() {
    for (ranges, last) in [(&[(1, 1), (1, 2)][..], 2), (&[(1, 1)], 1)] {
        let mut played = Played::new(ranges);
        assert_eq!((played.acknowledged().await, played.on_the_wire.len()), (vec![], 1));
        assert_eq!(played.answer(AppendEntriesResponse::Success).leader_commit, Some(id(1)));
        assert_eq!(played.acknowledged().await, [Some(last)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_request_waits_for_those_before_it_and_keeps_its_place() {
    let mut played = Played::new(&[(0, 1), (1, 100), (100, 101)]);
    assert_eq!((played.acknowledged().await, played.on_the_wire.len()), (vec![], 1));
    played.answer(AppendEntriesResponse::Success);
    assert_eq!((played.acknowledged().await, played.on_the_wire.len()), (vec![Some(1)], 2));
    assert_eq!(played.answer(AppendEntriesResponse::Success).entries.len(), 99);
}
