//! Runs the partition actor, the only writer of a partition's records.
//!
//! # Model
//!
//! The actor decides commands on cached records, including staged changes. It stages new changes in the
//! [`Slot`](crate::write::slot::Slot). Each answer waits until the last change it may have read is durable. The
//! actor never awaits the store: loads, scans and commits run in other tasks and return as messages.
//!
//! | folder | job |
//! |---|---|
//! | `lifecycle/` | Loads, reloads, hands over and stops the partition |
//! | `scanners/` | Reads the ready queues and the timers from the store, and fires due timers |
//! | `leases/` | Supervises workers: attempts through their leases, live actors through the ownership term |
//! | `reconcilers/` | Supervises the linked children that deliver intents, maintain limits and fire stored timers |
//! | `commit/` | Decides, stages and answers |
//!
//! All folders add methods to the same actor.
//!
//! A command or claim that needs an unread record or lane waits in memory, and runs again after the read (`parked.rs`).
//! Dropping its reply channel fails the caller's request. A reload replaces the in-memory state whole, and late results
//! from before it are dropped (`lifecycle/generation.rs`).
//!
//! Timers fire only with the option `automatic`, which is off only in tests.
//!
//! # Authority
//!
//! The store accepts commits only under the partition's current epoch, and with the random nonce that the node drew
//! when it registered. A command that waits for no commit is answered only while the node's own lease in the store,
//! which its heartbeat renews, is valid.
//!
//! # Failures
//!
//! Commands are decided on top of staged changes, so a failed commit invalidates the actor's memory. The actor then
//! takes a new epoch and reloads, in the same way as at startup. If a command caused
//! the failure, the commands are retried one by one to isolate it. If the partition has another owner, the
//! actor fails all waiting callers and stops. It also stops after a panic in one of its tasks, or when a reconciler
//! has failed too often. The node then restarts it.

mod commit;
mod leases;
mod lifecycle;
mod parked;
mod reconcilers;
mod scanners;
mod snapshot;
mod state;

use crate::env::Env;
use crate::node::lease::NodeLease;
use crate::write::commit_queue::CommitterHandle;
use crate::write::dispatcher::DispatcherHandle;
pub use crate::write::messages::{
    ClaimRequest, ClaimSink, PartitionHandle, PartitionMsg, PartitionSnapshot, Submit, Watcher,
};
use leasehold_backend::Taken;
use leasehold_core::ids::NodeId;
pub use leases::claims::task;
use lifecycle::phase::Start;
pub(crate) use lifecycle::phase::TAKEN_BY_ANOTHER;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use state::State;
use std::sync::Arc;

/// So many commands take long enough to decide that the store should work on earlier ones meanwhile.
const LARGE_BATCH: usize = 32;

/// The start arguments of a partition actor.
pub struct PartitionArgs {
    /// The store, time and options.
    pub env: Arc<Env>,
    /// Reaches other partitions.
    pub router: crate::write::router::Router,
    /// This node.
    pub node: NodeId,
    /// This node's lease.
    pub node_lease: Arc<NodeLease>,
    /// The nonce under which this node owns its partitions.
    pub nonce: u64,
    /// The partition, with its epoch and previous owner.
    pub taken: Taken,
    /// Commits the staged changes.
    pub committer: CommitterHandle,
    /// Receives offers of ready work.
    pub dispatcher: DispatcherHandle,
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
        let start = if args.taken.previous_owner.is_none() { Start::Empty } else { Start::Taken };
        let mut state = State::new(myself, args);
        state.start_recovery(start);
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if matches!(&message, PartitionMsg::Commands(submits) if submits.len() >= LARGE_BATCH) {
            let _permit = state.commit.committer.wait_to_decide().await;
            state.handle(message);
            tokio::task::yield_now().await;
        } else {
            state.handle(message);
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<Self::Msg>,
        event: SupervisionEvent,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some((child, cause)) = crate::supervision::ended(event) {
            state.reconciler_ended(child, &cause);
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Self::Msg>, state: &mut Self::State) -> Result<(), ActorProcessingErr> {
        state.end();
        Ok(())
    }
}
