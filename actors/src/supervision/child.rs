//! Runs a reconciler or a duty as an actor that is linked to its supervisor.
//!
//! The child runs its jobs concurrently. A panic in one stops the child, and ractor sends the supervisor an event. The
//! supervisor keeps all state, and gives the unfinished jobs to the restarted child.

use super::restarts::Restarts;
use super::roles::Role;
use super::tasks::{Scope, Tasks};
use super::tree::{RunningGuard, Tree};
use futures::future::BoxFuture;
use leasehold_core::partition::Partition;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent};
use std::sync::Arc;
use std::time::Duration;

/// One unit of a reconciler's work, or the whole loop of a duty.
pub(crate) type Job = BoxFuture<'static, ()>;

/// Returns the actor's id and the cause if the event reports that an actor has failed or stopped.
pub(crate) fn ended(event: SupervisionEvent) -> Option<(ActorId, String)> {
    match event {
        SupervisionEvent::ActorFailed(cell, error) => {
            tracing::error!(%error, "an internal component of the node has failed");
            Some((cell.get_id(), error.to_string()))
        }
        SupervisionEvent::ActorTerminated(cell, _, reason) => Some((cell.get_id(), reason.unwrap_or_default())),
        _ => None,
    }
}

/// A supervisor's handle on one child, over all its restarts. Dropping it stops the child.
pub(crate) struct Child {
    role: Role,
    /// The partition that the child works for, which appears in the report of a failure.
    partition: Option<Partition>,
    supervisor: ActorCell,
    tree: Arc<Tree>,
    restarts: Restarts,
    /// The monotonic time at which the backoff after the last failure ends.
    resumes_at: Duration,
    running: Option<Running>,
}

/// The child's current actor. Dropping it stops the actor and its jobs.
struct Running {
    actor: ActorRef<(Scope, Job)>,
    /// The supervisor cancels these itself: ractor stops children in random order, which would break seeded tests.
    jobs: Tasks,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.actor.kill();
    }
}

impl Child {
    /// Creates the handle. The actor is not started until it gets a job.
    pub fn new(role: Role, supervisor: ActorCell, tree: &Arc<Tree>, partition: Option<Partition>) -> Self {
        let restarts = Restarts::default();
        Self { role, partition, supervisor, tree: tree.clone(), restarts, resumes_at: Duration::ZERO, running: None }
    }

    /// Sends a job. `job` gets the id of the actor that will run it.
    pub fn run(&mut self, job: impl FnOnce(ActorId) -> Job) {
        let running = self.running.take().unwrap_or_else(|| self.start());
        // The send fails only if the actor has stopped, and the supervisor then gets an event.
        drop(running.actor.cast((running.jobs.0.clone(), job(running.actor.get_id()))));
        self.running = Some(running);
    }

    fn start(&self) -> Running {
        let child = ChildActor { role: self.role, tree: self.tree.clone(), resumes_at: self.resumes_at };
        let (actor, _) = ActorRuntime::spawn_linked_instant(None, child, (), self.supervisor.clone())
            .expect("only a name that is taken fails here");
        Running { jobs: Tasks::of(actor.get_cell(), &self.tree, self.partition), actor }
    }

    /// Returns true if `id` is the current actor, and not one from before a restart.
    pub fn is(&self, id: ActorId) -> bool {
        self.running.as_ref().is_some_and(|running| running.actor.get_id() == id)
    }

    /// Stops the actor and its jobs.
    pub fn stop(&mut self) {
        self.running = None;
    }

    /// Records a failure and cancels the jobs. The next actor waits for the backoff before it runs any job.
    pub fn fail(&mut self) {
        self.stop();
        let now = self.tree.clock.monotonic();
        self.resumes_at = now + self.restarts.fail(now);
    }

    /// Returns true if the child has exceeded the restart limit.
    pub fn is_over_limit(&self) -> bool {
        self.restarts.is_over_limit()
    }
}

/// The actor behind a [`Child`]. It only spawns the jobs that it receives.
struct ChildActor {
    role: Role,
    tree: Arc<Tree>,
    resumes_at: Duration,
}

impl Actor for ChildActor {
    type Msg = (Scope, Job);
    type State = RunningGuard;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Self::Msg>, (): ()) -> Result<RunningGuard, ActorProcessingErr> {
        Ok(self.tree.enter(self.role, 1))
    }

    /// Waits out the backoff after a failure. Jobs queue in the mailbox meanwhile.
    async fn post_start(&self, _: ActorRef<Self::Msg>, _: &mut RunningGuard) -> Result<(), ActorProcessingErr> {
        if self.tree.clock.monotonic() < self.resumes_at {
            self.tree.clock.sleep_until(self.resumes_at).await;
        }
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        (scope, job): Self::Msg,
        _: &mut RunningGuard,
    ) -> Result<(), ActorProcessingErr> {
        scope.spawn_job(self.role, job);
        Ok(())
    }
}
