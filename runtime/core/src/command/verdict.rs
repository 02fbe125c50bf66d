//! Defines the result of deciding a command.
//!
//! A rule does no I/O, so it either returns a decision or names the records that it still needs.

use super::Reply;
use crate::decision::ChangeSet;
use crate::error::EngineError;
use crate::record::RecordKey;
use crate::view::Need;

/// The result of deciding a command.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are decisions, and one is made per command")]
pub enum Verdict {
    /// These records must be loaded, and the command must then be decided again.
    Needs(Vec<Need>),
    /// It is decided.
    Decided(Decision),
}

impl Verdict {
    /// The decision, if it is one.
    pub fn decided(self) -> Option<Decision> {
        match self {
            Self::Decided(decision) => Some(decision),
            Self::Needs(_) => None,
        }
    }
}

/// The changes that a command makes, and the response to send once they are committed.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The changes to write.
    pub changes: ChangeSet,
    /// The reply or error for the caller.
    pub outcome: Result<Reply, EngineError>,
    /// The records that the outcome depends on. The response must wait until all staged changes to them are durable.
    pub touched: Vec<RecordKey>,
}
