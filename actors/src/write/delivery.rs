//! Delivers claimed tasks from a partition to the worker that asked for them.
//!
//! A poll asks for tasks by offering credits to the [dispatcher](super::dispatcher).
//!
//! The caller may disconnect after the partition has sent a task, which would leave that task leased to nobody. So each
//! poll or claim receives its tasks through a [`PollInbox`] or a [`ClaimInbox`]. Dropping one returns its tasks to the
//! queue, as if they had not been claimed. Meanwhile the caller may retry its request and find the same leases. The
//! partition decides that race, so a task is either requeued or delivered, never both.

use crate::env::Env;
use crate::supervision::Role;
use crate::write::dispatcher::{DispatcherHandle, WorkerKey, WorkerSpec};
use crate::write::messages::{ClaimRequest, ClaimSink, PartitionMsg};
use crate::write::poll_budget::PollBudget;
use crate::write::router::Router;
use futures::future::try_join_all;
use leasehold_contract::{EngineResult, Task};
use leasehold_core::command::{ClaimedExecution, Command, Operation, SettleDelivery};
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The size limit of one poll response, counting payloads, tags, suspensions, steps and actor data.
const POLL_BYTES_MAX: usize = 16 << 20;

/// The nodes of a cluster divide [`POLL_BYTES_MAX`]. Each gets at least this much, which fits the largest payload.
const NODE_BYTES_MIN: usize = 2 << 20;

/// The minimum time that a poll waits for its claims in flight. `services/leases/work.rs` passes it to
/// [`PollInbox::collect`], and so does `cluster/remote_claims.rs` for a peer's poll.
pub(crate) const CLAIMS_WAIT: Duration = Duration::from_millis(100);

/// Replaces [`CLAIMS_WAIT`] for a poll whose `max_wait` is 0. It is longer, because such a poll has not waited for a
/// first task, so all of its claims are still in flight.
pub(crate) const IMMEDIATE_CLAIMS_WAIT: Duration = Duration::from_secs(1);

/// The sequential store calls that a claim may need: two loads, and the commits of its quota and of the claim itself,
/// each of which may queue behind another commit.
const CLAIM_COMMITS: u32 = 6;

/// The longest wait on a slow store. A poll may wait twice, and workers allow it 30 s beyond `max_wait`.
pub(crate) const CLAIMS_WAIT_MAX: Duration = Duration::from_secs(10);

/// Returns the time to wait for claims in flight: at least `least`, and on a slow store up to a third of their lease.
///
/// A claim that finishes later is requeued. That costs another commit, so a fixed wait would overload a slow store.
pub(crate) fn claims_wait(env: &Env, least: Duration, lease_ttl_ms: u64) -> Duration {
    // The size limits of commits and loads are reduced while the store is slow. A claim can then queue behind any
    // number of store calls.
    let has_queues = env.commit_allowance.is_reduced() || env.loads.allowance.is_reduced();
    // The age of the oldest commit that is still running.
    let running = env.stalls.oldest().map_or(Duration::ZERO, |sent| env.clock.monotonic().saturating_sub(sent));
    // Estimate one store call from the recent commits, the recent loads, and that running commit.
    let slowest = env.pace.call_time().max(env.loads.pace.call_time()).max(running);

    let expected = if has_queues { Duration::MAX } else { slowest * CLAIM_COMMITS };
    expected.min(longest_wait(lease_ttl_ms)).max(least)
}

/// Returns the upper bound of a wait for claims. It leaves the worker at least two thirds of its lease.
fn longest_wait(lease_ttl_ms: u64) -> Duration {
    Duration::from_millis(lease_ttl_ms / 3).min(CLAIMS_WAIT_MAX)
}

/// Counts the leading tasks that fit into one poll response.
pub(crate) fn count_fitting(tasks: &[Task]) -> usize {
    let mut bytes = 0;
    let fits = |task: &&Task| {
        bytes += task.payload.len() + task.tags.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        bytes += task.suspension.as_deref().map_or(0, crate::write::last_suspension::bytes);
        bytes += task.steps.as_ref().map_or(0, crate::write::task_steps::bytes);
        bytes += task.actor.as_ref().map_or(0, |actor| actor.size());
        bytes <= POLL_BYTES_MAX
    };
    tasks.iter().take_while(fits).count()
}

/// Receives the tasks of one poll.
pub(crate) struct PollInbox {
    router: Router,
    dispatcher: DispatcherHandle,
    worker: WorkerKey,
    /// The number of tasks that this poll requested from the dispatcher.
    credits: u32,
    tasks: mpsc::Receiver<Vec<Task>>,
    /// Tasks received so far. Any that are not taken return to the queue.
    held: Vec<Task>,
    /// The bytes left in the response. Closing it drops the claims that have not reserved their space yet.
    pub room: PollBudget,
}

impl PollInbox {
    /// Creates an inbox that receives from `tasks`, without registering a worker with the dispatcher.
    pub(crate) fn new(router: Router, dispatcher: DispatcherHandle, tasks: mpsc::Receiver<Vec<Task>>) -> Self {
        let nodes = 1 + router.env().cluster.iter().flat_map(|cluster| cluster.peers()).count();
        let room = PollBudget::new((POLL_BYTES_MAX / nodes).max(NODE_BYTES_MIN));
        Self { router, dispatcher, worker: WorkerKey::NONE, credits: 0, tasks, held: Vec::new(), room }
    }

    /// Asks the dispatcher for up to `credits` tasks. `prefetch` of them are beyond the worker's free slots.
    pub(crate) fn open(
        router: Router,
        dispatcher: DispatcherHandle,
        spec: WorkerSpec,
        credits: u32,
        prefetch: u32,
    ) -> Self {
        let (sink, tasks) = mpsc::channel(credits as usize);
        let mut inbox = Self::new(router, dispatcher, tasks);
        inbox.credits = credits;
        inbox.worker = inbox.dispatcher.open_within(Some(inbox.room.clone()), spec, sink, credits, prefetch);
        inbox
    }

    /// Waits for the first tasks, or until the dispatcher is gone.
    pub(crate) async fn first(&mut self) {
        self.held.extend(self.tasks.recv().await.unwrap_or_default());
    }

    /// Stops requesting tasks, and waits for the claims in flight so that their tasks need not be requeued.
    pub(crate) async fn claimed(&mut self) {
        self.dispatcher.close(self.worker);
        while let Some(more) = self.tasks.recv().await {
            self.held.extend(more);
        }
    }

    /// Like [`Self::claimed`], with a timeout that adapts to the store's latency (see [`claims_wait`]).
    ///
    /// `min_wait` is [`CLAIMS_WAIT`] or [`IMMEDIATE_CLAIMS_WAIT`]. The call returns early once no claim is in flight.
    /// Otherwise it waits twice:
    ///
    /// 1. If no task has arrived yet, it waits for the first one, for up to [`longest_wait`].
    /// 2. It waits for the others, for the time that [`claims_wait`] gives. Claims that are still undecided at a cutoff
    ///    are dropped, while those that are already committing get the remaining time.
    pub(crate) async fn collect(&mut self, mut min_wait: Duration, lease_ttl_ms: u64) {
        // The number of tasks that the dispatcher has already asked partitions for.
        let spent = self.dispatcher.withdraw(self.worker).map_or(0, |left| self.credits.saturating_sub(left));
        let router = self.router.clone();
        let clock = &router.env().clock;
        let max_wait = longest_wait(lease_ttl_ms);

        // Wait for the first task, and allow the others twice as long as it took.
        if self.held.is_empty() {
            let began = clock.monotonic();
            tokio::select! {
                biased;
                () = self.first() => min_wait = min_wait.max(max_wait.min(2 * clock.monotonic().saturating_sub(began))),
                () = clock.sleep(max_wait) => self.room.close(),
            }
        }

        let began = clock.monotonic();
        // A claim that is decided after this cutoff would commit too late. The cutoff is a third of the longest wait,
        // which leaves the rest for the commit. Closing `room`, the response's byte budget, drops the undecided claims
        // without a write.
        let cutoff = (max_wait / 3).max(IMMEDIATE_CLAIMS_WAIT);
        loop {
            // Allow the maximum until half of the tasks have arrived. The first few do not show how long a large claim
            // takes, especially on another node.
            let most_are_missing = 2 * self.held.len() < spent as usize;
            let at_least = if most_are_missing { min_wait.max(max_wait) } else { min_wait };
            let wait = claims_wait(router.env(), at_least, lease_ttl_ms);
            let waited = clock.monotonic().saturating_sub(began);
            if waited >= wait.min(cutoff) {
                self.room.close();
            }
            if waited >= wait {
                return;
            }

            // Sleep until the cutoff or the end of the wait. Each arriving task wakes the loop, which computes the wait
            // again.
            let next = if waited < cutoff { wait.min(cutoff) } else { wait };
            tokio::select! {
                biased;
                more = self.tasks.recv() => match more {
                    Some(more) => self.held.extend(more),
                    None => return,
                },
                () = clock.sleep_until(began + next) => {}
            }
        }
    }

    /// Returns the received tasks that fit into one response, highest priority first. `Drop` requeues the rest.
    pub(crate) fn take(mut self) -> Vec<Task> {
        let mut tasks = self.close_and_drain();
        tasks.sort_by_key(|task| std::cmp::Reverse(task.priority));
        self.held = tasks.split_off(count_fitting(&tasks));
        tasks
    }

    fn close_and_drain(&mut self) -> Vec<Task> {
        self.dispatcher.close(self.worker);
        self.room.close();
        self.tasks.close();
        while let Ok(more) = self.tasks.try_recv() {
            self.held.extend(more);
        }
        std::mem::take(&mut self.held)
    }
}

impl Drop for PollInbox {
    fn drop(&mut self) {
        let left = self.close_and_drain();
        give_back(&self.router, left);
    }
}

/// Receives the tasks of one claim.
pub(crate) struct ClaimInbox {
    router: Router,
    reply: oneshot::Receiver<EngineResult<Vec<Task>>>,
}

impl ClaimInbox {
    /// Creates an inbox and the sink for the partition. The sink returns the tasks if the inbox has been dropped.
    pub(crate) fn new(router: Router) -> (Self, ClaimSink) {
        let (reply_to, reply) = oneshot::channel();
        let sink: ClaimSink = Box::new(move |result| match reply_to.send(result) {
            Ok(()) | Err(Err(_)) => Vec::new(),
            Err(Ok(undelivered)) => undelivered,
        });
        (Self { router, reply }, sink)
    }

    /// Waits for the tasks.
    pub(crate) async fn tasks(mut self) -> EngineResult<Vec<Task>> {
        (&mut self.reply).await.map_err(|_| EngineError::OutcomeUnknown { op: "claim" })?
    }
}

impl Drop for ClaimInbox {
    fn drop(&mut self) {
        self.reply.close();
        if let Ok(Ok(left)) = self.reply.try_recv() {
            give_back(&self.router, left);
        }
    }
}

impl Router {
    /// Claims from one partition.
    ///
    /// # Errors
    ///
    /// `partition_unavailable`, `outcome_unknown`.
    pub async fn claim_from(&self, partition: Partition, request: ClaimRequest) -> EngineResult<Vec<Task>> {
        // A graceful shutdown waits until this guard is dropped.
        let _under_way = self.enter();
        self.admit_claims()?;
        let handle = self.handle(partition)?;
        let (inbox, sink) = ClaimInbox::new(self.clone());
        handle.send(PartitionMsg::Claim(Box::new(request), sink))?;
        inbox.tasks().await
    }

    /// Claims one execution, trying every partition of this node once from `start` on.
    ///
    /// # Errors
    ///
    /// The last error, if no partition had work and at least one failed.
    pub async fn claim_one(&self, start: u16, request: ClaimRequest) -> EngineResult<Option<Task>> {
        let count = self.flow_count().max(1);
        let mut failed = None;
        for step in 0..count {
            let partition = ((u32::from(start) + u32::from(step)) % u32::from(count)) as u16;
            // Skip the partitions that other nodes own.
            if self.env().cluster.is_some() && self.routes().get(Partition::flow(partition)).is_none() {
                continue;
            }

            let request = ClaimRequest { max: 1, ..request.clone() };
            match self.claim_from(Partition::flow(partition), request).await {
                Ok(mut tasks) => {
                    if let Some(task) = tasks.pop() {
                        return Ok(Some(task));
                    }
                }
                Err(error) => failed = Some(error),
            }
        }
        failed.map_or(Ok(None), Err)
    }
}

/// Counts an undelivered task in the metrics, and returns the command that requeues it.
pub(crate) fn undelivered(router: &Router, claimed: &ClaimedExecution) -> Command {
    router.env().meters.totals().undelivered += 1;
    let execution_id = claimed.execution_id;
    let fence = claimed.fence();
    SettleDelivery { execution_id, fence, is_delivered: false }.into_command()
}

/// The time for which a give-back is retried while its partition has no owner, as after a restart of the store.
const GIVE_BACK_MAX: Duration = Duration::from_secs(30);
const GIVE_BACK_PAUSE: Duration = Duration::from_millis(500);

/// Returns claimed tasks to their queue.
pub(crate) fn give_back(router: &Router, tasks: Vec<Task>) {
    if tasks.is_empty() {
        return;
    }
    // Without a runtime the engine has shut down, so the leases are left to expire.
    if tokio::runtime::Handle::try_current().is_err() {
        return;
    }

    let scope = &router.env().tasks;
    for task in tasks {
        let router = router.clone();
        let command = undelivered(&router, &task.claimed);
        let execution_id = task.claimed.execution_id;
        scope.spawn(Role::Request, async move {
            let env = router.env();
            let until = env.clock.monotonic() + GIVE_BACK_MAX;
            // `false` says that the command's ids are not newly generated, so the partition must look them up.
            while let Err(error) = router.submit_command(command.clone(), false).await {
                tracing::debug!(%execution_id, %error, "could not requeue an undelivered task");
                let may_pass = error.is_retryable() || matches!(error, EngineError::OutcomeUnknown { .. });
                if !may_pass || env.terms.node_ended.is_set() || env.clock.monotonic() >= until {
                    break;
                }
                env.clock.sleep(GIVE_BACK_PAUSE).await;
            }
        });
    }
}

/// Marks an earlier request's tasks as delivered to its retry, so that they can no longer be requeued as undelivered.
///
/// Returns the tasks whose lease is still held.
pub(crate) async fn redeliver(router: &Router, tasks: Vec<Task>) -> EngineResult<Vec<Task>> {
    let settle = |task: Task| async move {
        let execution_id = task.claimed.execution_id;
        let fence = task.claimed.fence();
        let is_held = router.submit(SettleDelivery { execution_id, fence, is_delivered: true }).await?;
        EngineResult::Ok(is_held.then_some(task))
    };
    Ok(try_join_all(tasks.into_iter().map(settle)).await?.into_iter().flatten().collect())
}
