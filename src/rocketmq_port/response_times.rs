//! Request latency by request code and result. A lookup takes about a microsecond, so nothing here locks or
//! allocates, and all lookups from one buffer share a single clock read.

use crate::namesrv::handlers::CODES;
use crate::remoting::wire::codes::result;
use raft::Histogram;
use tokio::time::Instant;

/// The result codes that a nameserver returns.
const RESULTS: &[i32] = &[
    result::SUCCESS,
    result::SYSTEM_ERROR,
    result::SYSTEM_BUSY,
    result::REQUEST_CODE_NOT_SUPPORTED,
    result::NO_PERMISSION,
    result::TOPIC_NOT_EXIST,
    result::QUERY_NOT_FOUND,
];

/// A histogram for each pair of request code and result. Unknown codes share one, because clients control
/// them.
#[derive(Debug)]
pub struct ResponseTimes(Box<[[Histogram; RESULTS.len() + 1]]>);

impl Default for ResponseTimes {
    fn default() -> Self {
        Self((0..=CODES.len()).map(|_| Default::default()).collect())
    }
}

impl ResponseTimes {
    /// Records `responses` responses that have just become ready.
    pub(super) fn record(&self, code: i32, result: i32, received: Instant, responses: u64) {
        let index = |known: &[i32], of: i32| known.iter().take_while(|other| **other != of).count();
        if let Some(times) = self.0.get(index(CODES, code)).and_then(|row| row.get(index(RESULTS, result))) {
            times.record_many(received.elapsed(), responses);
        }
    }

    /// Iterates over the histograms with their request code and result. `None` stands for all other codes.
    pub fn iter(&self) -> impl Iterator<Item = (Option<i32>, Option<i32>, &Histogram)> {
        let labels = |known: &'static [i32]| known.iter().copied().map(Some).chain([None]);
        labels(CODES).zip(&self.0).flat_map(move |(code, row)| {
            labels(RESULTS).zip(row).map(move |(result, times)| (code, result, times))
        })
    }
}

/// Consecutive responses from one read buffer with the same code and result. They are sent in one write, so
/// they all have the same latency as the last one.
pub(super) struct ResponseRun {
    /// When the buffer was read.
    pub(super) received: Instant,
    code: i32,
    result: i32,
    responses: u64,
}

impl ResponseRun {
    pub(super) fn new(received: Instant) -> Self {
        Self { received, code: 0, result: 0, responses: 0 }
    }

    /// Adds a response. A different code or result starts a new run.
    pub(super) fn add(&mut self, code: i32, result: i32, times: &ResponseTimes) {
        if (code, result) != (self.code, self.result) {
            self.end(times);
            (self.code, self.result) = (code, result);
        }
        self.responses += 1;
    }

    /// Records the responses added so far.
    pub(super) fn end(&mut self, times: &ResponseTimes) {
        if self.responses > 0 {
            times.record(self.code, self.result, self.received, std::mem::take(&mut self.responses));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn each_response_counts_under_its_code_and_result() {
        let times = ResponseTimes::default();
        let mut run = ResponseRun::new(Instant::now());
        tokio::time::advance(Duration::from_millis(2)).await;
        for (code, result) in [(105, 0), (105, 0), (105, 17), (105, 0), (-7, 3), (0, 3), (100, 99)] {
            run.add(code, result, &times);
        }
        run.end(&times);
        let all = times.iter().map(|(code, result, of)| (code, result, of.count(), of.sum().as_millis()));
        assert_eq!(
            all.filter(|(_, _, count, _)| *count > 0).collect::<Vec<_>>(),
            [
                (Some(100), None, 1, 2),
                (Some(105), Some(0), 3, 6),
                (Some(105), Some(17), 1, 2),
                (None, Some(3), 2, 4)
            ]
        );
    }
}
