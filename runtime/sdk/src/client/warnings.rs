//! Logs what an accepted call may have got wrong, such as a duplicate whose payload differs.
//!
//! The server also answers some mistakes with a warning instead of an error: an existing quota or budget that is
//! created again with different values, and an unknown dimension. The clients log these. The methods of
//! `client.engine()` return them.

use super::codec::recheck_payload;
use super::draft::Draft;
use super::outcome::{Created, Submitted};
use super::target::Target;
use leasehold_contract::{DIFFERS_UNKNOWN, EngineError, EngineResult, ReplayAnswer, Replayed};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;

pub(crate) fn log_warnings<'a>(warnings: impl IntoIterator<Item = &'a String>) {
    for warning in warnings {
        tracing::warn!(warning, "the engine returned a warning");
    }
}

/// Logs the warnings of a replay, and returns the rest of its response.
pub(super) fn replayed(answer: ReplayAnswer) -> Replayed {
    for warning in &answer.warnings {
        tracing::warn!(execution = %answer.execution_id, warning, "a replay returned a warning");
    }
    Replayed { execution_id: answer.execution_id, public_state: answer.public_state }
}

/// The parts of a submission that are kept while it is sent, to check the response for mistakes.
pub(super) struct Review {
    /// A copy of the submission, to compare with a duplicate. It is absent if a duplicate is impossible, or is expected
    /// to differ.
    compared: Option<Box<Draft>>,
}

impl Review {
    pub fn of(draft: &Draft) -> Self {
        warn_of_own_group(draft);
        let compares = draft.args.idempotency_key.is_some() || draft.refuses_different;
        Self { compared: compares.then(|| Box::new(draft.clone())) }
    }

    /// Warns of a duplicate with other content. With `refuse_different`, that duplicate is an error.
    pub async fn judge(self, target: &dyn Target, created: EngineResult<Created>) -> EngineResult<Submitted> {
        let Created { submitted, differs } = created?;
        let execution = submitted.execution_id;
        let Some(draft) = self.compared.filter(|_| submitted.duplicate) else { return Ok(submitted) };
        let refuses = draft.refuses_different;
        // A server's response lists the differing parts. Otherwise the engine must be asked for them.
        let differs = match differs {
            Some(differs) => {
                Ok(recheck_payload(target, execution, &draft.args.input_payload, differs).await.join(", "))
            }
            None => compare(target, execution, *draft).await.map(|differs| differs.join(", ")),
        };
        match differs {
            Ok(differs) => judge_duplicate(execution, &differs, refuses)?,
            Err(error) if refuses => return Err(error),
            Err(error) => {
                tracing::warn!(
                    %execution,
                    %error,
                    "could not compare a duplicate submission with the original; the duplicate was ignored, although \
                     its payload or options may differ"
                );
            }
        }
        Ok(submitted)
    }
}

/// Warns if a handler submits to its own group. That work is not its child, so a running `cancel_all` may miss it.
fn warn_of_own_group(draft: &Draft) {
    let named = draft.keys.queueing.as_ref().and_then(|queueing| queueing.group.as_deref());
    if let Some(group) = named.filter(|name| crate::steps::Steps::runs_in_group(name)) {
        let remedy = "spawn a detached child instead";
        tracing::warn!(group, remedy, "a handler submitted work to its own group, so cancel_all may miss that work");
    }
}

/// Logs a duplicate that differs from the existing execution, or returns an error if `refuses` is true. `differs` lists
/// the differing parts, such as `payload, lane`, and is empty if there are none.
pub(super) fn judge_duplicate(execution: ExecutionId, differs: &str, refuses: bool) -> EngineResult<()> {
    if refuses && !differs.is_empty() {
        return Err(EngineError::idempotency_conflict(execution, differs.split(", ").map(str::to_owned).collect()));
    }
    if !differs.is_empty() && differs != DIFFERS_UNKNOWN {
        let remedy = "give each task its own idempotency key, and call refuse_different to make this an error";
        tracing::warn!(
            %execution,
            differs,
            remedy,
            "a submission was dropped as a duplicate, although it differs from the original"
        );
    }
    Ok(())
}

/// Returns the parts in which a submission differs from an execution.
pub(super) async fn compare(target: &dyn Target, id: ExecutionId, mut draft: Draft) -> EngineResult<Vec<&'static str>> {
    let payload = draft.args.input_payload.clone();
    draft.encode(target, None).await?;
    // Times are not compared.
    match target.engine().compare_execution(id, &draft.finish(TimestampMs(0))?).await {
        // A key may outlive its execution.
        Err(EngineError::NotFound { .. }) => Ok(vec![DIFFERS_UNKNOWN]),
        differs => Ok(recheck_payload(target, id, &payload, differs?).await),
    }
}
