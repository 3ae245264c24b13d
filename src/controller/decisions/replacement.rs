//! Whether a master may be replaced. That takes evidence that it is gone, because the losers of an election truncate
//! their logs.

use super::observed::{Observed, Presence, RETURNS_WITHIN};
use super::step_down;
use crate::liveness::Sighting;
use std::time::Duration;
use storage::controller::ElectionReason;

/// During a mass silence, a master gets this many times its timeout.
const MASS_SILENCE_TIMEOUTS: u32 = 3;
/// A heartbeat that arrives this long after the master's close was not already under way.
const IN_FLIGHT_MAX: Duration = Duration::from_millis(200);
/// After an outage of the network, a broker's attempt to connect can hang for this long.
const RECONNECTS_WITHIN: Duration = Duration::from_secs(3);
/// A witness that keeps being late protects the master for this many timeouts.
const LATE_WITNESS_TIMEOUTS: u32 = 2;

/// What the leader knows beyond the current survey. All times are in-service time.
#[derive(Debug, Clone, Copy)]
pub(in crate::controller) struct Memory {
    /// The time since the master's last heartbeat in any survey of this term.
    pub(super) unheard_for: Duration,
    pub(super) leading_for: Duration,
    pub(super) since_mass_silence: Option<Duration>,
}

/// Why a master stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum ReplacementObjection {
    /// A node hears the master, or the master has not had time to reach one.
    Alive,
    /// A node that is missing now, or has restarted, may have heard the master.
    MayHaveBeenHeard,
    /// No other replica stayed in contact, so the fault may be the network's or the nodes'.
    NoWitness,
    /// The master may still be running, and may not have had time to reconnect.
    MayReturn,
    /// Most masters fell silent together.
    MassSilence,
    /// The decision needs the leader's [`Memory`].
    LeftToLeader,
}

/// Returns the reason to elect another master. A master that has stepped down gets the same protection, since it has
/// messages that the others lack. Only the leader's watchdog has a `memory`.
pub(in crate::controller) fn may_replace(
    seen: &Observed<'_>,
    memory: Option<Memory>,
) -> Result<ElectionReason, ReplacementObjection> {
    match step_down::old_master(&seen.group).map(|master| (master, seen.presence_as_master(master))) {
        None => Ok(ElectionReason::NoMaster),
        Some((_, Presence::Alive)) => Err(ReplacementObjection::Alive),
        Some((master, Presence::Disconnected)) => {
            check_disconnect(seen, master, memory).map(|()| ElectionReason::Disconnected)
        }
        Some((master, Presence::Silent)) => {
            check_silence(seen, master, memory, seen.timeout(master)).map(|()| ElectionReason::TimedOut)
        }
    }
}

fn check_disconnect(
    seen: &Observed<'_>,
    master: i64,
    memory: Option<Memory>,
) -> Result<(), ReplacementObjection> {
    if seen.is_partial {
        // If a node is missing from the survey, the master stays when the leader remembers a clearly later heartbeat
        // than the survey shows. The missing node may have heard the master well after its other connections closed.
        let unheard_for = memory.ok_or(ReplacementObjection::LeftToLeader)?.unheard_for;
        if unheard_for + seen.timeout(master) / 4 < seen.silence(master) {
            return Err(ReplacementObjection::MayHaveBeenHeard);
        }
    }
    let closed_for = seen.closed_for(master);
    check_witness(seen, master, closed_for, |witness| {
        closed_for >= RETURNS_WITHIN && witness.age + IN_FLIGHT_MAX <= closed_for
    })
}

pub(super) fn check_silence(
    seen: &Observed<'_>,
    master: i64,
    memory: Option<Memory>,
    timeout: Duration,
) -> Result<(), ReplacementObjection> {
    let Some(Memory { unheard_for, leading_for, since_mass_silence }) = memory else {
        return check_witness(seen, master, timeout, |_| true).and(Err(ReplacementObjection::LeftToLeader));
    };
    // If a node is missing from the survey, count only the silence within this term. Before the term, that node may
    // have been the only one to hear the master.
    let silent_for = if seen.is_partial { unheard_for.min(leading_for) } else { unheard_for };
    if silent_for < timeout {
        return Err(ReplacementObjection::MayHaveBeenHeard);
    }
    check_witness(seen, master, timeout, |_| true)?;
    // During a mass silence and for one timeout after it, a master gets `MASS_SILENCE_TIMEOUTS` times its timeout. The
    // protection outlasts the mass silence because masters return one after another.
    if since_mass_silence.is_some_and(|since| since < timeout) && silent_for < timeout * MASS_SILENCE_TIMEOUTS
    {
        return Err(ReplacementObjection::MassSilence);
    }
    Ok(())
}

/// Checks for a witness that the network works: another replica that has been heard throughout `duration`, on time
/// lately, and recently enough.
fn check_witness(
    seen: &Observed<'_>,
    master: i64,
    duration: Duration,
    is_recent: impl Fn(&Sighting) -> bool,
) -> Result<(), ReplacementObjection> {
    let others = seen.group.replicas.keys().filter(|id| **id != master);
    let mut witnesses = others.flat_map(|id| seen.runs_of(*id, duration)).peekable();
    witnesses.peek().ok_or(ReplacementObjection::NoWitness)?;
    let timeout = seen.timeout(master);
    let is_on_time = |witness: &Sighting| {
        witness.since_late.is_none_or(|since| since >= RECONNECTS_WITHIN.min(timeout))
            || seen.silence(master) >= timeout * LATE_WITNESS_TIMEOUTS
    };
    if witnesses.any(|witness| is_on_time(witness) && is_recent(witness)) {
        Ok(())
    } else {
        Err(ReplacementObjection::MayReturn)
    }
}
