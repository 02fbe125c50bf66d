//! Spawns tasks that are cancelled with their owner and report panics to it. No other file of this crate may spawn.
//!
//! A detached task could outlive its node, or panic unnoticed and leave a partition waiting for its result for ever.
//! Each task has a `Role`, under which the node's `Tree` counts it and its failures.

use super::roles::Role;
use super::tree::{RunningGuard, Tree};
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::background::Background;
use leasehold_backend::{StoreError, StoreResult, urgency};
use leasehold_core::partition::Partition;
use leasehold_fleet::panic_message;
use ractor::ActorCell;
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// One task, which ends when this is dropped.
pub(crate) type Task = AbortOnDropHandle<()>;

/// The state that all tasks of one owner share.
struct Owner {
    tree: Arc<Tree>,
    partition: Option<Partition>,
    /// Cancels the tasks in a deterministic order, so that seeded tests are reproducible.
    ended: CancellationToken,
    /// Receives the role and the text of a task's panic.
    on_panic: Box<dyn Fn(String) + Send + Sync>,
    /// The runtimes on which the node's tasks and the application's tasks run.
    background: Background,
}

/// Starts tasks for one owner. Unlike [`Tasks`], it can be cloned, and dropping it cancels nothing.
#[derive(Clone)]
pub(crate) struct Scope(Arc<Owner>);

/// The tasks of one owner. They end when this is dropped.
pub(crate) struct Tasks(pub Scope);

impl Tasks {
    /// Returns the tasks of an actor. A panic in one of them stops that actor, with the cause as its reason.
    pub fn of(actor: ActorCell, tree: &Arc<Tree>, partition: Option<Partition>) -> Self {
        Self(Scope::new(tree, partition, move |cause| actor.stop(Some(cause))))
    }
}

impl std::ops::Deref for Tasks {
    type Target = Scope;

    fn deref(&self) -> &Scope {
        &self.0
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.0.0.ended.cancel();
    }
}

impl Scope {
    pub fn new(
        tree: &Arc<Tree>,
        partition: Option<Partition>,
        on_panic: impl Fn(String) + Send + Sync + 'static,
    ) -> Self {
        let ended = CancellationToken::new();
        let background = Background::current();
        Self(Arc::new(Owner { tree: tree.clone(), partition, ended, on_panic: Box::new(on_panic), background }))
    }

    /// Returns the runtime of the node, as opposed to that of the application.
    pub fn background(&self) -> &Background {
        &self.0.background
    }

    /// Spawns a task that is cancelled when the owner stops.
    pub fn spawn(&self, role: Role, work: impl Future<Output = ()> + Send + 'static) {
        self.start(role, Some(self.0.tree.enter(role, 1)), self.0.ended.clone(), work.boxed());
    }

    /// Spawns a task that is cancelled when its handle is dropped. It may outlive the owner, for example to report that
    /// the owner has stopped.
    pub fn hold(&self, role: Role, work: impl Future<Output = ()> + Send + 'static) -> Task {
        Task::new(self.start(role, Some(self.0.tree.enter(role, 1)), CancellationToken::new(), work.boxed()))
    }

    /// Spawns a task on the application's runtime, and records a panic. The work must end by itself with the node.
    ///
    /// A node can have millions of these, so they share no cancellation token.
    pub fn spawn_application(&self, work: impl Future<Output = ()> + Send + 'static) {
        let _entered = self.0.background.application().map(Handle::enter);
        let scope = self.clone();
        tokio::spawn(AssertUnwindSafe(work).catch_unwind().map(move |ended| {
            drop(ended.map_err(|panic| scope.record(Role::LiveActor, &*panic)));
        }));
    }

    /// Like [`Self::spawn`], but does not count the task in the tree, where its actor is already counted.
    pub fn spawn_job(&self, role: Role, work: BoxFuture<'static, ()>) {
        self.start(role, None, self.0.ended.clone(), work);
    }

    /// Spawns work that runs until `ended` is cancelled, and reports a panic to the owner.
    fn start(
        &self,
        role: Role,
        running_guard: Option<RunningGuard>,
        ended: CancellationToken,
        work: BoxFuture<'static, ()>,
    ) -> JoinHandle<()> {
        let runtime = match role {
            // The caller has already entered the heartbeat runtime.
            Role::Heartbeat => None,
            _ => self.0.background.elsewhere(),
        };
        let _entered = runtime.map(Handle::enter);

        let scope = self.clone();
        tokio::spawn(async move {
            let _running_guard = running_guard;
            #[cfg(any(test, feature = "chaos"))]
            let work = async {
                scope.0.tree.panic_if_planted(role);
                work.await;
            };

            // Background tasks are few, so their reads are not rejected under overload. Request tasks, such as feeds,
            // get no such exemption, because their number grows with the callers.
            let work = urgency::needed_if(role != Role::Request, work);
            let outcome = tokio::select! {
                biased;
                () = ended.cancelled() => return,
                outcome = urgency::marked(role.is_urgent(), scope.catch(role, work)) => outcome,
            };

            if let Err(cause) = outcome {
                (scope.0.on_panic)(format!("{}: {cause}", role.path()));
            }
        })
    }

    /// Runs work in the calling task. Records a panic, and returns its text.
    pub async fn catch<T>(&self, role: Role, work: impl Future<Output = T>) -> Result<T, String> {
        AssertUnwindSafe(work).catch_unwind().await.map_err(|panic| self.record(role, &*panic))
    }

    /// Logs and counts a panic, and returns its text.
    fn record(&self, role: Role, panic: &(dyn Any + Send)) -> String {
        let cause = panic_message(panic);
        let partition = self.0.partition;
        tracing::error!(
            kind = role.path(),
            partition = partition.map(tracing::field::display),
            cause,
            "a background operation of the node panicked"
        );
        self.0.tree.fail(role, partition, &cause);
        cause
    }

    /// Turns a panic into a retryable "store busy" error. The calls must be idempotent, so this is not for commits.
    pub async fn guard<T>(&self, role: Role, calls: BoxFuture<'_, StoreResult<T>>) -> StoreResult<T> {
        self.catch(role, calls).await.unwrap_or_else(|cause| Err(StoreError::busy(format!("a call panicked: {cause}"))))
    }
}
