//! Shows decisions and the steps of a partition's move between nodes to a simulation.
//!
//! The simulation uses them to check that only a partition's owner decides, and to inject a fault at a chosen step. In
//! a move, the previous owner offers the partitions, stops their actors, and then sends its consent, which lets the
//! receiver take them in the store.

use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::sync::Arc;

/// Receives each [`Observation`] of a node before the node continues.
pub type Observer = Arc<dyn Fn(Observation) + Send + Sync>;

/// A step of a move. The previous owner reports the first three, the receiver the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStep {
    /// The offer is about to be sent.
    Offering,
    /// The receiver has agreed, and the actors still run.
    Accepted,
    /// The actors have stopped, and the consent is about to be sent.
    Released,
    /// The consent has arrived.
    Consented,
    /// The store names the receiver.
    Taken,
    /// The partitions are announced and loaded, and the previous owner has no response yet.
    Loaded,
}

/// Something that a node has done.
#[derive(Clone, Debug)]
pub enum Observation {
    /// The node has decided a command in a partition, under an epoch. The auditor gets the decision next.
    Decided(NodeId, Partition, u64),
    /// The node has given up an epoch of a partition.
    GaveUp(Partition, u64),
    /// The node plans to move partitions away. The flag is true if the move only serves balancing.
    Planned(Vec<Partition>, bool),
    /// The node has reached a step of a move.
    Moving {
        /// The step.
        step: MoveStep,
        /// The owner before the move.
        giver: NodeId,
        /// The owner after the move.
        receiver: NodeId,
        /// The partitions that have reached this step.
        partitions: Vec<Partition>,
    },
}
