//! Defines the result of deciding a command.

use super::Reply;
use crate::decision::ChangeSet;
use crate::error::EngineError;
use crate::record::RecordKey;
use crate::view::Need;

/// The result of deciding a command.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are decisions, and one is made per command")]
pub enum Verdict {
    /// These must be in memory, then it is decided anew.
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

/// The outcome of a command: what to write, and what to say once it is
/// written.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The changes to write.
    pub changes: ChangeSet,
    /// The reply or error for the caller.
    pub outcome: Result<Reply, EngineError>,
    /// The records the answer rests on. It must not leave before every
    /// staged change to one of them is durable.
    pub touched: Vec<RecordKey>,
}
