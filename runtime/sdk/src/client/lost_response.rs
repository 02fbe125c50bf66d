//! Resends the submissions of an embedded client whose response was lost between two nodes.
//!
//! The caller never sees the generated id of a failed submission, so only the client can resend it safely.

use super::draft::Draft;
use super::overload::ClockTimer;
use leasehold_actors::EngineHandle;
use leasehold_contract::retry::Backoff;
use leasehold_contract::{CreateExecution, CreateOutcome, EngineError, EngineResult, GetRetention, Retention};
use leasehold_core::state::PublicState;
use std::time::Duration;

/// Long enough for another node to take over from a crashed one.
const RESEND_MAX: Duration = Duration::from_secs(30);

/// Returns true if a late second copy of the submission changes nothing.
///
/// A copy could overtake or replace a later submission of its key, or arrive after retention has removed the first.
pub(super) fn can_resend(draft: &Draft) -> bool {
    let has_raw_retention =
        draft.args.policy_json.as_ref().is_some_and(|json| String::from_utf8_lossy(json).contains("\"retention_ms\""));
    let is_kept = covers_resends(draft.retention_ms) && !has_raw_retention;
    is_kept && !draft.has_id() && draft.keys.mode.is_none() && draft.destination().is_none()
}

fn covers_resends(retention_ms: Option<u64>) -> bool {
    retention_ms.is_none_or(|ms| Duration::from_millis(ms) > 2 * RESEND_MAX)
}

/// Returns true if no retention rule can remove a first copy before its resend. A limit by count can do so at once.
async fn rules_cover_resends(engine: &EngineHandle) -> EngineResult<bool> {
    let settings = engine.get_retention(GetRetention::default()).await?;
    let lanes = settings.lanes.iter().map(|lane| (lane.max_count, lane.max_age_ms));
    let mut rules = lanes.chain([(settings.executions.max_count, settings.executions.max_age_ms)]);
    Ok(rules.all(|(max_count, max_age_ms)| max_count.is_none() && covers_resends(max_age_ms)))
}

/// Replaces each `outcome_unknown` in `results` once a resend succeeds. Other errors say nothing about the first try.
pub(super) async fn resolve(
    engine: &EngineHandle,
    creates: &[(CreateExecution, bool)],
    results: &mut [EngineResult<CreateOutcome>],
) {
    if results.iter().any(is_unknown) && engine.cluster_report().is_some() {
        tokio::select! {
            biased;
            () = engine.ended() => {}
            () = engine.env().clock.sleep(RESEND_MAX) => {}
            () = Box::pin(resend(engine, creates, results)) => {}
        }
    }
}

fn is_unknown(result: &EngineResult<CreateOutcome>) -> bool {
    result.as_ref().is_err_and(|error| matches!(error.root(), EngineError::OutcomeUnknown { .. }))
}

async fn resend(
    engine: &EngineHandle,
    creates: &[(CreateExecution, bool)],
    results: &mut [EngineResult<CreateOutcome>],
) {
    let mut backoff = Backoff::new(RESEND_MAX);
    loop {
        let unknown: Vec<_> = (0..results.len()).filter(|at| is_unknown(&results[*at])).collect();
        if unknown.is_empty() || !backoff.wait(&ClockTimer(&*engine.env().clock), None).await {
            return;
        }

        match rules_cover_resends(engine).await {
            Ok(true) => {}
            Ok(false) => return,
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

/// An execution with the generated id comes from the first try, so to the caller it is not a duplicate.
fn original_outcome(create: &CreateExecution, outcome: CreateOutcome) -> CreateOutcome {
    match outcome {
        CreateOutcome::Duplicate { execution_id } if execution_id == create.execution_id => {
            let public_state = if create.delay_until.is_some() { PublicState::Delayed } else { PublicState::Waiting };
            CreateOutcome::Created { execution_id, public_state }
        }
        other => other,
    }
}
