//! `brokers drain --wait`: waits until a drained broker may stop.

use super::holdings::Holdings;
use super::queries::{Asked, Broker, NoAnswer};
use crate::cli::client::Client;
use crate::cli::one_cluster;
use crate::cli::target::Target;
use crate::cli::{Failure, operate, output, output::Format};
use crate::namesrv::operations::Operation;
use crate::remoting::protocol::body::read_groups;
use crate::remoting::wire::codes::request::GET_BROKER_CLUSTER_INFO;
use crate::util::advice::shell_word;
use crate::util::phrases::first_of;
use std::time::Duration;
use storage::command::MASTER_ID;
use tokio::time::{Instant, sleep};

/// Clients poll their routes every 30 s by default. Until then, even an idle producer may still send.
const ROUTES_POLLED_WITHIN: Duration = Duration::from_secs(32);
/// Sends have stopped if none arrives for this long.
const QUIET_MIN: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const SHOWN_MAX: usize = 10;

/// Starts the `drain` of the broker `name`, and waits for up to `limit`.
pub(super) async fn run(
    drain: Operation,
    name: &str,
    limit: Duration,
    is_retiring: bool,
    target: &Target,
) -> Result<(), Failure> {
    let target = &one_cluster::check(target).await?;
    let mut report = operate::execute(&drain, target).await?;
    if target.format() == Format::Text {
        operate::print(&report, target)?;
    }
    let check = Operation { dry_run: true, reason: None, ..drain };
    let recheck = async || {
        let now = operate::execute(&check, target).await?;
        if now.changed {
            return Err(Failure::refused(format!(
                "{name} was undrained meanwhile; see `raft-namesrv why {}`",
                shell_word(name)
            )));
        }
        Ok(now.drained_for)
    };
    // A new drain reaches the routes only after its proposal.
    let age = report.drained_for.filter(|_| !report.changed).unwrap_or_default();
    wait_and_recheck(name, limit, age, async || ask(name, is_retiring, target).await, recheck).await?;
    report.summary = format!("{name} may be {}", if is_retiring { "retired" } else { "restarted" });
    match target.format() {
        Format::Text => Ok(output::line(&report.summary)?),
        Format::Json => Ok(output::json(&report)?),
    }
}

/// Waits once more if `recheck` finds the drain too young, since it may have ended and begun again. Only once, because
/// a drain that was dated by a clock that ran ahead stays young.
async fn wait_and_recheck(
    name: &str,
    limit: Duration,
    mut age: Duration,
    mut ask: impl AsyncFnMut() -> Asked<Holdings>,
    recheck: impl AsyncFn() -> Result<Option<Duration>, Failure>,
) -> Result<(), Failure> {
    let begun = Instant::now();
    for _ in 0..2 {
        let waited = wait(limit.saturating_sub(begun.elapsed()), age, &mut ask).await;
        waited
            .map_err(|why| Failure::refused(format!("{name} stays drained, but must keep running: {why}")))?;
        let Some(young) = recheck().await?.filter(|age| *age < ROUTES_POLLED_WITHIN) else { break };
        age = young;
    }
    Ok(())
}

async fn ask(name: &str, is_retiring: bool, target: &Target) -> Asked<Holdings> {
    let (_, master) = target.any(async |address| master_of(name, address, target).await).await?;
    Holdings::of(Broker::connect(&master, target.timeout()).await?, name, is_retiring).await
}

async fn master_of(name: &str, nameserver: &str, target: &Target) -> Result<String, Failure> {
    let mut client = Client::connect(nameserver, target.timeout()).await?;
    // A stale node may name a deposed master.
    let request = client.request(GET_BROKER_CLUSTER_INFO).with("__READ_MODE", "linearizable");
    let groups = read_groups(&String::from_utf8_lossy(&client.must(&request).await?.body))
        .map_err(|why| Failure::refused(format!("{nameserver}: invalid cluster info: {why}")))?;
    let mut addresses =
        groups.into_iter().filter(|group| group.broker == name).flat_map(|group| group.addresses);
    let master = addresses.find_map(|(id, address)| (id == MASTER_ID).then(|| address.to_string()));
    master.ok_or_else(|| Failure::refused("it has no master to ask".to_owned()))
}

/// Asks until nothing remains. After `limit`, returns what does.
async fn wait(
    limit: Duration,
    drained_for: Duration,
    mut ask: impl AsyncFnMut() -> Asked<Holdings>,
) -> Result<(), String> {
    let begun = Instant::now();
    let mut next_progress = begun;
    let mut last_arrival: Option<(i64, Instant)> = None;
    let mut was_empty = false;
    loop {
        let seconds_to_poll =
            ROUTES_POLLED_WITHIN.as_secs().saturating_sub((drained_for + begun.elapsed()).as_secs());
        let remaining = match ask().await {
            Err(NoAnswer::Lasting(why)) => return Err(why),
            Err(NoAnswer::Passing(why)) => {
                last_arrival = None;
                vec![why]
            }
            Ok(Holdings { arrivals, mut remaining }) => {
                // A message that moves between two queues can be in neither count of one pass.
                let is_confirmed = std::mem::replace(&mut was_empty, remaining.is_empty());
                last_arrival.take_if(|(before, _)| *before != arrivals);
                let (_, at) = last_arrival.get_or_insert((arrivals, Instant::now()));
                if seconds_to_poll > 0 {
                    remaining.insert(0, format!("producers have {seconds_to_poll} s to poll their routes"));
                } else if at.elapsed() < QUIET_MIN {
                    remaining.insert(0, format!("no message may arrive for {} s", QUIET_MIN.as_secs()));
                } else if remaining.is_empty() && !is_confirmed {
                    remaining.push("a second count must confirm that nothing remains".to_owned());
                }
                remaining
            }
        };
        if remaining.is_empty() {
            return Ok(());
        }
        let remaining = first_of(&remaining[..remaining.len().min(SHOWN_MAX)], remaining.len());
        if begun.elapsed() >= limit {
            return Err(format!("{remaining}. Wait longer, or see `raft-namesrv docs broker-maintenance`"));
        }
        if Instant::now() >= next_progress {
            output::warning(&format!("waiting: {remaining}"));
            next_progress = Instant::now() + PROGRESS_INTERVAL;
        }
        sleep(POLL_INTERVAL.min(limit.saturating_sub(begun.elapsed()))).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits for up to 100 s for a broker whose answer depends on the second. Returns when that ended, and how.
    async fn outcome(answer: impl Fn(i64) -> Asked<Holdings>) -> (u64, String) {
        let begun = Instant::now();
        let result =
            wait(Duration::from_secs(100), Duration::ZERO, async || answer(begun.elapsed().as_secs() as i64))
                .await;
        (begun.elapsed().as_secs(), result.err().unwrap_or_default())
    }

    #[expect(clippy::unnecessary_wraps, reason = "callers return the result directly")]
    fn holds(arrivals: i64, has_backlog: bool) -> Asked<Holdings> {
        Ok(Holdings { arrivals, remaining: Vec::from_iter(has_backlog.then(|| "backlog".to_owned())) })
    }

    #[tokio::test(start_paused = true)]
    async fn it_waits_for_a_poll_for_the_last_send_and_for_the_backlog() {
        assert_eq!(outcome(|_| holds(1, false)).await, (32, String::new()));
        assert_eq!(outcome(|second| holds(second.min(50), false)).await, (56, String::new()));
        assert_eq!(outcome(|second| holds(1, second < 70)).await, (72, String::new()));
        assert_eq!(outcome(|second| holds(1, second != 40 && second < 70)).await, (72, String::new()));
        let restarts = |second| {
            if (10..40).contains(&second) { Err(NoAnswer::Passing("down".into())) } else { holds(1, false) }
        };
        assert_eq!(outcome(restarts).await, (46, String::new()));
    }

    #[tokio::test(start_paused = true)]
    async fn young_drain_is_awaited_again_but_not_forever() {
        for (reported, seconds) in [(None, 32), (Some(32), 32), (Some(20), 44), (Some(0), 64)] {
            let (begun, recheck) = (Instant::now(), async || Ok(reported.map(Duration::from_secs)));
            wait_and_recheck(
                "a",
                Duration::from_secs(100),
                Duration::ZERO,
                async || holds(1, false),
                recheck,
            )
            .await
            .unwrap();
            assert_eq!(begun.elapsed().as_secs(), seconds);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn it_says_what_remains() {
        let (second, why) = outcome(|second| holds(second / 4, true)).await;
        assert!(
            second == 100 && why.starts_with("no message may arrive for 5 s, backlog."),
            "{second}: {why}"
        );
        let why = wait(Duration::from_secs(8), Duration::from_secs(12), async || holds(1, false))
            .await
            .unwrap_err();
        assert!(why.starts_with("producers have 12 s "), "{why}");
        assert_eq!(
            outcome(|_| Err(NoAnswer::Lasting("no permission".into()))).await,
            (0, "no permission".into())
        );
    }
}
