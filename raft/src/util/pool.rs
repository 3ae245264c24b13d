//! A few threads that take their work from queues. They choose the next job themselves, so they go on working however
//! long the async threads take to get to a task.

use super::{niceness, set_niceness};
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::thread::{self, available_parallelism};
use std::time::Duration;
use tokio::time::Instant;

const THREADS_MAX: usize = 8;
/// More than the default limit on connections, so that all clients can come at once.
const FIRST_STEPS_MAX: usize = 32_768;
/// Once a handshake has waited this long, the newest is served first. Java's clients leave after 3 s, so with a longer
/// queue the node would sign only for those that are about to.
pub const CROWDED_AFTER: Duration = Duration::from_secs(1);

/// A job's place in its request. Later steps go first, or a crowd would leave every request half done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Nothing has been spent on the request yet.
    First,
    /// The request has been begun.
    Later,
}

pub(super) type Job = Box<dyn FnOnce() + Send>;

/// The waiting jobs of one kind, by the order of their arrival.
struct Jobs {
    first: BTreeMap<u64, (Instant, Job)>,
    later: BTreeMap<u64, (Instant, Job)>,
    prefers_newest: bool,
}

impl Jobs {
    const fn new(prefers_newest: bool) -> Self {
        Self { first: BTreeMap::new(), later: BTreeMap::new(), prefers_newest }
    }

    fn of(&mut self, step: Step) -> &mut BTreeMap<u64, (Instant, Job)> {
        match step {
            Step::First => &mut self.first,
            Step::Later => &mut self.later,
        }
    }

    fn take(&mut self) -> Option<Job> {
        let next = self.later.pop_first().or_else(|| {
            let (_, (oldest, _)) = self.first.first_key_value()?;
            let is_crowded = self.prefers_newest && oldest.elapsed() >= CROWDED_AFTER;
            if is_crowded { self.first.pop_last() } else { self.first.pop_first() }
        });
        next.map(|(_, (_, job))| job)
    }
}

/// One of a pool's two queues. They take turns, so neither waits behind a burst in the other.
#[derive(Debug, Clone, Copy)]
pub(super) enum Side {
    Left,
    Right,
}

struct State {
    left: Jobs,
    right: Jobs,
    is_turn_of_left: bool,
    /// The number of jobs that were ever queued.
    arrivals: u64,
    threads: usize,
}

impl State {
    fn jobs(&mut self, side: Side) -> &mut Jobs {
        match side {
            Side::Left => &mut self.left,
            Side::Right => &mut self.right,
        }
    }

    fn take(&mut self) -> Option<Job> {
        (0..2).find_map(|_| {
            self.is_turn_of_left = !self.is_turn_of_left;
            if self.is_turn_of_left { self.left.take() } else { self.right.take() }
        })
    }
}

/// Threads that start with their first work.
pub(super) struct Pool {
    name: &'static str,
    cores_per_thread: usize,
    niceness: Option<i32>,
    state: Mutex<State>,
    has_work: Condvar,
}

/// A queued job. Dropping this withdraws the job, unless it has begun.
pub(super) struct Queued {
    pool: &'static Pool,
    side: Side,
    step: Step,
    number: u64,
}

impl Drop for Queued {
    fn drop(&mut self) {
        let withdrawn = self.pool.state.lock().jobs(self.side).of(self.step).remove(&self.number);
        // Outside the lock, since a job can own much memory.
        drop(withdrawn);
    }
}

impl Pool {
    /// With `crowded`, that queue serves its newest first step once the oldest has waited for [`CROWDED_AFTER`].
    pub(super) const fn new(
        name: &'static str,
        cores_per_thread: usize,
        niceness: Option<i32>,
        crowded: Option<Side>,
    ) -> Self {
        let left = Jobs::new(matches!(crowded, Some(Side::Left)));
        let right = Jobs::new(matches!(crowded, Some(Side::Right)));
        let state = Mutex::new(State { left, right, is_turn_of_left: false, arrivals: 0, threads: 0 });
        Self { name, cores_per_thread, niceness, state, has_work: Condvar::new() }
    }

    /// Starts the missing threads. Returns `false` if there is none, and none can be started.
    pub(super) fn start(&'static self) -> bool {
        static CORES: OnceLock<usize> = OnceLock::new();
        let cores = CORES.get_or_init(|| available_parallelism().map_or(1, usize::from));
        let wanted = (cores / self.cores_per_thread).clamp(1, THREADS_MAX);
        let mut state = self.state.lock();
        while state.threads < wanted
            && thread::Builder::new().name(self.name.to_owned()).spawn(|| self.work()).is_ok()
        {
            state.threads += 1;
        }
        state.threads > 0
    }

    /// Queues a job. Returns `None` if it is a first step and the queue is full.
    pub(super) fn push(&'static self, side: Side, step: Step, job: Job) -> Option<Queued> {
        let mut state = self.state.lock();
        state.arrivals += 1;
        let number = state.arrivals;
        let jobs = state.jobs(side).of(step);
        if step == Step::First && jobs.len() >= FIRST_STEPS_MAX {
            return None;
        }
        jobs.insert(number, (Instant::now(), job));
        drop(state);
        self.has_work.notify_one();
        Some(Queued { pool: self, side, step, number })
    }

    fn work(&self) {
        // Never raise the priority of a process that already has a higher niceness.
        self.niceness.into_iter().for_each(|wanted| set_niceness(wanted.max(niceness())));
        loop {
            // The caller learns of a panic when its result is dropped.
            let _ = catch_unwind(AssertUnwindSafe(self.next_job()));
        }
    }

    fn next_job(&self) -> Job {
        let mut state = self.state.lock();
        loop {
            match state.take() {
                Some(job) => return job,
                None => self.has_work.wait(&mut state),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    /// A pool without threads, whose jobs note their names.
    struct Trial {
        pool: &'static Pool,
        done: Arc<Mutex<Vec<&'static str>>>,
    }

    impl Trial {
        fn new() -> Self {
            Self {
                pool: Box::leak(Box::new(Pool::new("trial", 1, None, Some(Side::Left)))),
                done: Arc::default(),
            }
        }

        fn push(&self, side: Side, step: Step, name: &'static str) -> Option<Queued> {
            let done = Arc::clone(&self.done);
            self.pool.push(side, step, Box::new(move || done.lock().push(name)))
        }

        fn run(&self) -> Vec<&'static str> {
            std::iter::from_fn(|| self.pool.state.lock().take()).for_each(|job| job());
            std::mem::take(&mut self.done.lock())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn queues_take_turns_and_later_steps_go_first() {
        let trial = Trial::new();
        let _burst = ["first 1", "first 2"].map(|name| trial.push(Side::Left, Step::First, name));
        let _begun = trial.push(Side::Left, Step::Later, "later");
        let _other = trial.push(Side::Right, Step::Later, "other");
        assert_eq!(trial.run(), ["later", "other", "first 1", "first 2"]);
    }

    #[tokio::test(start_paused = true)]
    async fn newest_goes_first_only_while_someone_has_waited_long() {
        let trial = Trial::new();
        for (side, has_left, order) in [
            (Side::Left, false, &["later", "3", "2", "1"][..]),
            (Side::Left, true, &["later", "2", "3"]),
            (Side::Right, false, &["later", "1", "2", "3"]),
        ] {
            let _later = trial.push(side, Step::Later, "later");
            let oldest = trial.push(side, Step::First, "1");
            tokio::time::advance(CROWDED_AFTER).await;
            let _newer = ["2", "3"].map(|name| trial.push(side, Step::First, name));
            let _oldest = oldest.filter(|_| !has_left);
            assert_eq!(trial.run(), order);
        }
    }

    #[test]
    fn full_queue_refuses_only_first_steps_until_one_leaves() {
        let trial = Trial::new();
        let mut waiting: Vec<_> = std::iter::from_fn(|| trial.push(Side::Left, Step::First, "")).collect();
        assert_eq!(waiting.len(), FIRST_STEPS_MAX);
        assert!(trial.push(Side::Left, Step::Later, "").is_some());
        assert!(trial.push(Side::Right, Step::First, "").is_some());
        waiting.pop();
        assert!(trial.push(Side::Left, Step::First, "").is_some());
    }
}
