//! Defines the messages to a partition actor and the handle that sends them.
//!
//! The actor never awaits the store, so the results of its background reads and commits also arrive as messages. Each
//! has a `generation`, which counts the partition's loads, so that the actor can ignore results from before a reload.
//!
//! Claims and scans address a [group](leasehold_backend::ReadyGroup) of ready executions. They give positions in its
//! queue as a [rank](leasehold_core::record::Execution::rank), and priorities as a
//! [band](leasehold_core::record::band).

use crate::reads::lanes::LaneTicket;
use crate::write::admission_queue::QueuePosition;
use crate::write::commit_queue::CommitOutcome;
use crate::write::dispatcher::Demand;
use crate::write::gather::Round;
use crate::write::permits::{Permit, Permits};
use leasehold_backend::{Acknowledged, DueEntry, Loaded, ReadyGroup, StoreResult, Taken, Wanted};
use leasehold_contract::{EngineResult, Task};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::{Command, Reply};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{LaneId, RequestId, WorkerId, WorkerInstanceId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, Execution, Holder, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use ractor::ActorRef;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use uuid::Uuid;

/// A command with the channel for its response.
pub struct Submit {
    /// The command to decide.
    pub command: Command,
    /// True if its ids were just generated, so that nothing can be stored under them yet.
    pub minted: bool,
    /// The monotonic time after which the command fails with a timeout instead of being decided.
    pub deadline: Duration,
    /// The reply channel. Dropping it fails the caller's request.
    pub port: oneshot::Sender<EngineResult<Reply>>,
    /// Counts toward the limit on pending commands until it is dropped.
    pub permit: Option<Permit>,
    /// For the delivery of an intent, a commit of its sender that the store must still have.
    pub(crate) cause: Option<Box<Acknowledged>>,
}

/// A claim for a worker: any work of these lanes that it can do.
#[derive(Clone, Debug)]
pub struct ClaimRequest {
    /// The lanes that the worker serves.
    pub lanes: Vec<LaneId>,
    /// The worker's name, which stays the same when its process restarts.
    pub worker_id: WorkerId,
    /// The id of this worker process.
    pub worker_instance_id: WorkerInstanceId,
    /// Says whether the worker runs inside a node or connects from outside.
    pub holder: Holder,
    /// The worker's capabilities.
    pub capabilities: CapabilitySet,
    /// Duration of each lease.
    pub lease_ttl_ms: u64,
    /// The id of the poll request, if the worker polls.
    pub request_id: Option<RequestId>,
    /// The most executions to claim.
    pub max: u32,
    /// Restricts the claim to the group that the dispatcher chose.
    pub group: Option<Arc<ReadyGroup>>,
    /// The least urgent [band](leasehold_core::record::band) that it may take. For any later band, more urgent work is
    /// waiting in another partition.
    pub floor: i64,
    /// The last rank that it may take. A later one would pass too much older work.
    pub(crate) horizon: i64,
    /// The highest [`Demand`] that a claimed execution may have. A claim for a free slot allows any execution, and a
    /// prefetch only those that can wait in the worker.
    pub(crate) allows: Demand,
    /// Its position in the admission queue of claims that may compete for a quota.
    pub position: Option<Arc<QueuePosition>>,
    /// A guard that makes a committer wait until this claim has reached its partition (see `gather.rs`).
    pub(crate) round: Option<Round>,
    /// Counts toward the limit on claims in flight, which applies while the store is slow, until it is dropped.
    pub(crate) in_flight: Option<Arc<dyn std::fmt::Debug + Send + Sync>>,
    /// The space left in the response to its poll.
    pub(crate) room: Option<crate::write::poll_budget::PollBudget>,
}

/// A key of a quota policy, such as a customer, whose quota has refused a claim.
#[derive(Debug)]
pub struct FullKey {
    /// The group of the refused execution.
    pub(crate) group: ReadyGroup,
    /// The band of the refused execution. A more urgent one may still get room.
    pub(crate) band: i64,
    pub(crate) refusal: leasehold_core::command::limits::Refusal,
}

/// Receives the tasks of a claim once they are durable. Returns those that it could not deliver.
pub type ClaimSink = Box<dyn FnOnce(EngineResult<Vec<Task>>) -> Vec<Task> + Send>;

/// Receives an execution when it has ended.
pub type Watcher = oneshot::Sender<EngineResult<Arc<Execution>>>;

/// The result of a reconciler's job.
pub enum Report {
    /// The target partition, and the number of intents that it has stored.
    Delivered(Partition, EngineResult<usize>),
    /// A maintenance pass over the budgets and quotas has ended. Holds the time of the next one.
    Tended(EngineResult<Option<TimestampMs>>),
    /// The due timers were fired. Holds the time of the next job, and the last error if any.
    Fired(Option<TimestampMs>, Option<EngineError>),
    /// The ids of the stored quotas were read.
    Listed(EngineResult<Vec<Uuid>>),
}

/// A message to a partition actor.
pub enum PartitionMsg {
    /// Commands, decided in order and staged together.
    Commands(Vec<Submit>),
    /// A worker wants work.
    Claim(Box<ClaimRequest>, ClaimSink),
    /// Records and blobs came from the store.
    Loaded {
        /// The keys asked for.
        keys: Vec<RecordKey>,
        /// The blobs asked for.
        blobs: Vec<BlobKey>,
        /// The loaded records and blobs.
        result: StoreResult<Loaded>,
        /// The partition's generation at the time of the request.
        generation: u64,
    },
    /// Ready executions were read before their claims.
    ReadAhead {
        /// The number of the read.
        number: u64,
        /// The keys and blobs asked for.
        wanted: Wanted,
        /// The loaded records and blobs.
        result: StoreResult<Loaded>,
    },
    /// A ready window's scan has ended.
    ReadyScanned {
        /// The group that was scanned.
        group: Arc<ReadyGroup>,
        /// Number of executions requested.
        asked: usize,
        /// The executions found.
        result: StoreResult<Vec<Arc<Execution>>>,
        /// The partition's generation at the time of the request.
        generation: u64,
    },
    /// A scan for the next timers of executions has ended.
    DueScanned {
        /// Number of timers requested.
        asked: usize,
        /// The timers found.
        result: StoreResult<Vec<DueEntry>>,
        /// The partition's generation at the time of the request.
        generation: u64,
    },
    /// Active leases and ready groups were read at the start of a generation.
    Recovered {
        /// The recovered state.
        result: StoreResult<Recovered>,
        /// The partition's generation at the time of the request.
        generation: u64,
    },
    /// A commit has ended.
    Settled {
        /// Its number in this partition.
        commit: u64,
        /// The commit's outcome.
        settled: CommitOutcome,
        /// The generation that staged the commit.
        generation: u64,
    },
    /// A page of timers has been read, so that they can be shifted after the clock has jumped.
    Swept {
        /// The page.
        result: StoreResult<Vec<DueEntry>>,
        /// The number of the pass over the timers (the *sweep*) that requested the page.
        round: u64,
    },
    /// These lanes have their first worker, so the partition must read their queues. Dropping a ticket reports that it
    /// has done so.
    ReadLanes(Vec<LaneTicket>),
    /// The router now knows this actor. The partition must read the lanes that got their first worker before that.
    Routed,
    /// A page has been read for the *census*, the scan that counts the stored executions for the metrics.
    Census {
        /// The executions of this partition.
        page: Vec<Arc<Execution>>,
        /// The cursor up to which the census has read with this page.
        edge: crate::shared::meters::CensusCursor,
        /// The reply channel, which is notified when the page is counted.
        port: oneshot::Sender<()>,
    },
    /// Runs the watchdog, which counts stuck executions by reason.
    Stuck(oneshot::Sender<Option<[(&'static str, u64); 4]>>),
    /// Requests a description of what the partition is doing and waiting for, for the test kit.
    Snapshot(oneshot::Sender<PartitionSnapshot>),
    /// A claim's request to a budget or a quota has ended.
    AdmissionReplied {
        /// Its result.
        reply: Box<crate::write::limits::AdmissionReply>,
        /// The partition's generation at the time of the request.
        generation: u64,
    },
    /// A reconciler has finished a job.
    Reconciled {
        /// Its result.
        report: Box<Report>,
        /// The reconciler that ran the job.
        child: ractor::ActorId,
    },
    /// The next timer may be due.
    Tick,
    /// Continues the unfinished work on flows.
    Advance,
    /// Requests a lease's current expiry, including the renewals that were confirmed but are not stored yet.
    LeaseExpiresAt(Uuid, oneshot::Sender<Option<TimestampMs>>),
    /// Requests the executions that a poll request has claimed and still holds, so that its retry can find them.
    ClaimedBefore(RequestId, oneshot::Sender<Vec<Uuid>>),
    /// Subscribes to the end of an execution.
    Watch(Uuid, Watcher),
    /// Holds back the ready executions of a quota key that has reached its limit.
    SetAside(Arc<FullKey>),
    /// The stored work of a group will be claimed soon. Includes the approximate bytes per execution.
    Upcoming(Arc<ReadyGroup>, usize),
    /// Sends all queue summaries to the dispatcher again, and runs the periodic housekeeping.
    Advertise,
    /// Reloads the partition, because the stored index was repaired.
    Reload,
    /// Requests the period in which this node is the partition's only owner, which live actors run in. The reply
    /// channel is dropped if the partition is not being served.
    OwnershipTerm(oneshot::Sender<crate::apps::ownership_term::OwnershipTerm>),
    /// Hand the partition over. The reply channel receives its epoch once all changes are durable.
    Give(oneshot::Sender<u64>),
    /// Panic inside the actor, so that a test sees it recover.
    #[cfg(any(test, feature = "chaos"))]
    Panic,
}

impl std::fmt::Debug for PartitionMsg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PartitionMsg")
    }
}

/// A handle for sending messages to a partition actor.
#[derive(Clone)]
pub struct PartitionHandle {
    partition: Partition,
    actor: ActorRef<PartitionMsg>,
    permits: Arc<Permits>,
}

impl PartitionHandle {
    /// A handle to a running actor.
    pub fn new(partition: Partition, actor: ActorRef<PartitionMsg>, permits: Arc<Permits>) -> Self {
        Self { partition, actor, permits }
    }

    /// Returns the permits that bound the number of commands in this actor's mailbox.
    pub fn permits(&self) -> &Arc<Permits> {
        &self.permits
    }

    /// Sends a message.
    ///
    /// # Errors
    ///
    /// `partition_unavailable` when the actor is gone.
    pub fn send(&self, message: PartitionMsg) -> Result<(), EngineError> {
        self.actor.cast(message).map_err(|_| self.unavailable())
    }

    /// Sends commands. Returns them if the actor is gone.
    pub(crate) fn hand(&self, submits: Vec<Submit>) -> Result<(), Vec<Submit>> {
        self.actor.cast(PartitionMsg::Commands(submits)).map_err(|error| match error {
            ractor::MessagingErr::SendErr(PartitionMsg::Commands(submits)) => submits,
            _ => Vec::new(),
        })
    }

    /// Returns the error for callers while the actor is not running.
    pub fn unavailable(&self) -> EngineError {
        EngineError::PartitionUnavailable { partition: self.partition.index, retry_after_ms: 100 }
    }
}

/// The state of a partition between two messages.
#[derive(Clone, Debug)]
pub struct PartitionSnapshot {
    /// True while a load, a commit, a delivery or a step of a flow is under way.
    pub is_busy: bool,
    /// The number of loads so far, and the number of the commit with the latest staged change. If both are equal in two
    /// snapshots, the partition has not changed in between.
    pub version: (u64, u64),
    /// The time at which work is next due, apart from the expiry of leases.
    pub timer: Option<TimestampMs>,
    /// The monotonic time at which the actor wakes next. It may have nothing to do then.
    pub alarm: Option<Duration>,
    /// The leased executions, each with the expiry that its worker was last told.
    pub leased: Vec<(Arc<Execution>, TimestampMs)>,
    /// The lanes that have work to hand out.
    pub ready: Vec<LaneId>,
}

/// The state that recovery loads from the store.
#[derive(Debug)]
pub struct Recovered {
    /// Undelivered intents, the first stored timer and the first alarm of a limit.
    pub(crate) outbound: Vec<Record>,
    /// The new epoch, where one was taken.
    pub(crate) taken: Option<Taken>,
    /// Active executions, with their leases.
    pub(crate) active: Vec<Arc<Execution>>,
    /// Which ready groups exist.
    pub(crate) groups: Vec<ReadyGroup>,
    /// The first timers of executions.
    pub(crate) due: Vec<DueEntry>,
    /// Records of unfinished work on flows.
    pub(crate) flows_left: Vec<Record>,
    /// The settings of lanes that are or were fair, which means that keys such as tenants alternate in them.
    pub(crate) shares: Vec<Arc<leasehold_core::record::LaneShares>>,
    /// The stored counts of ended executions.
    pub(crate) ended: Option<Arc<leasehold_core::retention::EndedCounts>>,
    /// True if the partition has never had an owner, so nothing had to be read.
    pub(crate) empty: bool,
}
