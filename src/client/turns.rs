//! Sends a request to one node after another.

use super::Fate;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_DELAY: Duration = Duration::from_millis(25);

/// How long a client goes on. It never sends a change again whose outcome is unknown.
#[derive(Clone, Copy)]
pub(crate) enum Patience {
    /// Tries each node once, also after a refusal: a person's list may name a Java nameserver, or a node that refuses the
    /// token.
    OnePass,
    /// Goes round the nodes until this time, or until one refuses.
    Until(Instant),
}

/// Calls `attempt` with the indices below `nodes`, from `first` on. Returns the last attempt's result, and the earlier
/// failures of a single pass.
pub(crate) async fn in_turn<T, E, F: Future<Output = Result<T, E>>>(
    (nodes, first): (usize, usize),
    patience: Patience,
    fate: impl Fn(&E) -> Fate,
    mut attempt: impl FnMut(usize) -> F,
) -> (Result<T, E>, Vec<E>) {
    let (mut index, mut skipped) = (first, Vec::new());
    loop {
        let error = match attempt(index).await {
            Ok(done) => return (Ok(done), skipped),
            Err(error) => error,
        };
        index = (index + 1) % nodes;
        match (fate(&error), patience) {
            (Fate::NotSent | Fate::Unavailable | Fate::Refused, Patience::OnePass) if index != first => {
                skipped.push(error)
            }
            (Fate::NotSent | Fate::Unavailable, Patience::Until(deadline)) if Instant::now() < deadline => {
                sleep(RETRY_DELAY).await;
            }
            _ => return (Err(error), skipped),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Fate::{NotSent, OutcomeUnknown, Refused, Unavailable};

    /// Returns the nodes that are asked, from node 1 on, if they fail in these ways.
    async fn asked(fates: [Fate; 3], patience: Patience) -> Vec<usize> {
        let mut asked = Vec::new();
        let attempt = |index| {
            asked.push(index);
            std::future::ready(Err::<(), _>(fates[index]))
        };
        assert!(in_turn((3, 1), patience, |fate| *fate, attempt).await.0.is_err());
        asked
    }

    #[tokio::test(start_paused = true)]
    async fn patience_decides_what_is_retried_but_never_an_unknown_outcome() {
        let until = || Patience::Until(Instant::now() + 4 * RETRY_DELAY);
        assert_eq!(asked([NotSent, Unavailable, Refused], Patience::OnePass).await, [1, 2, 0]);
        assert_eq!(asked([NotSent, Unavailable, Refused], until()).await, [1, 2]);
        assert_eq!(asked([NotSent, Unavailable, NotSent], until()).await, [1, 2, 0, 1, 2]);
        for patience in [Patience::OnePass, until()] {
            assert_eq!(asked([NotSent, NotSent, OutcomeUnknown], patience).await, [1, 2]);
        }
    }
}
