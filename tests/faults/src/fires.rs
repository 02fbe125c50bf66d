//! `proofs fires`: schedules of every second, while node processes are killed, frozen and restarted.
//!
//! Half of the schedules are cron texts, and are due together. The others are intervals spread over the second, so that
//! a fault meets a fire. All keep every time. Afterwards the store must hold one run for each time and no other.

use crate::Fallible;
use crate::cluster::Fault;
use crate::options::Fires;
use crate::report::line;
use crate::rig::contents;
use crate::rig::nodes::{self, BRISK, Nodes};
use crate::rig::owners::Owners;
use crate::rig::site::Site;
use crate::rig::time::{self, Patience};
use leasehold_contract::{
    CatchUp, Controls, GetSchedule, Overlap, PutSchedule, SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG, ScheduleState,
    ScheduledExecution,
};
use leasehold_core::partition::Partition;
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_tests::checker;
use std::collections::BTreeMap;

const SECOND_MS: u64 = 1000;

/// The time for storing the schedules, before the first is due.
const LEAD_MS: u64 = 10_000;

/// The name of a schedule, and a time as a run's tag spells it.
type Key = (String, String);

pub(super) async fn run(args: &Fires) -> Fallible {
    let program = nodes::program(args.shape.program.as_deref())?;
    for server in &args.backend {
        let site = Site::start(*server, args.shape.nodes)?;
        let mut nodes = Nodes::start(&site.store("fires"), &args.shape, &program, BRISK).await?;
        let result = Box::pin(round(args, server.as_str(), &mut nodes)).await;
        nodes.explain(result).map_err(|error| format!("{}: {error}", server.as_str()))?;
    }
    Ok(())
}

async fn round(args: &Fires, title: &str, nodes: &mut Nodes) -> Fallible {
    let (engine, times) = (nodes::route(&nodes.seats, 0)?.0, u64::from(args.seconds.get()));
    let names: Vec<_> = (0..args.schedules.get()).map(|number| format!("tick-{number}")).collect();
    let start = TimestampMs(time::wall().0 / 1000 * 1000).plus(LEAD_MS);
    let (mut planned, mut puts) = (BTreeMap::new(), Vec::new());
    for (number, name) in (0..).zip(&names) {
        let (mut schedule, mut first) = (PutSchedule::new(name), start);
        if number % 2 == 0 {
            schedule.cron = Some("* * * * * *".to_owned());
        } else {
            (schedule.every_ms, first) = (Some(SECOND_MS), start.plus(number * SECOND_MS / names.len() as u64));
        }
        let all: Vec<_> = (0..times).map(|time| first.plus(time * SECOND_MS)).collect();
        (schedule.starts_at, schedule.ends_at) = (Some(Rfc3339(first)), all.last().copied().map(Rfc3339));
        (schedule.overlap, schedule.catch_up) = (Overlap::Allow, CatchUp::All);
        schedule.execution = Some(ScheduledExecution::new("tick"));
        puts.push(engine.put_schedule(schedule));
        planned.extend(all.into_iter().map(|at| ((name.clone(), Rfc3339(at).to_string()), at)));
    }
    futures::future::try_join_all(puts).await?;
    let ahead = u64::try_from(start.0 - time::wall().0).map_err(|_| "a schedule was due before all were stored")?;
    time::pause(std::time::Duration::from_millis(ahead + SECOND_MS)).await;

    // Each fault with its seat and the owners before it.
    let mut faults = Vec::<(Fault, usize, Owners)>::new();
    for (fault, seat) in Fault::ALL.into_iter().cycle().zip((0..nodes.seats.len()).cycle()) {
        let owners = nodes.balanced().await?;
        if time::wall() >= start.plus((times - 1) * SECOND_MS) {
            break;
        }
        faults.push((fault, seat, owners));
        fault.strike(&mut nodes.seats[seat], args.shape.lease()).await?;
    }

    let mut problems = Vec::new();
    for name in &names {
        let patience = Patience::default();
        let counts = loop {
            match engine.get_schedule(GetSchedule::new(name)).await.map(|answer| answer.schedule) {
                Ok(Some(shown)) if shown.state == ScheduleState::Ended => break shown.counts,
                other => patience.wait_for(&format!("the end of {name}: {other:?}")).await?,
            }
        };
        // A time that fired twice would find its run, and count as skipped.
        if [counts.started, counts.skipped, counts.missed, counts.refused] != [times, 0, 0, 0] {
            problems.push(format!("{name} has {times} times and counts {counts:?}"));
        }
    }
    nodes.stop().await?;

    let runs = contents::executions(&*nodes.store, nodes.config.num_flow_partitions).await?;
    let (mut created, mut homes) = (Vec::new(), BTreeMap::new());
    for run in &runs {
        let [name, time] = [SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG].map(|tag| run.tags.get(tag).cloned());
        homes.insert(name.clone(), Partition::flow(run.id.partition()));
        created.push(((name.unwrap_or_default(), time.unwrap_or_default()), run.spec.created_at));
    }
    let latest_ms = created.iter().filter_map(|(key, at)| Some(at.since(*planned.get(key)?))).max().unwrap_or(0);
    line(&format!("{title}: {} schedules, {} times, {} runs", names.len(), planned.len(), runs.len()));
    problems.extend(compare(planned, created));
    for kind in Fault::ALL {
        let owned = |(_, seat, owners): &(Fault, usize, Owners)| {
            homes.values().filter(|home| owners.seat_of(**home) == Some(*seat)).count()
        };
        let hit: Vec<_> = faults.iter().filter(|(fault, ..)| *fault == kind).map(owned).collect();
        line(&format!("  {:<14} {} times, at nodes with {hit:?} schedules", kind.as_str(), hit.len()));
        if hit.iter().sum::<usize>() == 0 {
            problems.push(format!("no {} has met a schedule; raise --seconds or --schedules", kind.as_str()));
        }
    }
    let checked = checker::check_store(&*nodes.store, nodes.config.num_flow_partitions).await;
    problems.extend(checked.violations.iter().map(ToString::to_string));
    line(&format!("  the latest run came {latest_ms} ms after its time; problems: {}", problems.len()));
    crate::rig::verdict(&problems)
}

/// Names each time without a run, and each run that is early or has no time of its own.
fn compare(mut planned: BTreeMap<Key, TimestampMs>, created: Vec<(Key, TimestampMs)>) -> Vec<String> {
    let mut problems = Vec::new();
    for (key, at) in created {
        match planned.remove(&key) {
            None => problems.push(format!("{key:?} has a run too many")),
            Some(time) if at < time => problems.push(format!("{key:?} ran {} ms early", time.since(at))),
            Some(_) => {}
        }
    }
    problems.extend(planned.keys().map(|key| format!("{key:?} has no run")));
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_a_second_and_an_early_run_are_problems() {
        let run = |at| (Key::default(), TimestampMs(at));
        let problems = |created: &[i64]| compare([run(5)].into(), created.iter().copied().map(run).collect()).len();
        assert_eq!([problems(&[5]), problems(&[]), problems(&[5, 6]), problems(&[4])], [0, 1, 1, 1]);
    }
}
