use super::*;
use crate::consensus::conversions::append_result;
use crate::consensus::types::{Batch, RaftEntry, RaftVote, log_id};
use crate::peer::message::Appended;
use futures_util::stream::BoxStream;
use openraft::EntryPayload;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// A pipeline whose two ends, openraft and the follower, are driven by the test.
struct Harness {
    requests: mpsc::UnboundedSender<Request>,
    on_the_wire: mpsc::UnboundedReceiver<(Request, oneshot::Sender<Acknowledgement>)>,
    acknowledgements: BoxStream<'static, Acknowledgement>,
}

fn id(index: u64) -> RaftLogId {
    RaftLogId::new_term_index(1, index)
}

impl Harness {
    /// Queues one request per `(previous, last)` index range. Each entry is 1 KiB.
    fn new(ranges: &[(u64, u64)]) -> Self {
        let (requests, mut from_raft) = mpsc::unbounded_channel();
        let (wire, on_the_wire) = mpsc::unbounded_channel();
        let send = move |request| {
            let (answer, answered) = oneshot::channel();
            wire.send((request, answer)).unwrap();
            answered.map(Result::unwrap)
        };
        let acknowledgements = pipelined(stream::poll_fn(move |cx| from_raft.poll_recv(cx)), send).boxed();
        let harness = Self { requests, on_the_wire, acknowledgements };
        for &(previous, last) in ranges {
            let entries = (previous + 1..=last).map(|index| RaftEntry {
                log_id: id(index),
                payload: EntryPayload::Normal(Batch(vec![0; 1 << 10].into())),
            });
            let vote = RaftVote::new_committed(1, 1);
            let previous = Some(id(previous));
            let request =
                Request { vote, prev_log_id: previous, entries: entries.collect(), leader_commit: previous };
            harness.requests.send(request).unwrap();
        }
        harness
    }

    /// Collects the acknowledged indexes until the pipeline is idle. `None` stands for a failure.
    async fn acknowledged(&mut self) -> Vec<Option<u64>> {
        let until_idle =
            self.acknowledgements.by_ref().take_until(tokio::time::sleep(Duration::from_secs(1)));
        until_idle.map(|acknowledged| Some(acknowledged.ok()?.ok()??.index())).collect().await
    }

    fn answer(&mut self, response: Appended) -> Request {
        let (request, answer) = self.on_the_wire.try_recv().unwrap();
        let last = request.entries.last().map(|entry| log_id(&entry.log_id));
        answer
            .send(Ok(append_result(response, request.prev_log_id.as_ref().map(log_id), last).unwrap()))
            .unwrap();
        request
    }
}

#[tokio::test(start_paused = true)]
async fn depth_is_bounded_and_first_failure_ends_the_stream() {
    let mut harness = Harness::new(&[(0, 1), (1, 3), (3, 4), (4, 5), (5, 6), (6, 7)]);
    assert_eq!((harness.acknowledged().await, harness.on_the_wire.len()), (vec![], DEPTH));
    harness.answer(Appended::Success);
    assert_eq!((harness.acknowledged().await, harness.on_the_wire.len()), (vec![Some(1)], DEPTH));
    harness.answer(Appended::Conflict);
    harness.answer(Appended::Success);
    assert_eq!(harness.acknowledged().await, [None]);
}

#[tokio::test(start_paused = true)]
async fn each_request_is_acknowledged_by_its_own_response() {
    let mut harness = Harness::new(&[(0, 1), (1, 1), (1, 2)]);
    assert_eq!((harness.acknowledged().await, harness.on_the_wire.len()), (vec![], 3));
    for expected in [[Some(1)], [Some(1)], [Some(2)]] {
        harness.answer(Appended::Success);
        assert_eq!(harness.acknowledged().await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn commit_index_piggybacks_on_the_next_entry_if_any() {
    for (ranges, last) in [(&[(1, 1), (1, 2)][..], 2), (&[(1, 1)], 1)] {
        let mut harness = Harness::new(ranges);
        assert_eq!((harness.acknowledged().await, harness.on_the_wire.len()), (vec![], 1));
        assert_eq!(harness.answer(Appended::Success).leader_commit, Some(id(1)));
        assert_eq!(harness.acknowledged().await, [Some(last)]);
    }
}

#[tokio::test(start_paused = true)]
async fn large_request_waits_for_earlier_ones_and_keeps_order() {
    let mut harness = Harness::new(&[(0, 1), (1, 100), (100, 101)]);
    assert_eq!((harness.acknowledged().await, harness.on_the_wire.len()), (vec![], 1));
    harness.answer(Appended::Success);
    assert_eq!((harness.acknowledged().await, harness.on_the_wire.len()), (vec![Some(1)], 2));
    assert_eq!(harness.answer(Appended::Success).entries.len(), 99);
}
