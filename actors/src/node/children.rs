//! Restarts the children of the node.
//!
//! A duty or a partition restarts alone. If the dispatcher, the inbox's reader or a committer stops, the
//! [incarnation](crate::node) ends, and the node registers again under a new id. Nothing supervises the node, so it
//! never gives up: after too many failures it keeps restarting, with the longest pause.

use super::{NodeMsg, NodeState};
use crate::supervision::{Child, Job, Restarts, Role};
use crate::write::partition::TAKEN_BY_ANOTHER;
use leasehold_core::partition::Partition;
use ractor::{ActorId, ActorRef};
use std::collections::BTreeMap;

/// The reason with which ractor ends a drained actor. Only a handover drains one.
const HANDED_OVER: &str = "Drained";

/// A background loop of the node.
pub struct Duty {
    pub(crate) role: Role,
    /// Creates the loop's future, for the first start and for each restart.
    pub(crate) start: Box<dyn Fn() -> Job + Send + Sync>,
}

/// The duties, and the recent failures of the other children.
#[derive(Default)]
pub(super) struct Children {
    duties: Vec<(Duty, Child)>,
    /// The recent failures of each partition's actor.
    partitions: BTreeMap<Partition, Restarts>,
    /// The recent failures that have ended an incarnation.
    incarnations: Restarts,
}

impl NodeState {
    /// Starts the duties as linked children.
    pub(super) fn supervise(&mut self, myself: &ActorRef<NodeMsg>, duties: Vec<Duty>) {
        for duty in duties {
            let mut child = Child::new(duty.role, myself.get_cell(), &self.args.env.tree, None);
            child.run(|_| (duty.start)());
            self.children.duties.push((duty, child));
        }
    }

    /// Handles the end of a linked actor: a duty, the dispatcher, the inbox or a partition.
    pub(super) fn child_ended(&mut self, myself: &ActorRef<NodeMsg>, id: ActorId, cause: &str) {
        if let Some((duty, child)) = self.children.duties.iter_mut().find(|(_, child)| child.is(id)) {
            child.fail();
            return child.run(|_| (duty.start)());
        }

        let Some(incarnation) = self.incarnation.as_mut() else { return };
        if let Some(role) = incarnation.role_of(id) {
            self.args.env.tree.fail(role, None, cause);
            self.incarnation_failed(myself);
        } else if let Some(partition) = incarnation.forget(id).filter(|_| cause != HANDED_OVER) {
            self.args.routes.set(partition, None);
            incarnation.dispatcher_handle().gone(partition);
            self.partition_ended(myself, partition, cause);
        }
    }

    /// Schedules taking the partition again after a backoff. The next heartbeat does so too, which is the only retry
    /// after too many failures.
    fn partition_ended(&mut self, myself: &ActorRef<NodeMsg>, partition: Partition, cause: &str) {
        let env = &self.args.env;
        tracing::debug!(%partition, cause, "a partition's actor has stopped");
        env.failure_log.partition_lost();
        // Losing the partition to another node is not a failure of its actor.
        if cause != TAKEN_BY_ANOTHER {
            env.tree.fail(Role::Partition, Some(partition), cause);
        }

        let restarts = self.children.partitions.entry(partition).or_default();
        let pause = restarts.fail(env.clock.monotonic());
        if restarts.is_over_limit() {
            tracing::error!(
                %partition,
                cause,
                "released a partition after too many failures; its executions will wait until a node acquires the \
                 partition again, which happens automatically"
            );
        } else {
            self.send_after(pause, myself, NodeMsg::Retake);
        }
    }

    /// Ends the incarnation, and begins another after a backoff.
    pub(super) fn incarnation_failed(&mut self, myself: &ActorRef<NodeMsg>) {
        tracing::error!("an essential component failed; restarting the node's engine");
        self.end_incarnation();
        let pause = self.children.incarnations.fail(self.args.env.clock.monotonic());
        self.send_after(pause, myself, NodeMsg::Begin(None));
    }
}
