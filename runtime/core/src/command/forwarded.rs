//! Carries commands to the node that owns their partition, and their outcomes back.
//!
//! Any node accepts a command, but only the owner of its partition may decide it. These are the messages between
//! the two nodes.

use super::{Command, Reply};
use crate::error::EngineError;
use crate::ids::NodeId;
use crate::time::TimestampMs;
use crate::wire::{decode_answer, decode_request, encode};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A request to decide commands.
///
/// Its methods and those of [`Outcome`] are `#[inline]`, so that this crate does not compile the large
/// serialisation code for all commands. That code is compiled in each crate that calls the methods instead. To
/// compile it only once, the actors call them through `leasehold-protocol`.
#[derive(Clone, Debug, Deserialize)]
pub struct Commands {
    /// The time after which the owner must not begin the commands, on the clock by which partitions decide.
    pub deadline: TimestampMs,
    /// The commands, in the order of their outcomes.
    pub commands: Vec<Command>,
}

impl Commands {
    /// Encodes the request without copying the commands. Fails as [`encode`] does.
    #[inline]
    pub fn encode(deadline: TimestampMs, commands: &[&Command]) -> Result<Bytes, EngineError> {
        #[derive(Serialize)]
        struct Borrowed<'a> {
            deadline: TimestampMs,
            commands: &'a [&'a Command],
        }
        encode(&Borrowed { deadline, commands })
    }

    /// Decodes the request. Fails as [`decode_request`] does.
    #[inline]
    pub fn decode(bytes: &[u8]) -> Result<Self, EngineError> {
        decode_request(bytes)
    }
}

/// The answer to one forwarded command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command was decided, and its changes are durable.
    Decided(Reply),
    /// The command failed with this error.
    Failed(EngineError),
    /// The node does not own the partition and decided nothing. Names the owner and its epoch, if they are known.
    Elsewhere(Option<(NodeId, u64)>),
}

impl Outcome {
    /// Encodes the answer to [`Commands`]. Fails as [`encode`] does.
    #[inline]
    pub fn encode_all(outcomes: &[Self]) -> Result<Bytes, EngineError> {
        encode(outcomes)
    }

    /// Decodes the answer to [`Commands`]. Fails as [`decode_answer`] does.
    #[inline]
    pub fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, EngineError> {
        decode_answer(bytes)
    }
}
