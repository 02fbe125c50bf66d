//! Lets programs tell apart the errors that share the code `invalid_input` or `invalid_policy_json`.
//!
//! The cause is a field of the error, and the message is for people. But the Rust client of 0.6.0 finds a cause by its
//! message, so those messages must keep their wording for as long as that client is supported.

use super::{EngineError, ValidationKind};
use serde::{Deserialize, Serialize};

/// The exact cause of a refused argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RefusalCause {
    /// A field of the body or the policy is misspelt.
    UnknownField,
    /// The store has no such partition. The field is `partition_id` or `execution_id`.
    UnknownPartition,
    /// A dependency refers to a member that is not in the flow.
    UnknownMember,
    /// The id of a flow's member belongs to another execution. The value is that id.
    IdTaken,
    /// A different write of steps is stored under this number.
    SequenceUsed,
    /// The timeout of a suspension passed more than ten minutes ago.
    TimeoutInPast,
    /// An attached child is replayed only through its parent. The value is the parent's id.
    AttachedChild,
    /// Retention has deleted events that come after the cursor. The value is the time of the newest of them.
    CursorTooOld,
    /// The store was restored to a state before a cursor.
    CursorRolledBack,
    /// The execution has completed, but its result was erased.
    ResultErased,
}

impl RefusalCause {
    /// Returns the word that JSON has for it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::UnknownField => "unknown_field",
            Self::UnknownPartition => "unknown_partition",
            Self::UnknownMember => "unknown_member",
            Self::IdTaken => "id_taken",
            Self::SequenceUsed => "sequence_used",
            Self::TimeoutInPast => "timeout_in_past",
            Self::AttachedChild => "attached_child",
            Self::CursorTooOld => "cursor_too_old",
            Self::CursorRolledBack => "cursor_rolled_back",
            Self::ResultErased => "result_erased",
        }
    }

    /// Returns the refusal of a field for this cause.
    pub fn of(self, field: impl Into<String>) -> RefusedField {
        RefusedField { cause: self, field: field.into(), value: None }
    }
}

/// The argument that an error concerns, and why it was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RefusedField {
    /// The cause.
    pub cause: RefusalCause,
    /// The name of the field.
    pub field: String,
    /// The value that a program needs to recover, if the cause has one.
    pub value: Option<String>,
}

impl RefusedField {
    /// Sets the value.
    #[must_use]
    pub fn value(self, value: &impl ToString) -> Self {
        Self { value: Some(value.to_string()), ..self }
    }

    /// Returns an `invalid_input` with this cause and a message for people.
    pub fn error(self, detail: impl Into<String>) -> EngineError {
        EngineError::validation(ValidationKind::InvalidInput, detail).refusing(Some(self))
    }

    /// Returns the field that serde has refused as unknown. Serde reports that only in its message.
    pub fn unknown_to_serde(error: &serde_json::Error) -> Option<Self> {
        let message = error.to_string();
        let (name, _) = message.strip_prefix("unknown field `")?.split_once('`')?;
        Some(RefusalCause::UnknownField.of(name))
    }
}

impl EngineError {
    /// Returns the argument that was refused and the exact cause, if the cause has a name.
    pub fn refused(&self) -> Option<&RefusedField> {
        match self.root() {
            Self::Validation { refused, .. } => refused.as_deref(),
            _ => None,
        }
    }

    /// Returns the exact cause of a refused argument, if it has a name.
    pub fn refusal_cause(&self) -> Option<RefusalCause> {
        self.refused().map(|refused| refused.cause)
    }

    /// Returns the field that [`Self::refusal_cause`] concerns.
    pub fn refused_field(&self) -> Option<&str> {
        self.refused().map(|refused| refused.field.as_str())
    }

    /// Returns the value of a refusal with this cause.
    pub fn refused_value(&self, cause: RefusalCause) -> Option<&str> {
        self.refused().filter(|refused| refused.cause == cause)?.value.as_deref()
    }

    /// Sets the cause of a validation error.
    #[must_use]
    pub fn refusing(mut self, field: Option<RefusedField>) -> Self {
        if let Self::Validation { refused, .. } = &mut self {
            *refused = field.map(Box::new);
        }
        self
    }

    /// Puts the place of a refused argument, such as `entries[2]`, before the message of a validation error.
    #[must_use]
    pub fn at(mut self, place: &str) -> Self {
        if let Self::Validation { detail, .. } = &mut self {
            *detail = format!("{place}: {detail}");
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn a_cause_reaches_another_node_whatever_its_message_says() {
        let error = RefusalCause::IdTaken.of("execution_id").value(&7).error("reworded").at("members[1]");
        let error: EngineError = wire::decode_answer(&wire::encode(&error).unwrap()).unwrap();
        assert_eq!(error.refused_field(), Some("execution_id"));
        assert_eq!(error.refused_value(RefusalCause::IdTaken), Some("7"));
        assert_eq!(error.to_string(), "invalid_input: members[1]: reworded");
    }

    #[test]
    fn a_message_alone_is_no_cause() {
        assert_eq!(EngineError::invalid_input("timeout_at_in_past").refused(), None);
    }
}
