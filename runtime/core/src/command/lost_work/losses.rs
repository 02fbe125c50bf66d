//! Reports accepted work that did not run to the system partition. `keep_losses.rs` counts it there.
//!
//! Such work has no caller left to receive an error, as with an inbox entry whose create is refused. Operators see
//! these losses instead.

use crate::envelope::readable;
use crate::error::EngineError;
use crate::ids::{ExecutionId, Namespace};
use crate::record::{Execution, LossCause, Lost, StoredCommand};
use crate::text::{KIND_BYTES_MAX, fitted};
use crate::time::TimestampMs;
use crate::view::View;

/// The length to which a loss's reason is shortened.
const REASON_BYTES: usize = 512;

/// Reports the loss of a stored execution.
pub(crate) fn note(
    view: &mut View<'_>,
    cause: LossCause,
    execution: &Execution,
    reason: &str,
    at: TimestampMs,
) -> Result<(), EngineError> {
    let namespace = Some(execution.spec.namespace.clone());
    let kind = execution.spec.kind.to_string();
    send(view, Lost { cause, namespace, kind, execution_id: execution.id, reason: reason.to_owned(), at })
}

/// Reports a create that was refused after its sender had committed. `names` has its namespace and kind, unless the
/// create could not be decoded.
pub(crate) fn note_create(
    view: &mut View<'_>,
    execution_id: ExecutionId,
    names: Option<(&Namespace, &str)>,
    error: &EngineError,
    at: TimestampMs,
) -> Result<(), EngineError> {
    let namespace = names.map(|(namespace, _)| namespace.clone());
    let kind = names.map_or_default(|(_, kind)| fitted(kind, KIND_BYTES_MAX));
    send(view, Lost { cause: LossCause::Create, namespace, kind, execution_id, reason: error.to_string(), at })
}

/// Sends the report as an intent.
fn send(view: &mut View<'_>, lost: Lost) -> Result<(), EngineError> {
    let reason = fitted(readable(&lost.reason), REASON_BYTES);
    view.send(StoredCommand::of(&NoteLoss { lost: Lost { reason, ..lost } })?);
    Ok(())
}

/// Counts a loss.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct NoteLoss {
    /// The loss.
    pub lost: Lost,
}
