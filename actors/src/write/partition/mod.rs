//! Runs the partition actor, the only writer of a partition's records.
//!
//! # Model
//!
//! The actor decides commands on cached records, including staged changes. It stages new changes in the
//! [`Slot`](crate::write::slot::Slot). Each answer waits until the last change it may have read is durable. The
//! actor never awaits the store: loads, scans and commits run in other tasks and return as messages.
//!
//! # Authority
//!
//! The store accepts commits only under the partition's current epoch and nonce. A command that waits for no
//! commit is answered only while the node's lease is valid.
//!
//! # Failures
//!
//! After a failed commit, the actor discards its records and reloads under a new epoch. If a command caused
//! the failure, the commands are retried one by one to isolate it. If the partition has another owner, the
//! actor fails all waiting callers and stops.

mod commit;
mod handover;
mod leases;
mod outlook;
mod parked;
mod reconcilers;
mod reload;
mod scanners;
mod state;

use crate::env::Env;
use crate::node::lease::NodeLease;
use crate::shared::hub::EventHub;
use crate::write::commit_queue::{CommitListener, CommitterHandle, Settled};
use crate::write::dispatcher::DispatcherHandle;
pub use crate::write::messages::{ClaimRequest, ClaimSink, Outlook, PartitionHandle, PartitionMsg, Submit, Watcher};
use leasehold_backend::Taken;
use leasehold_core::ids::NodeId;
pub use leases::claims::task;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use state::State;
use std::sync::Arc;

/// The start arguments of a partition actor.
pub struct PartitionArgs {
    /// The store, time and options.
    pub env: Arc<Env>,
    /// Reaches other partitions.
    pub router: crate::write::router::Router,
    /// This node.
    pub node: NodeId,
    /// Its lease.
    pub node_lease: Arc<NodeLease>,
    /// The nonce of its partitions.
    pub nonce: u64,
    /// The partition as it was taken.
    pub taken: Taken,
    /// Commits the staged changes.
    pub committer: CommitterHandle,
    /// Receives offers of ready work.
    pub dispatcher: DispatcherHandle,
    /// Receives durable events.
    pub events: EventHub,
}

/// The actor.
pub struct PartitionActor;

impl Actor for PartitionActor {
    type Msg = PartitionMsg;
    type State = State;
    type Arguments = PartitionArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        args: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(State::new(myself, args))
    }

    async fn post_start(&self, _: ActorRef<Self::Msg>, state: &mut Self::State) -> Result<(), ActorProcessingErr> {
        state.begin_life();
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        state.handle(message);
        if state.is_lost() {
            myself.stop(Some("the partition was given up".to_owned()));
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Self::Msg>, state: &mut Self::State) -> Result<(), ActorProcessingErr> {
        state.end();
        Ok(())
    }
}

/// Turns the end of a commit into a message.
struct Listener {
    actor: ActorRef<PartitionMsg>,
    life: u64,
}

impl CommitListener for Listener {
    fn settled(&self, commit: u64, settled: Settled) {
        if self.actor.cast(PartitionMsg::Settled { commit, settled, life: self.life }).is_err() {
            tracing::debug!(commit, "a commit ended after its partition's actor did");
        }
    }
}
