//! Judges the histories of a seed. Each check returns what it has found as its error.

use super::plan::{NODE_LEASE, Plan, WINDOW};
use super::trial::History;
use super::worker::GATHER;
use crate::harness::act::TTL_MS;
use leasehold_memory::READERS;
use std::collections::BTreeSet;
use std::time::Duration;

type Verdict = Result<(), String>;

fn ensure(holds: bool, found: String) -> Verdict {
    if holds { Ok(()) } else { Err(found) }
}

/// Returns the time of one timeout and its login for each node. Only a call that was too large shows the size that fits.
fn time_of_probes(plan: &Plan, timeouts: usize) -> Duration {
    (plan.costs.timeout + plan.costs.login) * timeouts.min(plan.nodes) as u32
}

/// A task ends within 20 trips of the one before, beyond the time of its handler and the wait for its submit.
///
/// The time of an outage does not count, nor does a node's lease after it. A claim that the outage has cut off
/// may be stored without a holder. Its task then also waits for the lapse, which takes up to two leases.
/// Before the first end, each node may lose one timeout to a call that was too large.
pub fn progress(plan: &Plan, history: &History) -> Verdict {
    let submit_every = plan.callers.map_or_default(|callers| callers.submit_every);
    let bound = 20 * plan.loaded_trip() + plan.work + submit_every + GATHER;
    let mut last = Duration::ZERO;
    for &end in &history.ends {
        let lapse = Duration::from_millis(if history.reclaimed_ends.contains(&end) { 2 * TTL_MS } else { 0 });
        let excused =
            plan.outage.map(|outage| end.min(outage.end() + NODE_LEASE + lapse).saturating_sub(last.max(outage.from)));
        let probing = if last.is_zero() { time_of_probes(plan, history.traffic.timeouts) } else { Duration::ZERO };
        if end > last + excused.unwrap_or(probing) + bound {
            return Err(format!("no task ends from {last:?} to {end:?}, and the bound is {bound:?}"));
        }
        last = end;
    }
    ensure(history.open.is_empty(), format!("no task ends after {last:?}, and {} are left", history.open.len()))
}

/// There are at most 1.2 claims for each start.
pub fn claims(history: &History) -> Verdict {
    let starts = history.starts.len();
    ensure(5 * history.claims <= 6 * starts, format!("{} claims for {starts} starts", history.claims))
}

/// The same tasks take less than twice the rows and bytes that they take on a fast store.
pub fn traffic(slow: &History, fast: &History) -> Verdict {
    let holds = slow.traffic.rows < 2 * fast.traffic.rows && slow.traffic.bytes < 2 * fast.traffic.bytes;
    ensure(holds, format!("{:?}, and on a fast store {:?}", slow.traffic, fast.traffic))
}

/// After three times an outage's length and a node's lease, tasks end at 0.8 of the rate of submits.
///
/// So it is with reads, if the store has the capacity for them.
pub fn goodput_returns(plan: &Plan, history: &History) -> Verdict {
    let Some((callers, outage)) = plan.callers.zip(plan.outage) else { return Ok(()) };
    let window = outage.over_by()..outage.over_by() + WINDOW;
    let is_back = |count: usize, every| count as f64 >= 0.8 * WINDOW.div_duration_f64(every);
    // The tasks of one poll end together, and polls are several trips apart. The window must not cut such a burst off.
    let ending = window.start..window.end + 4 * plan.costs.trip;
    let ends = history.ends.iter().filter(|end| ending.contains(*end)).count();
    ensure(is_back(ends, callers.submit_every), format!("{ends} tasks end in {ending:?}"))?;
    let reads = history.reads.iter().filter(|read| read.answer.is_ok() && window.contains(&read.ended)).count();
    let holds = callers.read_load > 1.0 || is_back(reads, plan.read_every(&callers));
    ensure(holds, format!("{reads} reads succeed in {window:?}"))
}

/// A stall that is shorter than the store's timeout opens at most twice the connections of a pool.
pub fn connections_stay(plan: &Plan, history: &History) -> Verdict {
    let is_stall = plan.outage.is_some_and(|outage| outage.length < plan.costs.timeout);
    ensure(!is_stall || history.traffic.logins <= 2 * READERS, format!("{} logins", history.traffic.logins))
}

/// While the store answers, a read succeeds within 10 s. Only beyond the capacity may it be refused, and then at once.
pub fn surplus_is_refused(plan: &Plan, history: &History) -> Verdict {
    let Some((callers, outage)) = plan.callers.zip(plan.outage) else { return Ok(()) };
    for read in history.reads.iter().filter(|read| !(outage.from..outage.over_by()).contains(&read.ended)) {
        let took = read.ended.saturating_sub(read.sent);
        let holds = match read.answer {
            Ok(()) => took <= Duration::from_secs(10),
            Err(code) => code == "resource_exhausted" && callers.read_load > 1.0 && took.is_zero(),
        };
        if !holds {
            return Err(format!("a read of {:?} gets {:?} after {took:?}", read.sent, read.answer));
        }
    }
    Ok(())
}

/// Twice the slots give at least 0.8 of the goodput.
///
/// One further timeout for each node does not count. Nor does a slower first load that has just escaped its timeout.
pub fn more_is_not_less(plan: &Plan, more: &History, fewer: &History) -> Verdict {
    let time = |history: &History| history.ends.last().filter(|_| history.open.is_empty()).copied();
    let (Some(with_more), Some(with_fewer)) = (time(more), time(fewer)) else {
        return Err(format!("{} tasks are left, and {} with half the slots", more.open.len(), fewer.open.len()));
    };
    let first_end = |history: &History| history.ends.first().copied().unwrap_or_default();
    let is_narrow = more.traffic.timeouts == 0 && first_end(more) >= plan.costs.timeout * 4 / 5;
    let later = first_end(more).saturating_sub(first_end(fewer)).min(plan.costs.timeout);
    let first_load = if is_narrow { later } else { Duration::ZERO };
    let excused = time_of_probes(plan, more.traffic.timeouts.saturating_sub(fewer.traffic.timeouts)).max(first_load);
    let found = format!("the backlog takes {with_more:?}, and {with_fewer:?} with half the slots");
    ensure(4 * with_more.saturating_sub(excused) <= 5 * with_fewer, found)
}

/// No task whose handler has finished runs again, expires or fails.
pub fn no_blame(history: &History) -> Verdict {
    let tasks: BTreeSet<_> = history.starts.iter().map(|(_, id)| id).collect();
    let again = history.starts.len() - tasks.len();
    let states: BTreeSet<_> = history.blamed.iter().map(ToString::to_string).collect();
    let found = format!("{again} finished tasks ran again, and {} are stored as {states:?}", history.blamed.len());
    ensure(again == 0 && states.is_empty(), found)
}
