//! `admit`: turns an inbox entry into an execution. Applications insert these entries in their own database
//! transactions.
//!
//! This is a deferred `create_execution`. The same commit deletes the entry, even if the create is refused. A refused
//! create is stored as a failed execution with the same id and payload, because the application already has that id.
//! Every refusal also produces an event, and a finding that reports the lost work to operators.
//!
//! A draining or disabled lane still accepts the entry, because the application's transaction has committed.
//!
//! An entry whose idempotency key belongs to another kind of task is stored on hold. Only a person can tell whether it
//! is different work, or the same work under a new name.

use super::create_execution::Writer;
use crate::command::lost_work::losses;
use crate::command::{CreateExecution, CreateOutcome, ExecutionRule, HoldExecution, mailbox, text};
use crate::decision::{Context, Rejection};
use crate::error::{ConflictKind, EngineError};
use crate::event::Fact;
use crate::ids::ExecutionId;
use crate::inbox;
use crate::mailbox::digest;
use crate::record::RecordKey;
use crate::tags::validate_tags;
use crate::view::View;
use std::collections::BTreeMap;

/// The category of an execution whose create was refused.
const CREATE_REFUSED: &str = "create_refused";

/// Arguments of `admit`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Admit {
    /// The entry's number in the inbox table.
    number: i64,
    execution_id: ExecutionId,
    /// The decoded create, or the error from decoding it.
    create: Result<CreateExecution, EngineError>,
}

/// Outcome of `admit`. The entry is deleted from the inbox in both cases.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum AdmitOutcome {
    /// The entry became an execution, or one with its idempotency key or id already exists.
    Admitted(CreateOutcome),
    /// It cannot run as it was written.
    Refused {
        /// The error that the create got.
        error: EngineError,
    },
}

impl Admit {
    /// Decodes an inbox entry. A decoding error is kept in the command, so that the entry is still deleted.
    pub fn new(number: i64, execution_id: ExecutionId, create: &[u8]) -> Self {
        let create = inbox::decode(create).and_then(|create| {
            if create.execution_id == execution_id {
                return Ok(create);
            }
            Err(EngineError::corruption("inbox", "execution_id", &format!("it is about {}", create.execution_id)))
        });
        Self { number, execution_id, create }
    }

    /// The entry's number.
    pub const fn number(&self) -> i64 {
        self.number
    }

    /// Returns the entry's create command, or the error from reading it.
    pub const fn create(&self) -> Result<&CreateExecution, &EngineError> {
        self.create.as_ref()
    }
}

impl ExecutionRule for Admit {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn further_keys(&self) -> Vec<RecordKey> {
        self.create.as_ref().map_or_default(ExecutionRule::further_keys)
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<AdmitOutcome, Rejection> {
        let created = match &self.create {
            Ok(create) => create_or_hold(view, context, create).map_err(|rejection| rejection.error),
            Err(error) => Err(error.clone()),
        };

        let outcome = match created {
            Ok(outcome) => AdmitOutcome::Admitted(outcome),
            Err(error) => {
                // Discard whatever the refused create has staged.
                view.take_back();
                let create = self.create.as_ref().ok();
                // If even the failed execution cannot be stored, only the event and the finding remain.
                if create.is_some_and(|create| store_failed(view, context, create, &error).is_err()) {
                    view.take_back();
                }

                let names = create.map(|create| (&create.namespace, &*create.execution_kind));
                losses::note_create(view, self.execution_id, names, &error, context.now)?;
                let fact = Fact::CreateRefused { code: error.code().to_owned(), message: error.to_string() };
                view.emit(self.execution_id, context.now, fact);
                AdmitOutcome::Refused { error }
            }
        };

        view.leave_inbox(self.number);
        Ok(outcome)
    }
}

/// Creates the execution of an entry, and holds it if its idempotency key belongs to another kind of task.
fn create_or_hold(
    view: &mut View<'_>,
    context: &Context,
    create: &CreateExecution,
) -> Result<CreateOutcome, Rejection> {
    // Any outcome but a conflict over the key is final. `first` describes the execution that has the key.
    let first = match create.create(view, context, Writer::Committed) {
        Err(Rejection { error: EngineError::Conflict { kind: ConflictKind::IdempotencyConflict(first) }, .. }) => first,
        outcome => return outcome,
    };
    view.take_back();

    // Create it under a new key, derived from its kind and its old key. Repeats of this entry get the same new key, so
    // they are still duplicates of each other.
    let parts = [&*create.execution_kind, create.idempotency_key.as_deref().unwrap_or_default()];
    let idempotency_key = Some(format!("conflict:{}", digest(&parts.map(str::as_bytes))).into());
    let outcome = CreateExecution { idempotency_key, ..create.clone() }.create(view, context, Writer::Committed)?;
    if let CreateOutcome::Created { execution_id, .. } = outcome {
        let reason = format!(
            "idempotency_conflict: its idempotency key belongs to {}, which is another kind of task; \
             release this execution to run it, or cancel it",
            first.execution_id.plain()
        );
        HoldExecution { execution_id, reason: Some(reason) }.decide(view, context)?;
    }
    Ok(outcome)
}

/// Stores a refused create as a failed execution, without the parts that may have been the cause.
fn store_failed(
    view: &mut View<'_>,
    context: &Context,
    refused: &CreateExecution,
    error: &EngineError,
) -> Result<(), Rejection> {
    let has_kind = text::name("execution_kind", &refused.execution_kind).is_ok();
    let sanitized = CreateExecution {
        execution_kind: if has_kind { refused.execution_kind.clone() } else { CREATE_REFUSED.into() },
        payload_encoding: refused.payload_encoding.clone().filter(|label| text::label("encoding", label).is_ok()),
        creator_identity: text::fitted(&refused.creator_identity, text::KIND_BYTES_MAX).into(),
        idempotency_key: None,
        tags: if validate_tags(&refused.tags).is_ok() { refused.tags.clone() } else { BTreeMap::new() },
        policy_json: None,
        delay_until: None,
        execution_deadline_at: None,
        ..refused.clone()
    };

    if let CreateOutcome::Created { execution_id, .. } = sanitized.create(view, context, Writer::Committed)? {
        let reason = format!("its create was refused, and a replay would run it without its options: {error}");
        mailbox::fail_unrun(view, context, execution_id, CREATE_REFUSED, reason)?;
    }
    Ok(())
}
