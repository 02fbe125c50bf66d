//! Defines the body of an error response, and converts it back into the engine's error for the Rust client.

use crate::base64::Base64;
use crate::values::Named;
use leasehold_contract::{EdgeSnapshot, EngineError};
use leasehold_core::error::{
    BackendErrorKind, BugKind, ConflictKind, ContentionKind, Entity, NotActive, RefusalCause, RefusedField, StateKind,
    ValidationKind,
};
use leasehold_core::record::flow::Edge;
use leasehold_core::wire::intern;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An error response. Check `code` in your program, and show `message` to people.
// `code` and `message` are optional here, because a proxy may answer without them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Envelope {
    /// The name of the error, sometimes with its detail. Several codes may share a name.
    pub error: String,
    /// The stable code of the error. Later versions may add codes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub code: Option<String>,
    /// The cause, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub message: Option<String>,
    /// The store's current trouble, such as a full disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The kind of trouble, on contention, 429 and 5xx.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// True if another try may succeed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retryable: Option<bool>,
    /// The advised pause before another try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The state that the call conflicts with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Details>,
    /// The limit that the body exceeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit_bytes: Option<usize>,
    /// The route whose limit the body exceeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route: Option<String>,
    /// The values that the message names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub facts: Option<Facts>,
    /// The refused field and the exact cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fault: Option<Fault>,
}

/// The exact cause of an `invalid_input` or `invalid_policy_json` error, also for one item of a bulk request. Match on
/// it instead of the message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Fault {
    /// A stable word, such as `unknown_field`. Later versions may add causes.
    pub cause: String,
    /// The name of the refused field.
    pub field: String,
}

impl From<&RefusedField> for Fault {
    fn from(refused: &RefusedField) -> Self {
        Self { cause: refused.cause.as_str().to_owned(), field: refused.field.clone() }
    }
}

/// Details that let a caller tell a retry of its own call from another caller's call.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Details {
    /// The state of an execution that is not active.
    NotActive(NotActive),
    /// The dependency that is there.
    Existing(Box<EdgeSnapshot>),
    /// The execution that already has this idempotency key.
    Different {
        /// The execution.
        #[serde(flatten)]
        execution: Named,
        /// The parts of the request that differ: `kind`, `payload`, `lane`, `policy`.
        differs: Vec<String>,
    },
}

/// The values in an error's message, as structured fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Facts {
    /// The operation, pool, store, key, flow, execution or time that the error names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The limit, elapsed milliseconds, partition or slot that the error names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The error message from the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported: Option<String>,
    /// The place at which a stream can be resumed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Base64>,
    /// The activities during which the error arose, innermost first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub contexts: Vec<String>,
}

impl Facts {
    /// Returns the facts of an error, if it has any.
    pub fn of(error: &EngineError) -> Option<Self> {
        let named = |subject: &str, number| Self { subject: Some(subject.to_owned()), number, ..Self::default() };
        let numbered = |number| Self { number: Some(number), ..Self::default() };

        Some(match error {
            EngineError::Conflict { kind: ConflictKind::RotationConflict(kid) } => named(kid, None),
            EngineError::Conflict { kind: ConflictKind::AlreadyMemberOfDifferentFlow(id) } => {
                named(&id.to_string(), None)
            }
            EngineError::Conflict { kind: ConflictKind::DependencyAlreadyExists(edge) } => numbered(edge.slot.into()),
            EngineError::Transport { backend, message, .. } => {
                Self { reported: Some(message.clone()), ..named(backend, None) }
            }
            EngineError::Unavailable { op } | EngineError::OutcomeUnknown { op } => named(op, None),
            EngineError::ResourceExhausted { pool, max, .. } => named(pool, Some(*max)),
            EngineError::Timeout { op, elapsed_ms } => named(op, Some(*elapsed_ms)),
            EngineError::StreamDisconnected { cursor } => {
                Self { cursor: Some(cursor.clone().into()), ..Self::default() }
            }
            EngineError::PartitionUnavailable { partition, .. } => numbered((*partition).into()),
            EngineError::Validation { refused, .. } => named(refused.as_ref()?.value.as_ref()?, None),
            EngineError::Contextual { source, context } => {
                let mut facts = Self::of(source).unwrap_or_default();
                facts.contexts.push(context.clone());
                facts
            }
            EngineError::NotFound { .. }
            | EngineError::Contention { .. }
            | EngineError::Conflict { .. }
            | EngineError::State { .. }
            | EngineError::Bug { .. }
            | EngineError::StreamBackpressure => return None,
        })
    }
}

impl Envelope {
    /// Reads the body of a refusal. Returns nothing for the page of a proxy or of another program.
    pub fn read(body: &[u8]) -> Option<Self> {
        serde_json::from_slice(body).ok()
    }

    /// Rebuilds the engine's error. An error of the HTTP layer or of a proxy becomes the closest engine error.
    ///
    /// `status` is the response's HTTP status, and `op` is the name of the operation that was called.
    pub fn into_error(mut self, status: u16, op: &'static str) -> EngineError {
        let facts = self.facts.take().unwrap_or_default();
        let root = self.of_engine(status, op, &facts).unwrap_or_else(|| self.of_status(status, op));
        let root = root.refusing(self.refused(&facts));
        facts
            .contexts
            .into_iter()
            .fold(root, |source, context| EngineError::Contextual { source: Box::new(source), context })
    }

    /// Returns the field that the server has rejected, unless this client is too old to know the cause.
    fn refused(&self, facts: &Facts) -> Option<RefusedField> {
        let Fault { cause, field } = self.fault.as_ref()?;
        let mut refused = serde_json::from_value::<RefusalCause>(cause.as_str().into()).ok()?.of(field);
        refused.value.clone_from(&facts.subject);
        Some(refused)
    }

    fn text(&self) -> &str {
        self.message.as_deref().unwrap_or(&self.error)
    }

    /// Returns the detail of a message of the form `meaning: detail`.
    fn detail(&self, meaning: &str) -> &str {
        let text = self.text();
        text.strip_prefix(meaning).map_or(text, |rest| rest.strip_prefix(": ").unwrap_or(rest))
    }

    /// Rebuilds the engine's error from the code and the facts. Returns `None` for any other error.
    fn of_engine(&self, status: u16, op: &'static str, facts: &Facts) -> Option<EngineError> {
        let subject = |otherwise| facts.subject.as_deref().map_or(otherwise, intern);
        let number = facts.number.unwrap_or(0);
        let retry_after_ms = self.retry_after_ms;

        Some(match (self.code.as_deref()?, &self.details) {
            ("transport", _) => EngineError::Transport {
                backend: subject("store"),
                kind: serde_json::from_value(self.kind.as_deref()?.into()).ok()?,
                message: facts.reported.as_deref().unwrap_or(self.text()).to_owned(),
            },
            ("unavailable", _) => EngineError::Unavailable { op: subject(op) },
            ("outcome_unknown", _) => EngineError::OutcomeUnknown { op: subject(op) },
            ("timeout", _) => EngineError::Timeout { op: subject(op), elapsed_ms: number },
            ("resource_exhausted" | "too_many_connections", _) => {
                EngineError::ResourceExhausted { pool: subject("server"), max: number, retry_after_ms }
            }
            ("partition_unavailable", _) => EngineError::PartitionUnavailable {
                partition: number.try_into().ok()?,
                retry_after_ms: retry_after_ms?,
            },
            ("stream_disconnected", _) => {
                EngineError::StreamDisconnected { cursor: facts.cursor.clone()?.decoded("cursor").ok()?.into() }
            }
            ("stream_backpressure", _) => EngineError::StreamBackpressure,

            ("rotation_conflict", _) => ConflictKind::RotationConflict(facts.subject.clone()?).into(),
            ("already_member_of_different_flow", _) => {
                ConflictKind::AlreadyMemberOfDifferentFlow(facts.subject.as_deref()?.parse().ok()?).into()
            }
            ("idempotency_conflict", Some(Details::Different { execution, differs })) => {
                EngineError::idempotency_conflict(execution.execution_id, differs.clone())
            }
            ("execution_not_active", Some(Details::NotActive(at))) => {
                ContentionKind::ExecutionNotActive(Box::new(at.clone())).into()
            }
            ("dependency_already_exists", Some(Details::Existing(edge))) => {
                let edge = Edge {
                    edge_id: edge.edge_id,
                    flow_id: edge.flow_id,
                    upstream: edge.upstream_execution_id,
                    downstream: edge.downstream_execution_id,
                    slot: number.try_into().ok()?,
                    data_passing_ref: edge.data_passing_ref.clone(),
                    created_at: edge.created_at,
                };
                ConflictKind::DependencyAlreadyExists(Box::new(edge)).into()
            }

            // The server marks a denial of access, such as `scope_missing`, by repeating its code as the first context.
            // A 401 is excluded here, so that it becomes `unauthorized`.
            (code, _) if status != 401 && facts.contexts.first().is_some_and(|context| context == code) => {
                EngineError::invalid_input(self.text())
            }
            // `waitpoint_not_found` is also a kind of contention; the status tells them apart.
            (code, _) if status == 404 => EngineError::not_found(Entity::from_code(code)?),
            (code, _) => ValidationKind::from_code(code)
                .map(|kind| EngineError::validation(kind, self.detail(kind.meaning())))
                .or_else(|| StateKind::from_code(code).map(Into::into))
                .or_else(|| ContentionKind::from_code(code).map(Into::into))
                .or_else(|| ConflictKind::from_code(code).map(Into::into))
                .or_else(|| BugKind::from_code(code).map(|kind| EngineError::bug(kind, self.detail(kind.meaning()))))?,
        })
    }

    fn lacks_route(&self) -> bool {
        matches!(self.code.as_deref(), Some("route_not_found" | "method_not_allowed"))
    }

    /// Returns the closest engine error for a response of the HTTP layer or of a proxy.
    fn of_status(&self, status: u16, op: &'static str) -> EngineError {
        let transport =
            |kind| EngineError::Transport { backend: "http", kind, message: format!("{status} {}", self.text()) };
        match status {
            401 | 403 => EngineError::validation(ValidationKind::Unauthorized, self.text()),
            404 | 405 if self.lacks_route() => EngineError::Unavailable { op },
            408 => transport(BackendErrorKind::Timeout),
            413 => EngineError::validation(ValidationKind::PayloadTooLarge, self.text()),
            429 => EngineError::ResourceExhausted { pool: "server", max: 0, retry_after_ms: self.retry_after_ms },
            500.. => EngineError::OutcomeUnknown { op },
            _ => transport(BackendErrorKind::Protocol),
        }
    }
}

/// The refusal of one item of a list.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ItemError {
    /// The status that it would have had by itself.
    pub status: u16,
    /// The refusal.
    #[serde(flatten)]
    pub envelope: Envelope,
}

impl ItemError {
    /// Decodes like [`Envelope::into_error`].
    pub fn into_error(self, op: &'static str) -> EngineError {
        self.envelope.into_error(self.status, op)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(status: u16, code: &str) -> EngineError {
        let item = serde_json::json!({
            "status": status, "error": code, "code": code, "message": "why", "facts": {"contexts": [code]},
        });
        serde_json::from_value::<ItemError>(item).unwrap().into_error("op")
    }

    #[test]
    fn a_refusal_of_access_arrives_with_its_code_and_is_not_retried() {
        let within = |code: &str, root| EngineError::Contextual { source: Box::new(root), context: code.to_owned() };
        for (status, code) in [(403, "scope_missing"), (403, "read_only"), (409, "id_taken")] {
            assert_eq!(refusal(status, code), within(code, EngineError::invalid_input("why")));
            assert!(!refusal(status, code).is_retryable());
        }
        for kind in [ValidationKind::Unauthorized, ValidationKind::TokenExpired] {
            assert_eq!(refusal(401, kind.code()), within(kind.code(), EngineError::validation(kind, "why")));
        }
    }
}
