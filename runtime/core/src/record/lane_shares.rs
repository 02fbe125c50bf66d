//! Defines the settings of a fair lane, and an execution's position in it.
//!
//! A fair lane serves its *fair keys*, such as customers, in turns. Each ready execution gets a *round*, which replaces
//! its age in the queue's order. A key's weight is the number of its executions in each round.

use super::{Execution, Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::error::EngineError;
use crate::ids::LaneId;
use bincode::{Decode, Encode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The settings of a fair lane. They are an extension of the lane's `LaneOrder`, the operator's latest instruction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Fairness {
    /// True if an operator has turned fairness off.
    pub is_off: bool,
    /// The weight of each fair key whose weight is above the default of 1.
    pub weights: BTreeMap<String, u32>,
}

impl Extension for Fairness {
    const TAG: u16 = Tag::Fairness as u16;
}

/// A partition's copy of a lane's [`Fairness`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LaneShares {
    /// The lane.
    pub lane_id: LaneId,
    /// The version of the order that it came with.
    pub version: u64,
    /// The settings.
    pub fairness: Fairness,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl Named for LaneShares {
    fn key(&self) -> RecordKey {
        RecordKind::LaneShares.key(&[self.lane_id.as_str().as_bytes()])
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        300 + self.fairness.weights.keys().map(|key| 64 + key.len()).sum::<usize>()
    }
}

/// The fair key of an execution.
#[derive(Encode, Decode)]
pub(crate) struct FairKey(pub Arc<str>);

impl Extension for FairKey {
    const TAG: u16 = Tag::FairKey as u16;
}

/// The place of an execution in a fair lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FairRound {
    /// The number of the round. It replaces the creation time in the execution's rank.
    pub number: i64,
    /// The priority whose rounds these are.
    pub priority: i32,
    /// The epoch at which its partition was loaded. A node counts only the rounds that it has given since.
    pub epoch: u64,
    /// True if its first round passed while it waited for a limit.
    pub is_late: bool,
}

impl Extension for FairRound {
    const TAG: u16 = Tag::FairRound as u16;
}

impl Execution {
    /// Returns the `fair_key` of its policy.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn fair_key(&self) -> Result<Option<Arc<str>>, EngineError> {
        Ok(self.extension::<FairKey>()?.map(|key| key.0))
    }

    /// Returns true if its policy has a `fair_key`.
    pub fn has_fair_key(&self) -> bool {
        self.has_extension::<FairKey>()
    }

    /// Returns true if its lane was fair when it last became ready.
    pub fn is_fair(&self) -> bool {
        self.has_extension::<FairRound>()
    }

    /// Returns its round. An unreadable one counts as none, and is replaced.
    pub fn round(&self) -> Option<FairRound> {
        self.extension().ok().flatten()
    }

    /// Sets or removes its round.
    pub fn set_round(&mut self, round: Option<FairRound>) -> Result<(), EngineError> {
        self.remove_extension::<FairRound>();
        round.map_or(Ok(()), |round| self.set_extension(&round))
    }
}
