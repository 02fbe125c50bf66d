//! Schedules whose times are accounted for: one runs each time, one drops times, and one is edited and paused.

use super::ledger::Ledger;
use super::{CALM, Call, call};
use crate::sim::world::World;
use leasehold_actors::EngineHandle;
use leasehold_contract::{
    CatchUp, Controls, GetSchedule, Overlap, PauseSchedule, PutSchedule, ResumeSchedule, SCHEDULE_NAME_TAG,
    SCHEDULE_TIME_TAG, ScheduleState, ScheduledExecution,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_sdk::{Data, HandlerError, TaskInfo, WorkerBuilder};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const NAMES: [&str; 3] = ["all", "some", "edited"];

/// The time between two times of a schedule.
const PERIOD_MS: u64 = 2000;

/// The times of each schedule. They pass while the faults last.
const TIMES: u64 = 8;

/// The executions that ran, by schedule and nominal time.
pub type Seen = BTreeMap<String, BTreeMap<String, BTreeSet<ExecutionId>>>;

/// Adds the handler.
pub fn handle(worker: WorkerBuilder) -> WorkerBuilder {
    worker.on("tick", async |Data(ledger): Data<Arc<Ledger>>, task: TaskInfo| {
        let [name, time] = [SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG].map(|tag| task.tags[tag].clone());
        ledger.seen().schedules.entry(name).or_default().entry(time).or_default().insert(task.claimed.execution_id);
        ledger.work(2 * PERIOD_MS).await;
        Ok::<_, HandlerError>(())
    })
}

/// Stores the schedules, and returns their first time.
pub async fn prepare(engine: &EngineHandle) -> TimestampMs {
    let now = engine.router().partition_time().0;
    let first = TimestampMs(now - now % PERIOD_MS as i64).plus(2 * PERIOD_MS);
    for name in NAMES {
        engine.put_schedule(definition(name, first, name == "some")).await.expect(CALM);
    }
    first
}

/// Returns a schedule. Its times are the same as a cron text and as an interval.
fn definition(name: &str, first: TimestampMs, as_cron: bool) -> PutSchedule {
    let mut schedule = PutSchedule::new(name);
    (schedule.cron, schedule.every_ms) = (as_cron.then(|| "*/2 * * * * *".to_owned()), (!as_cron).then_some(PERIOD_MS));
    (schedule.overlap, schedule.catch_up) = match name {
        "all" => (Overlap::Allow, CatchUp::All),
        "edited" => (Overlap::Queue, CatchUp::All),
        _ => (Overlap::Skip, CatchUp::Latest),
    };
    schedule.starts_at = Some(Rfc3339(first));
    schedule.ends_at = Some(Rfc3339(first.plus((TIMES - 1) * PERIOD_MS)));
    schedule.execution = Some(ScheduledExecution::new("tick"));
    schedule
}

/// Returns the calls of one who edits, pauses and resumes a schedule while its times pass.
pub fn calls(ledger: &Arc<Ledger>, first: TimestampMs) -> Vec<Call> {
    let change = |number: u64| {
        let ledger = ledger.clone();
        call(move |engine| {
            let ledger = ledger.clone();
            async move {
                ledger.work(2 * PERIOD_MS).await;
                let answer = match number % 3 {
                    0 => engine.put_schedule(definition("edited", first, number == 0)).await,
                    1 => engine.pause_schedule(PauseSchedule::new("edited")).await,
                    _ => engine.resume_schedule(ResumeSchedule::new("edited")).await,
                };
                answer.map(drop)
            }
        })
    };
    (0..6).map(change).collect()
}

/// Judges the schedules at rest.
pub async fn judge(world: &mut World, ledger: &Ledger, first: TimestampMs) {
    let times: BTreeSet<_> = (0..TIMES).map(|number| Rfc3339(first.plus(number * PERIOD_MS)).to_string()).collect();
    for name in NAMES {
        let engine = world.engine().expect(CALM);
        let answer = world.answer(async move { engine.get_schedule(GetSchedule::new(name)).await }).await;
        let shown = answer.expect(CALM).schedule.expect("the schedule is stored");
        let (counts, runs) = (shown.counts, ledger.seen().schedules.get(name).cloned().unwrap_or_default());
        let is_right = shown.state == ScheduleState::Ended
            && counts.started + counts.skipped + counts.missed == TIMES
            && (name != "all" || counts.started == TIMES)
            && (name != "edited" || counts.missed == 0)
            && counts.started == runs.len() as u64
            && runs.iter().all(|(time, executions)| times.contains(time) && executions.len() == 1);
        if !is_right {
            let found = format!("{name} is {:?} with {counts:?}, and ran {runs:?}", shown.state);
            ledger.violate("Each time has one run, or is counted as dropped", &found);
        }
        if name == "some" && counts.skipped > 0 {
            ledger.meet("time_skipped");
        }
    }
}
