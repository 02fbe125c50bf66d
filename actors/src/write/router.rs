//! Sends each operation to the actor of its partition and returns the answer.
//!
//! The router acquires [permits](super::permits), which bound the commands in flight, and sets the deadline. It refuses
//! new work while the node drains before a shutdown, and refuses to create executions while the store is full. A
//! partition whose actor does not run on this node yields `partition_unavailable`, unless a cluster has another owner
//! for it. If the actor dies while it holds a command, the caller gets `outcome_unknown`.

use crate::env::Env;
use crate::env::store_error::full;
use crate::env::throttle::new_work;
use crate::reads::lanes::LaneReads;
use crate::write::messages::{PartitionHandle, PartitionMsg, Submit};
use crate::write::permits::{self, NamespacePermits, Permit};
use crate::write::routes::Routes;
use leasehold_backend::{Acknowledged, StoreError};
use leasehold_contract::EngineResult;
use leasehold_core::command::{Command, Operation, Reply};
use leasehold_core::error::{BugKind, EngineError};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;

use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};

/// Returns the error for a partition that has no reachable actor.
pub(crate) const fn unserved(partition: Partition) -> EngineError {
    EngineError::PartitionUnavailable { partition: partition.index, retry_after_ms: 500 }
}

/// Routes calls to partition actors.
#[derive(Clone)]
pub struct Router {
    inner: Arc<Inner>,
    /// A commit that the store must still have for these commands to take effect. See [`Self::caused_by`].
    cause: Option<Box<Acknowledged>>,
}

struct Inner {
    env: Arc<Env>,
    routes: Arc<Routes>,
    /// True while the node rejects new work before a shutdown.
    draining: AtomicBool,
    /// The number of calls in flight.
    under_way: AtomicUsize,
    /// Notified when the last call in flight ends.
    quiet: Notify,
    namespaces: NamespacePermits,
    before_call: BeforeCall,
}

/// Returns the wait that must precede the current task's commands, if any. A live actor's commands wait for its stored
/// state.
pub type BeforeCall = fn() -> Option<futures::future::BoxFuture<'static, EngineResult<()>>>;

/// Counts a call as in flight until it is dropped. [`Router::drain`] waits for these calls.
pub(crate) struct InFlightGuard<'a>(&'a Inner);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        if self.0.under_way.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.quiet.notify_waiters();
        }
    }
}

impl Router {
    /// A router over a route table.
    pub fn new(env: Arc<Env>, routes: Arc<Routes>, before_call: BeforeCall) -> Self {
        let namespaces = NamespacePermits::new(env.options.permits_namespace, env.options.permit_wait);
        let inner = Inner {
            env,
            routes,
            draining: AtomicBool::new(false),
            under_way: AtomicUsize::new(0),
            quiet: Notify::new(),
            namespaces,
            before_call,
        };
        Self { inner: Arc::new(inner), cause: None }
    }

    /// Returns a handle whose commands change something only if the store still has this commit. Intents are delivered
    /// this way, because a failover of the store may lose the commit that created them.
    pub(crate) fn caused_by(&self, commit: Acknowledged) -> Self {
        Self { inner: Arc::clone(&self.inner), cause: Some(Box::new(commit)) }
    }

    /// The route table.
    pub fn routes(&self) -> &Arc<Routes> {
        &self.inner.routes
    }

    /// Returns the time that the partitions use for their decisions, which follows the store's clock.
    pub fn partition_time(&self) -> TimestampMs {
        self.inner.env.time.now()
    }

    /// Returns the partition that decides a command.
    pub fn partition_of(&self, command: &Command) -> Partition {
        command.subject().partition(&self.inner.env.options.partitions)
    }

    pub(crate) fn env(&self) -> &Env {
        &self.inner.env
    }

    /// Returns the number of partitions that hold executions.
    pub(crate) fn flow_count(&self) -> u16 {
        self.inner.env.options.partitions.num_flow_partitions
    }

    /// Counts a call as in flight until the guard is dropped.
    pub(crate) fn enter(&self) -> InFlightGuard<'_> {
        self.inner.under_way.fetch_add(1, Ordering::AcqRel);
        InFlightGuard(&self.inner)
    }

    /// Returns the local actor of a partition.
    pub(crate) fn handle(&self, partition: Partition) -> EngineResult<PartitionHandle> {
        // The id names a partition that this store does not have, so its execution cannot exist.
        if !self.inner.env.options.partitions.contains(partition) {
            return Err(EngineError::execution_not_found());
        }
        self.inner.routes.get(partition).ok_or(unserved(partition))
    }

    /// Returns true while the node rejects new work, because it is about to stop.
    pub(crate) fn is_draining(&self) -> bool {
        self.inner.draining.load(Ordering::Acquire)
    }

    /// Returns the command's class of permits. Rejects a command that is new work during a drain, or that adds work to
    /// a full store.
    fn admit(&self, command: &Command) -> EngineResult<permits::Class> {
        let class = permits::class(command);
        if class == permits::Class::Outside && self.is_draining() {
            let partition = self.partition_of(command);
            return Err(EngineError::PartitionUnavailable { partition: partition.index, retry_after_ms: 1000 });
        }
        if command.grows() && self.inner.env.backend.is_full() {
            return Err(full());
        }
        Ok(class)
    }

    /// Runs an operation, and returns its outcome once that is durable.
    ///
    /// # Errors
    ///
    /// The operation's own rejection, or an error from overload, an unavailable partition or an unknown outcome.
    pub async fn submit<O: Operation>(&self, operation: O) -> EngineResult<O::Outcome> {
        let reply = self.submit_command(operation.into_command(), O::MINTED).await?;
        O::outcome(reply).map_err(|_| EngineError::bug(BugKind::Panic, "unexpected reply type"))
    }

    /// Like [`Router::submit`], for a command of any type. `minted` is [`Operation::MINTED`]: it is true if the
    /// command's ids were just generated, so that the partition need not look them up.
    pub async fn submit_command(&self, command: Command, minted: bool) -> EngineResult<Reply> {
        // If the caller is a live actor with stored state, commit its changes first, so that this command reveals
        // nothing that could still be lost.
        if let Some(stored) = (self.inner.before_call)() {
            stored.await?;
        }
        let _under_way = self.enter();
        let op = command.name();
        let (reply_to, reply) = oneshot::channel();

        {
            let cleared = self.clear(&command, std::iter::once(&command)).await?;
            let submit = Submit {
                command,
                minted,
                deadline: self.deadline(),
                port: reply_to,
                permit: None,
                cause: self.cause.clone(),
            };
            match cleared {
                Some((handle, permit)) => self.hand(&handle, vec![Submit { permit, ..submit }]),
                // The partition has no actor here. Forward the command to its owner, or wait for one.
                None => Box::pin(self.carry(vec![submit])).await,
            }
        }
        receive(op, reply).await
    }

    /// Refuses claims while the node is being drained.
    ///
    /// # Errors
    ///
    /// `resource_exhausted` of the pool `draining`, and `partition_unavailable` on an isolated node of a cluster.
    pub fn admit_claims(&self) -> EngineResult<()> {
        if self.is_draining() {
            return Err(EngineError::ResourceExhausted { pool: "draining", max: 0, retry_after_ms: Some(1000) });
        }
        // Fail instead of returning no tasks, so that the worker tries another node.
        if self.env().cluster.as_ref().is_some_and(|cluster| cluster.isolation(self.env()).is_some()) {
            return Err(unserved(Partition::flow(0)));
        }
        Ok(())
    }

    /// Sends a command at most once, without reporting its outcome. It still needs a permit.
    ///
    /// # Errors
    ///
    /// Any error that prevents sending the command.
    pub async fn tell(&self, command: Command) -> EngineResult<()> {
        let mut to_forward = Vec::new();
        let _waiting = self.send(vec![(command, false)], None, &mut to_forward).await?;
        if !to_forward.is_empty() {
            // A forwarded command holds no permit here, so waiting for the response is the only backpressure.
            Box::pin(self.carry(to_forward)).await;
        }
        Ok(())
    }

    /// Sends commands to an actor. If it has stopped, they are routed again in a cluster, and fail otherwise.
    fn hand(&self, handle: &PartitionHandle, submits: Vec<Submit>) {
        match handle.hand(submits) {
            Ok(()) => {}
            Err(submits) if self.inner.env.cluster.is_some() => self.pass_on(submits),
            Err(submits) => submits.into_iter().for_each(|submit| drop(submit.port.send(Err(handle.unavailable())))),
        }
    }

    /// Checks that commands of one partition may be sent, and acquires their permits. `first` is the first of them, and
    /// stands for all in the checks.
    ///
    /// Returns their actor and their permits, or `None` if the cluster has to find their owner.
    pub(crate) async fn clear<'c>(
        &self,
        first: &Command,
        commands: impl ExactSizeIterator<Item = &'c Command> + Clone,
    ) -> EngineResult<Option<(PartitionHandle, Option<Permit>)>> {
        let class = self.admit(first)?;
        let partition = self.partition_of(first);
        let count = self.flow_count();
        if partition.index >= count && matches!(first, Command::CreateExecution(_)) {
            let detail = format!(
                "execution_id: there is no partition {}; the store has {count} flow partitions",
                partition.index
            );
            return Err(EngineError::invalid_input(detail));
        }

        let env = &self.inner.env;
        let handle = match self.handle(partition) {
            Ok(handle) => handle,
            // A full store may be the reason why the partition could not be taken again.
            Err(_) if first.grows() && matches!(env.store_health.cause(), Some(StoreError::Full { .. })) => {
                return Err(full());
            }
            Err(EngineError::PartitionUnavailable { .. }) if env.cluster.is_some() => return Ok(None),
            Err(error) => return Err(error),
        };

        let clock = env.clock.as_ref();
        // Take the namespace's permits first, so that a tenant at its own limit holds none that others need.
        let count = commands.len();
        // While the store is slow, new work is throttled by its size.
        let size = if env.commit_allowance.is_reduced() { commands.clone().map(new_work).sum() } else { 0 };
        let share = self.inner.namespaces.acquire(commands, clock).await?;
        if size > 0 {
            Box::pin(env.admit_new_work(size)).await?;
        }
        let permit = match (handle.permits().acquire(class, count, clock).await?, share) {
            (Some(own), Some(share)) => Some(own.and(share)),
            (own, share) => own.or(share),
        };
        Ok(Some((handle, permit)))
    }

    /// Returns the monotonic deadline for a command that is submitted now.
    fn deadline(&self) -> Duration {
        self.inner.env.clock.monotonic() + self.inner.env.options.command_deadline
    }

    /// Sends commands of one partition to its local actor in one message. If there is none, adds them to `to_forward`,
    /// which the caller must pass to `carry`. The flag beside each command is [`Operation::MINTED`].
    async fn send(
        &self,
        commands: Vec<(Command, bool)>,
        deadline: Option<Duration>,
        to_forward: &mut Vec<Submit>,
    ) -> EngineResult<Vec<Waiting<'_>>> {
        let under_way: Vec<_> = commands.iter().map(|_| self.enter()).collect();
        let Some((first, _)) = commands.first() else { return Ok(Vec::new()) };
        let all: Vec<_> = commands.iter().map(|(command, _)| command).collect();
        let (handle, permit) = self.clear(first, all.into_iter()).await?.unzip();
        let mut permit = permit.flatten();
        let deadline = deadline.unwrap_or_else(|| self.deadline());

        let mut submits = Vec::with_capacity(commands.len());
        let mut waiting = Vec::with_capacity(commands.len());
        for ((command, minted), under_way) in commands.into_iter().zip(under_way) {
            let (reply_to, reply) = oneshot::channel();
            let op = command.name();
            // The first command carries the permits of all of them.
            submits.push(Submit {
                command,
                minted,
                deadline,
                port: reply_to,
                permit: permit.take(),
                cause: self.cause.clone(),
            });
            waiting.push(Waiting { op, reply, under_way });
        }

        match handle {
            Some(handle) => self.hand(&handle, submits),
            None => to_forward.extend(submits),
        }
        Ok(waiting)
    }

    /// Runs many commands, batched by partition, and returns their results in the original order.
    ///
    /// The flag beside each command is [`Operation::MINTED`].
    pub async fn submit_bulk(&self, commands: Vec<(Command, bool)>) -> Vec<EngineResult<Reply>> {
        self.submit_bulk_by(commands, None).await
    }

    /// Like [`Self::submit_bulk`], with the monotonic deadline of a forwarded request.
    pub(crate) async fn submit_bulk_by(
        &self,
        commands: Vec<(Command, bool)>,
        deadline: Option<Duration>,
    ) -> Vec<EngineResult<Reply>> {
        let count = commands.len();
        // As in `submit_command`, a live actor's state is stored first.
        if let Some(stored) = (self.inner.before_call)()
            && let Err(error) = stored.await
        {
            return commands.iter().map(|_| Err(error.clone())).collect();
        }

        let mut by_partition: BTreeMap<Partition, Vec<_>> = BTreeMap::new();
        for (index, command) in commands.into_iter().enumerate() {
            by_partition.entry(self.partition_of(&command.0)).or_default().push((index, command));
        }

        let mut answers: Vec<Option<EngineResult<Reply>>> = (0..count).map(|_| None).collect();
        let mut waiting = Vec::with_capacity(count);
        let mut to_forward = Vec::new();
        for (_, group) in by_partition {
            let (indexes, commands): (Vec<_>, Vec<_>) = group.into_iter().unzip();
            match self.send(commands, deadline, &mut to_forward).await {
                Ok(replies) => waiting.extend(indexes.into_iter().zip(replies)),
                Err(error) => {
                    for index in indexes {
                        answers[index] = Some(Err(error.clone()));
                    }
                }
            }
        }
        if !to_forward.is_empty() {
            Box::pin(self.carry(to_forward)).await;
        }

        for (index, Waiting { op, reply, under_way }) in waiting {
            answers[index] = Some(receive(op, reply).await);
            drop(under_way);
        }
        answers.into_iter().map(|answer| answer.unwrap_or(Err(EngineError::OutcomeUnknown { op: "submit" }))).collect()
    }

    /// Asks all local partitions to read the ready work of those lanes that had no worker before. A partition does not
    /// read a lane's queue until then. The result can wait for these reads.
    pub(crate) fn read_lanes(&self, lanes: &[LaneId]) -> LaneReads {
        let (reads, tickets) = self.inner.env.read_order.lanes.want(lanes);
        if !tickets.is_empty() {
            for handle in self.inner.routes.served() {
                // The successor of an actor that has ended reads the wanted lanes itself.
                drop(handle.send(PartitionMsg::ReadLanes(tickets.clone())));
            }
        }
        reads
    }

    /// Starts rejecting new calls from callers without a lease, and waits for the calls in flight.
    ///
    /// # Errors
    ///
    /// `timeout` after `grace`.
    pub async fn drain(&self, grace: Duration) -> EngineResult<()> {
        self.inner.draining.store(true, Ordering::Release);
        let timeout = self.inner.env.clock.sleep(grace);
        let quiet = async {
            loop {
                let notified = self.inner.quiet.notified();
                if self.inner.under_way.load(Ordering::Acquire) == 0 {
                    return;
                }
                notified.await;
            }
        };
        tokio::select! {
            biased;
            () = quiet => Ok(()),
            () = timeout => Err(EngineError::Timeout {
                op: "shutdown_prepare",
                elapsed_ms: u64::try_from(grace.as_millis()).unwrap_or(u64::MAX),
            }),
        }
    }

    /// Accepts all calls again after a drain.
    pub fn undrain(&self) {
        self.inner.draining.store(false, Ordering::Release);
    }
}

/// A command that has been sent, and whose response is still to be received.
struct Waiting<'a> {
    op: &'static str,
    reply: oneshot::Receiver<EngineResult<Reply>>,
    under_way: InFlightGuard<'a>,
}

async fn receive(op: &'static str, reply: oneshot::Receiver<EngineResult<Reply>>) -> EngineResult<Reply> {
    // If the actor stopped while it held the command, the command may or may not have been committed.
    reply.await.map_err(|_| EngineError::OutcomeUnknown { op })?
}
