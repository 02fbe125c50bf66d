//! Defines intents, the transactional outbox through which one partition changes another.
//!
//! An intent is committed together with its cause, and delivered at least once, so each `Effect` must be safe to
//! repeat. Most effects concern budgets and quotas, which are in other partitions than their executions.
//!
//! A *ledger* records what one execution has spent of a budget. [`crate::record::limits`] explains ledgers, waiters,
//! and a quota's slots, tickets and audits.

use super::limits::{LimitId, Slot, Stop, Waiter};
use super::{Named, Post, RecordKey, RecordKind, StoredCommand};
use crate::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use crate::partition::{Partition, PartitionConfig};
use bincode::{Decode, Encode};
use std::sync::Arc;

/// The bytes that a small effect counts for, which bounds the number of effects in an intent.
const EFFECT_WEIGHT_MIN: usize = 2048;

/// A change that one partition asks of another. A repeat does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub enum Effect {
    /// Adds a waiter.
    Wait(Waiter),
    /// Removes a waiter.
    Leave(Waiter),
    /// Frees the quota slot of an execution. The number is the execution's `AdmissionState::turn`. If the slot's ticket
    /// number is higher, the execution has been admitted again since, and the slot stays.
    Release(QuotaPolicyId, ExecutionId, u64),
    /// Frees a slot that the operation `check_admission` took, and no longer counts it toward the rate.
    RollBack(QuotaPolicyId, ExecutionId),
    /// Frees a slot that is unchanged since its audit. The flag is true if the slot was never used, so that it no
    /// longer counts toward the rate either.
    Revoke(QuotaPolicyId, ExecutionId, Slot, bool),
    /// Requests an immediate audit of an execution's slot, which may be unused.
    Doubt(QuotaPolicyId, ExecutionId),
    /// Removes a ledger. The usage stays.
    Forget(BudgetId, ExecutionId),
    /// Removes a ledger and subtracts it from the usage. It also ends the reservations of that execution.
    Refund(BudgetId, ExecutionId),
    /// Ends the lease of an execution that has exceeded a budget.
    Stop(Stop),
    /// Decides a command. It may arrive again, also after later ones. A refusal by its rule is final.
    Command(StoredCommand),
    /// Applies a post. The target recognises a repeat by the effect's `PostPosition`.
    Post(Arc<Post>),
}

impl Effect {
    /// Returns the post, if it is one.
    pub const fn as_post(&self) -> Option<&Arc<Post>> {
        if let Self::Post(post) = self { Some(post) } else { None }
    }

    /// Returns the partition that applies it.
    pub fn target(&self, config: &PartitionConfig) -> Partition {
        match self {
            Self::Wait(waiter) | Self::Leave(waiter) => waiter.limit.home(config),
            Self::Release(id, ..) | Self::RollBack(id, _) | Self::Revoke(id, ..) | Self::Doubt(id, _) => {
                LimitId::Quota(*id).home(config)
            }
            Self::Forget(id, _) | Self::Refund(id, _) => LimitId::Budget(*id).home(config),
            Self::Stop(stop) => stop.execution_id.home(),
            Self::Command(command) => command.subject().partition(config),
            Self::Post(post) => post.to.home(),
        }
    }

    /// Returns the bytes that the effect counts for toward [`Intent::WEIGHT_MAX`].
    pub fn weight(&self) -> usize {
        match self {
            Self::Command(command) => command.bytes().len().max(EFFECT_WEIGHT_MIN),
            Self::Post(post) => post.size().max(EFFECT_WEIGHT_MIN),
            _ => EFFECT_WEIGHT_MIN,
        }
    }
}

/// The effects of one commit on one other partition. The sender keeps it until the target has stored them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Intent {
    /// The sender's epoch.
    pub epoch: u64,
    /// Its place within the epoch.
    pub number: u64,
    /// The partition that applies the effects.
    pub target: Partition,
    /// The effects, in order.
    pub effects: Vec<Effect>,
}

impl Intent {
    /// The most that its effects weigh together. That is 256 small effects, or half of the largest record.
    pub const WEIGHT_MAX: usize = 256 * EFFECT_WEIGHT_MIN;
}

impl Named for Intent {
    fn key(&self) -> RecordKey {
        RecordKind::Intent.key(&[&self.epoch.to_be_bytes(), &self.number.to_be_bytes()])
    }
}
