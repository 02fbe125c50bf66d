//! Samples of the commands on schedules, and of their answers.

use super::sample::{enums, samples, structs};
use leasehold_core::command::schedules::{
    BackfillRuns, ChangeSchedule, DeclareSet, FireSchedule, RunsBackfilled, ScheduleChange, ScheduleFired,
    ScheduleKept, SetDeclared, StoreSchedule, TriggerRun,
};
use leasehold_core::schedule::{
    Address, CatchUp, Definition, Overlap, PastRun, RunCause, RunId, RunPolicy, Schedule, ScheduleCounts,
    ScheduleOutcome, ScheduledExecution, Target, Timing,
};

structs! {
    StoreSchedule { address definition salt set_number is_rollback if_version }
    ChangeSchedule { address change }
    FireSchedule { address }
    TriggerRun { address key minted_at trace }
    BackfillRuns { address from_at until_at again limit }
    DeclareSet { namespace owner members partitions salt }
    ScheduleKept { outcome schedule }
    ScheduleFired { counts lags_ms }
    RunsBackfilled { created existing next }
    SetDeclared { outcome changed retired wins_at }
    Address { partition partitions namespace name }
    Timing { cron time_zone every_ms starts_at ends_at }
    RunPolicy { overlap catch_up catch_up_window_ms jitter_ms }
    PastRun { id time created_at cause }
    Schedule {
        address salt timing conduct is_paused is_retired cursor timer_at queued_ms last_run runs counts refusal
        created_at updated_at extensions
    }
}

enums! {
    ScheduleChange { Pause, Resume, Delete, Retire { 0 }, Check { mend } }
    RunId { Execution { 0 }, Flow { 0 } }
}

samples! {
    draw;
    [u8; 16] => draw.any::<uuid::Uuid>().into_bytes();
    Overlap, CatchUp, RunCause, ScheduleOutcome => Self::ALL[usize::from(draw.any::<u8>()) % Self::ALL.len()];
    leasehold_core::trace::TraceContext => Self::new(&format!("00-{:032x}-{:016x}-01", 1, 2), Some("a=1")).unwrap();
    ScheduleCounts => {
        let mut counts = Self::default();
        (counts.started, counts.skipped) = draw.any();
        (counts.missed, counts.refused) = draw.any();
        counts
    };
    Definition => {
        let timing = Timing { every_ms: Some(1000), starts_at: draw.any(), ..Timing::default() };
        Self::new(&timing, RunPolicy::default(), &Target::Execution(ScheduledExecution::new("job"))).unwrap()
    };
}
