//! Resends the submissions of an embedded client whose response was lost between two nodes.
//!
//! In a cluster, a node forwards a submission to the owner of its partition. If the response is lost, the submission
//! may or may not be stored. Resending it under the same id is safe for as long as retention keeps that first copy,
//! because the engine then reports a duplicate. The caller never sees the generated id of a failed submission, so only
//! the client can do this.

use super::draft::Draft;
use super::overload::ClockTimer;
use leasehold_actors::EngineHandle;
use leasehold_contract::retry::Backoff;
use leasehold_contract::{CreateExecution, CreateOutcome, EngineError, EngineResult, GetRetention, Keep, Retention};
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use std::time::Duration;

/// Long enough for another node to take over from a crashed one.
const RESEND_MAX: Duration = Duration::from_secs(30);

/// The time for which retention must keep the first copy. It is twice [`RESEND_MAX`], because the last resend may
/// itself take that long.
const KEEP_MIN_MS: u64 = 2 * RESEND_MAX.as_secs() * 1000;

/// Returns false if a late second copy could overtake or replace a later submission of its key.
pub(super) fn can_resend(draft: &Draft) -> bool {
    !draft.has_id() && draft.keys.mode.is_none() && draft.destination().is_none()
}

/// Returns true if the submission's own retention keeps its first copy until the last resend.
fn is_kept(create: &CreateExecution, now: TimestampMs) -> bool {
    create
        .preview(now)
        .is_ok_and(|first| Keep { max_age_ms: first.own_retention_ms(), max_count: None }.lasts(KEEP_MIN_MS))
}

/// Resends each submission whose result is `outcome_unknown`, and replaces that result once a resend succeeds.
///
/// The error of a resend says nothing about the first try, so it replaces nothing. The boolean in `creates` is true if
/// the id was generated for the first try. `can_resend` has the result of [`can_resend`] for each submission.
pub(super) async fn resolve(
    engine: &EngineHandle,
    creates: &[(CreateExecution, bool)],
    can_resend: &[bool],
    results: &mut [EngineResult<CreateOutcome>],
) {
    // A response can be lost only between the nodes of a cluster.
    if results.iter().any(is_unknown) && engine.cluster_report().is_some() {
        tokio::select! {
            biased;
            () = engine.ended() => {}
            () = engine.env().clock.sleep(RESEND_MAX) => {}
            () = Box::pin(resend(engine, creates, can_resend, results)) => {}
        }
    }
}

fn is_unknown(result: &EngineResult<CreateOutcome>) -> bool {
    result.as_ref().is_err_and(|error| matches!(error.root(), EngineError::OutcomeUnknown { .. }))
}

/// Resends the submissions whose outcome is unknown. It gives up if retention could have removed a first copy, because
/// a resend would then run the task twice.
async fn resend(
    engine: &EngineHandle,
    creates: &[(CreateExecution, bool)],
    can_resend: &[bool],
    results: &mut [EngineResult<CreateOutcome>],
) {
    let now = engine.env().clock.now();
    let mut backoff = Backoff::new(RESEND_MAX);
    loop {
        let is_due = |at: &usize| can_resend[*at] && is_unknown(&results[*at]) && is_kept(&creates[*at].0, now);
        let unknown: Vec<_> = (0..results.len()).filter(is_due).collect();
        if unknown.is_empty() || !backoff.wait(&ClockTimer(&*engine.env().clock), None).await {
            return;
        }

        match engine.get_retention(GetRetention::default()).await {
            Ok(rules) if rules.covers_resends(KEEP_MIN_MS) => {}
            Ok(_) => return,
            Err(error) => {
                tracing::debug!(%error, "reading the retention rules for a resend failed");
                continue;
            }
        }

        // The ids are no longer new, so the engine must look them up.
        let batch = unknown.iter().map(|at| (creates[*at].0.clone(), false)).collect();
        let replies = engine.create_new_executions(batch).await.unwrap_or_else(|error| vec![Err(error); unknown.len()]);
        for (at, reply) in unknown.into_iter().zip(replies) {
            match reply {
                Ok(outcome) => results[at] = Ok(original_outcome(&creates[at].0, outcome)),
                Err(error) => tracing::debug!(%error, "resending a submission failed"),
            }
        }
    }
}

/// Returns the outcome to report for a resend. A duplicate with the generated id was created by the first try, so to
/// the caller it is new.
fn original_outcome(create: &CreateExecution, outcome: CreateOutcome) -> CreateOutcome {
    match outcome {
        CreateOutcome::Duplicate { execution_id } if execution_id == create.execution_id => {
            let public_state = if create.delay_until.is_some() { PublicState::Delayed } else { PublicState::Waiting };
            CreateOutcome::Created { execution_id, public_state }
        }
        other => other,
    }
}
