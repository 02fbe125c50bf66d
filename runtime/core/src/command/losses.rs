//! Tells the system partition of accepted work that did not run, and forgets that a day after the last such loss.

use super::flow::{FlowView, Halt, On};
use super::text::KIND_BYTES_MAX;
use super::{CreateExecution, Step, Subject, fitted};
use crate::envelope::readable;
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::ExecutionId;
use crate::partition::Partition;
use crate::record::{Execution, Extensions, Loss, LossCause, Lost, RecordKey, StoredCommand, Timer};
use crate::time::TimestampMs;
use crate::view::View;

const KEPT_MS: u64 = 86_400_000;

const REASON_BYTES: usize = 512;

/// Stages the note of a loss that an execution shows.
pub(super) fn note(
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

/// Stages the note of a committed create that was refused. `create` is `None` if it is unreadable.
pub(super) fn note_create(
    view: &mut View<'_>,
    execution_id: ExecutionId,
    create: Option<&CreateExecution>,
    error: &EngineError,
    at: TimestampMs,
) -> Result<(), EngineError> {
    let namespace = create.map(|create| create.namespace.clone());
    let kind = create.map(|create| fitted(&create.execution_kind, KIND_BYTES_MAX)).unwrap_or_default();
    send(view, Lost { cause: LossCause::Create, namespace, kind, execution_id, reason: error.to_string(), at })
}

/// An older format has no place for the note.
fn send(view: &mut View<'_>, lost: Lost) -> Result<(), EngineError> {
    if view.format() >= Format::SIX {
        let reason = fitted(readable(&lost.reason), REASON_BYTES);
        view.send(StoredCommand::of(&NoteLoss { lost: Lost { reason, ..lost } })?);
    }
    Ok(())
}

/// Counts a loss.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct NoteLoss {
    /// The loss.
    pub lost: Lost,
}

impl Step for NoteLoss {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let key = self.lost.key();
        let timer_name = key.kept().map(|(_, name)| name).unwrap_or_default();
        let mut loss = Loss { last: self.lost.clone(), count: 1, extensions: Extensions::default() };
        let old = view.named::<Loss>(&key);
        if let Some(old) = &old {
            if old.last == self.lost {
                return Ok(());
            }
            loss.count += old.count;
            loss.last.at = loss.last.at.max(old.last.at);
        }
        if old.as_ref().is_none_or(|old| old.last.at < loss.last.at) {
            if let Some(old) = old {
                view.cancel_timer(old.last.at.plus(KEPT_MS), &timer_name);
            }
            let forget = StoredCommand::of(&ForgetLoss { key })?;
            view.set_timer(Timer::new(loss.last.at.plus(KEPT_MS), &timer_name, forget));
        }
        view.put_named(loss);
        Ok(())
    }
}

/// Removes the record of some losses. Its timer holds this command, and each later loss replaces that timer.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ForgetLoss {
    /// The key of the record.
    pub key: RecordKey,
}

impl Step for ForgetLoss {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        if view.view.named::<Loss>(&self.key).is_some() {
            view.view.set(self.key.clone(), None);
        }
        Ok(())
    }
}
