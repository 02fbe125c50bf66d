//! Starts, shows and cancels bulk jobs, and runs the duty that carries them out.
//!
//! A job is a record in the system partition, whose owner advances it in *turns*. A turn changes the targets that the
//! job has stored, finds the next ones, and stores those together with the results. Targets are stored before they are
//! changed, because a changed execution may no longer match the filter. Each change records the job's id, so repeating
//! a turn after a crash changes nothing.

mod batch;
mod messages;

use crate::engine::EngineHandle;
use crate::services::executions::replays::check_target;
use crate::services::search::scan;
use batch::{Batch, TURN};
use futures::future::{BoxFuture, join_all};
use leasehold_contract::{
    BULK_WAIT_MS_MAX, BulkAction, BulkReport, BulkReports, BulkState, CancelBulk, DescribeBulk, EngineError,
    EngineResult, ListBulks, SEARCH_READ_MAX, StartBulk,
};
use leasehold_core::bulk::{self, BulkJob, BulkRoll, Order, Target};
use leasehold_core::command::{ActInBulk, BulkTurn, KeepBulk};
use leasehold_core::ids::BulkId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Named, Record};
use leasehold_core::search::Filter;
use messages::Messages;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The pause after a failed turn, and between reads of a job that another node may run.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn start_bulk(engine: &EngineHandle, args: StartBulk) -> EngineResult<BulkReport> {
    let StartBulk { action, filter, priority, reason, dry_run, bulk_id } = args;
    let order = Order { action, filter: filter.filter()?, limit: filter.limit, priority, reason }.checked()?;
    let cursor = filter.cursor.as_deref().map(str::parse).transpose()?;
    let bulk_id = bulk_id.unwrap_or_else(|| engine.env.entropy.uuid().into());
    let mut job = BulkJob::new(bulk_id, order, cursor, engine.env.time.now());
    if !dry_run {
        return update_job(engine, bulk_id, KeepBulk::Start(Arc::new(job))).await;
    }

    // A dry run counts one page of matches, and stores nothing.
    let limit = job.room().min(SEARCH_READ_MAX as u64) as usize;
    let refusal = |execution: &Execution| execution.check_replay().err().filter(|_| action == BulkAction::Replay);
    let convert = |execution: &Execution| job.target(execution).map(|_| refusal(execution));
    let found = scan(engine, &job.order.filter, Filter::matches, job.next, limit, convert).await?;
    for error in found.items.iter().flatten() {
        *job.refusals.entry(error.code().to_owned()).or_default() += 1;
    }
    job.state = BulkState::Preview;
    job.matched = found.items.len() as u64;
    job.next = found.next.filter(|_| job.room() > 0);
    Ok(BulkReport::from(&job))
}

pub(crate) async fn cancel_bulk(engine: &EngineHandle, args: CancelBulk) -> EngineResult<BulkReport> {
    update_job(engine, args.bulk_id, KeepBulk::Cancel(args.bulk_id)).await
}

pub(crate) async fn describe_bulk(engine: &EngineHandle, args: DescribeBulk) -> EngineResult<BulkReport> {
    let clock = &engine.env.clock;
    let wait_ms = args.wait_ms.unwrap_or(0);
    if wait_ms > BULK_WAIT_MS_MAX {
        return Err(EngineError::invalid_input(format!(
            "wait_ms: must be at most {BULK_WAIT_MS_MAX}, but is {wait_ms}"
        )));
    }

    let deadline = clock.monotonic() + Duration::from_millis(wait_ms);
    loop {
        // Subscribe before the read, so that an end in between is not missed.
        let ended = engine.env.bulk_jobs.ended.notified();
        let job =
            engine.load_named::<BulkJob>("describe_bulk", Partition::SYSTEM, BulkJob::key_of(args.bulk_id)).await?;
        let report = BulkReport::from(&*job.ok_or_else(|| bulk::unknown(args.bulk_id))?);
        if !report.state.is_open() || clock.monotonic() >= deadline {
            return Ok(report);
        }
        tokio::select! {
            biased;
            () = engine.node.stopped.cancelled() => {
                return Err(EngineError::PartitionUnavailable { partition: 0, retry_after_ms: 1000 });
            }
            () = ended => {}
            () = clock.sleep_until(deadline.min(clock.monotonic() + PAUSE)) => {}
        }
    }
}

pub(crate) async fn list_bulks(engine: &EngineHandle, args: ListBulks) -> EngineResult<BulkReports> {
    const OP: &str = "list_bulks";
    let roll =
        engine.load_named::<BulkRoll>(OP, Partition::SYSTEM, BulkRoll::default().key()).await?.unwrap_or_default();
    let ids = if args.open { &roll.open } else { &roll.kept };
    let keys: Vec<_> = ids.iter().rev().copied().map(BulkJob::key_of).collect();
    let records = engine.read(OP, Partition::SYSTEM, &keys).await?;
    let mut reports = BulkReports::default();
    reports
        .items
        .extend(records.iter().flatten().filter_map(Record::named::<BulkJob>).map(|job| BulkReport::from(&*job)));
    Ok(reports)
}

/// Sends a command about a job, and wakes `describe_bulk` callers if the job has ended.
async fn update_job(engine: &EngineHandle, bulk_id: BulkId, step: KeepBulk) -> EngineResult<BulkReport> {
    let job = engine.router.submit(step).await?.pop().ok_or_else(|| bulk::unknown(bulk_id))?;
    if !job.state.is_open() {
        engine.env.bulk_jobs.ended.notify_waiters();
    }
    Ok(BulkReport::from(&*job))
}

/// Gives each open job a turn, until none is left. Then sleeps without touching the store.
pub(crate) fn duty(engine: EngineHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut was_failing = false;
        let mut states = BTreeMap::new();
        loop {
            engine.env.bulk_jobs.opened.notified().await;
            let failure = round(&engine, &mut states).await.err();
            if let Some(error) = &failure {
                if !was_failing {
                    tracing::warn!(%error, "a bulk job cannot continue; retrying");
                }
                engine.env.bulk_jobs.opened.notify_one();
                engine.env.clock.sleep(PAUSE).await;
            }
            was_failing = failure.is_some();
        }
    })
}

/// The state that this node keeps for a job between its turns.
#[derive(Default)]
struct JobState {
    /// The number of the last turn that this node started.
    turn: u64,
    /// The stored targets, grouped into the *waves* in which they must be changed (`batch.rs`).
    batch: Option<Batch>,
    messages: Messages,
}

/// Gives each open job one turn. A job that fails does not keep the others from theirs.
async fn round(engine: &EngineHandle, states: &mut BTreeMap<BulkId, JobState>) -> EngineResult<()> {
    if engine.env.cluster.is_some() && !engine.owns_system_partition() {
        // The next owner of the system partition continues the jobs.
        states.clear();
        return Ok(());
    }

    let jobs = engine.router.submit(KeepBulk::ReadOpen).await?;
    states.retain(|id, _| jobs.iter().any(|job| job.bulk_id == *id));

    let mut result = Ok(());
    for job in jobs {
        // Request the next round first, so that it comes even if this turn panics.
        engine.env.bulk_jobs.opened.notify_one();
        result = turn(engine, &job, states.entry(job.bulk_id).or_default()).await.and(result);
    }
    result
}

/// Changes the stored targets, and stores the next ones.
async fn turn(engine: &EngineHandle, job: &BulkJob, state: &mut JobState) -> EngineResult<()> {
    // If the store has lost commits, this node remembers progress that has not happened.
    if job.turn < state.turn {
        *state = JobState::default();
    }
    state.turn = job.turn;

    let last = match state.batch.take().filter(|last| last.targets == job.targets) {
        Some(last) => last,
        None => Batch::recover(engine, job).await?,
    };

    // Change the stored targets, one wave after another. Each command carries a copy of the job, so leave out the long
    // list of targets.
    let bare = Arc::new(BulkJob { targets: Vec::new(), ..job.clone() });
    let mut acted = vec![Ok(false); job.targets.len()];
    for wave in last.waves() {
        for places in wave.chunks(TURN) {
            let act = |place: &usize| act(engine, &bare, job.targets[*place]);
            for (place, outcome) in places.iter().zip(join_all(places.iter().map(act)).await) {
                acted[*place] = unless_transient(outcome)?;
            }
        }
    }

    // Find the next targets, and store them with this turn's results. A permanent error of the search is stored too, in
    // `found`.
    let next = unless_transient(last.next_batch(engine, job, &mut state.messages).await)?;
    let found = next.as_ref().map(|next| (next.targets.clone(), next.next)).map_err(Clone::clone);
    let next = next.unwrap_or_default();
    let incomplete = (!next.incomplete.is_empty()).then(|| next.incomplete.clone());
    let turn = BulkTurn { number: job.turn, acted, found, incomplete, last_message: next.last_message };
    update_job(engine, job.bulk_id, KeepBulk::Advance(job.bulk_id, turn)).await?;
    state.batch = Some(next);
    Ok(())
}

/// Changes one target. A job cannot force a replay, because nobody has looked at the executions that a filter selects.
async fn act(engine: &EngineHandle, job: &Arc<BulkJob>, target: Target) -> EngineResult<bool> {
    if job.order.action == BulkAction::Replay {
        check_target(engine, target).await?;
    }
    engine.router.submit(ActInBulk { job: job.clone(), target }).await
}

/// Separates temporary errors of the store or the cluster from final results.
///
/// The outer error is temporary, and the caller should try again. The inner result is final, and may be a rejection.
pub(super) fn unless_transient<T>(result: EngineResult<T>) -> EngineResult<EngineResult<T>> {
    let is_transient = |error: &EngineError| match error.root() {
        EngineError::Transport { .. } => error.is_retryable(),
        EngineError::Timeout { .. }
        | EngineError::ResourceExhausted { .. }
        | EngineError::OutcomeUnknown { .. }
        | EngineError::PartitionUnavailable { .. } => true,
        // A rule's rejection may be marked as retryable too, but retrying it could keep the job open for ever.
        other => other.code() == "retry_exhausted",
    };
    match result {
        Err(error) if is_transient(&error) => Err(error),
        result => Ok(result),
    }
}
