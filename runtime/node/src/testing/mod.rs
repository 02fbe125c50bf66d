//! Tests handlers on a real node in memory, whose clock skips the time in which nothing happens.
//!
//! ```
//! use leasehold::{HandlerError, Steps, TaskDef, testing};
//! use std::time::Duration;
//!
//! const REMIND: TaskDef<String, String> = TaskDef::new("remind");
//!
//! async fn remind(name: String, steps: Steps) -> Result<String, HandlerError> {
//!     steps.sleep("trial", Duration::from_hours(30 * 24)).await?;
//!     Ok(format!("{name}, your trial has ended"))
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! let text = testing::run_task(REMIND, remind, &"Ann".into()).await.unwrap();
//! assert_eq!(text, "Ann, your trial has ended");
//! # }
//! ```
//!
//! Like assertions, these functions panic when a test cannot go on. The message says what the execution waits for.

mod actors;
mod clock;
mod cluster;
mod ending;
#[doc(hidden)]
pub mod skip;
mod snapshot;
mod tasks;

pub use cluster::TestCluster;
pub use tasks::run_task;

use crate::client::Outcome;
use crate::codec::Codec;
use crate::embed::{EngineHandle, EngineOptions};
use crate::worker::{FleetHealth, IntoHandler};
use crate::{Node, NodeBuilder, Submission, WorkerBuilder};
use clock::SkippingClock;
use leasehold_backend::{Clock, SystemClock};
use leasehold_contract::EngineResult;
use leasehold_core::ids::{ExecutionId, NodeId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::steps::NEVER;
use leasehold_core::time::TimestampMs;
use serde::Serialize;
use serde::de::DeserializeOwned;
use skip::{Skip, Skipped, Skipper, Stop};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

/// The default bound of the real time that one call takes.
const PATIENCE: Duration = Duration::from_secs(30);

/// A duration that is longer than any jump of the clock.
const ENDLESS: Duration = Duration::from_millis(NEVER.0 as u64);

/// Each jump of the clock first asks every partition whether it is idle, so few partitions keep tests fast.
const PARTITIONS: PartitionConfig =
    PartitionConfig { num_flow_partitions: 4, num_budget_partitions: 1, num_quota_partitions: 1 };

/// The kind under which [`run`] submits.
const KIND: &str = "test";

/// Runs one handler on a node of its own, and returns its outcome. Sleeps take no real time.
///
/// A handler that needs children, shared data or a policy takes a [`TestNode`].
///
/// ```
/// # async fn example() -> anyhow::Result<()> {
/// use leasehold::HandlerError;
/// use leasehold::worker::{Json, Payload};
///
/// async fn double(Payload(number): Payload<u64>) -> Result<Json<u64>, HandlerError> {
///     Ok(Json(number * 2))
/// }
///
/// assert_eq!(leasehold::testing::run(double, &21).await.json::<u64>()?, 42);
/// # Ok(())
/// # }
/// ```
pub async fn run<Marker>(handler: impl IntoHandler<Marker>, payload: &(impl Serialize + ?Sized)) -> Outcome {
    let node = TestNode::start().await;
    let worker = node.worker(KIND).on(KIND, handler);
    node.run_alone(worker, node.client().submit_json(KIND, &payload)).await
}

/// Opens a node whose clock jumps. Replaces the builder's options and clock.
async fn open_node(
    mut builder: NodeBuilder,
    clock: Arc<SkippingClock>,
    partitions: PartitionConfig,
) -> EngineResult<Node> {
    // A jump of the clock must not expire the node's lease, or time out a command in progress.
    let options =
        EngineOptions { partitions, node_lease: ENDLESS, command_deadline: ENDLESS, ..EngineOptions::default() };
    builder.keeps_all = true;
    let node = builder.options(options).clock(clock).open().await?;
    leasehold_actors::apps::live::enable_encoding_checks(node.engine());
    Ok(node)
}

/// A [`Node`] for one test. Its clock runs at the usual speed, and jumps on request. Retention removes nothing.
///
/// The methods that wait panic if they cannot make progress, or after 30 s of real time, which you can change with
/// `patience(duration)`. A wait for an execution also panics after skipping 1,000 sleeps, backoffs or other timers. The
/// extra runs that `rerun()` causes do not count as retries.
///
/// The clock does not wait for bulk changes, or for lanes without a worker. `rerun()` also runs each `pure` actor
/// method twice. This type needs the Cargo feature `memory`. If you have turned off the default features, add that
/// feature in `[dev-dependencies]`.
///
/// ```
/// use leasehold::{Steps, TaskDef, testing::TestNode};
/// use std::time::Duration;
///
/// const TRIAL: TaskDef<u64, String> = TaskDef::new("trial");
///
/// async fn trial(days: u64, steps: Steps) -> anyhow::Result<String> {
///     steps.sleep("trial", Duration::from_hours(24 * days)).await?;
///     Ok("expired".to_owned())
/// }
///
/// # #[tokio::main]
/// # async fn main() -> anyhow::Result<()> {
/// let node = TestNode::start().await;
/// node.worker("accounts").task(TRIAL, trial).start().await?;
///
/// let task = node.client().submit_task(TRIAL, &14).await?;
/// assert_eq!(node.output(&task).await?, "expired"); // skips the 14 days
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TestNode {
    node: Node,
    skipper: Skipper,
    patience: Duration,
    /// True if the test goes on after a failed message has paused an actor's mailbox. Otherwise it panics.
    allows_poison: bool,
    codec: Codec,
    /// The nodes of a [`TestCluster`] that have crashed.
    crashed: Vec<NodeId>,
    /// Set only by `start_on`. It closes the node's connections, so that the test's database can be dropped.
    _closer: Option<ShutdownOnDrop>,
}

#[derive(Debug)]
struct ShutdownOnDrop(Node);

impl Drop for ShutdownOnDrop {
    fn drop(&mut self) {
        // Without a runtime, the node's connections have already ended with it.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let node = self.0.clone();
            runtime.spawn(async move { node.shutdown().await });
        }
    }
}

impl Deref for TestNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl TestNode {
    /// Starts a node on an empty store in memory, at the present time.
    pub async fn start() -> Self {
        Self::start_at(SystemClock::default().now()).await
    }

    /// Starts a node whose clock begins at this time, so that a test of dates repeats.
    pub async fn start_at(time: TimestampMs) -> Self {
        let opened = Self::open(Node::builder().memory(), time, true).await;
        opened.unwrap_or_else(|error| panic!("could not start the test node: {error}"))
    }

    /// Starts a node on your test's own PostgreSQL or SQLite database, so that you can submit in a transaction.
    ///
    /// Give each test a new database, as `#[sqlx::test]` does, because the store keeps the skipped time. The node
    /// replaces the builder's options and clock. Dropping it closes its connections, so the database can be dropped.
    ///
    /// ```
    /// # use leasehold::{Node, PostgresOptions, testing::TestNode};
    /// # async fn example(url: &str) {
    /// let node = TestNode::start_on(Node::builder().postgres(PostgresOptions::new(url))).await;
    /// # }
    /// ```
    pub async fn start_on(builder: NodeBuilder) -> Self {
        let opened = Self::open(builder, SystemClock::default().now(), true).await;
        let test = opened.unwrap_or_else(|error| panic!("could not start the test node: {error}"));
        let test = Self { _closer: Some(ShutdownOnDrop(test.node.clone())), ..test };
        assert!(
            test.engine().router().routes().unserved().is_empty(),
            "another node has used this store and was not shut down; give each test a new database"
        );
        test
    }

    /// Opens a node on the builder's store, which no other node may use. Replaces the builder's options and clock.
    /// If `runs` is false, the clock is frozen between its jumps.
    ///
    /// # Errors
    ///
    /// Those of [`NodeBuilder::open`].
    #[doc(hidden)]
    pub async fn open(builder: NodeBuilder, time: TimestampMs, runs: bool) -> EngineResult<Self> {
        let clock = Arc::new(SkippingClock::new(time, runs));
        Ok(Self::new(open_node(builder, clock.clone(), PARTITIONS).await?, clock))
    }

    fn new(node: Node, clock: Arc<SkippingClock>) -> Self {
        Self {
            skipper: Skipper::new(node.engine().clone(), clock),
            node,
            patience: PATIENCE,
            allows_poison: false,
            codec: Codec::new(),
            crashed: Vec::new(),
            _closer: None,
        }
    }

    /// Sets the real time after which a call gives up. The default is 30 seconds.
    #[must_use]
    pub fn patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Sets the codec with which [`Self::outcome`], [`Self::result`] and [`Self::enqueued`] read.
    /// Workers and clients get their own.
    #[must_use]
    pub fn codec(self, codec: Codec) -> Self {
        Self { codec, ..self }
    }

    /// Returns the node's time.
    pub fn now(&self) -> TimestampMs {
        self.engine().env().clock.now()
    }

    /// Waits until no handler or live actor is running, and no worker has work left. It skips no time.
    ///
    /// ```
    /// # use leasehold::TaskDef;
    /// # use leasehold::testing::TestNode;
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(node: TestNode) -> anyhow::Result<()> {
    /// let task = node.client().submit_task(MAIL, &"ann@example.com".into()).await?;
    /// node.settle().await; // your worker has now run the task
    /// # Ok(())
    /// # }
    /// ```
    pub async fn settle(&self) {
        self.advance(Duration::ZERO).await;
    }

    /// Waits as [`Self::settle`] does, and then moves the clock forward by `time`. On the way each timer fires in
    /// order, and the work that it starts runs.
    ///
    /// That includes the timers of live actors. The methods that wait for an execution skip over those instead, and an
    /// overdue timer fires once after each jump of the clock.
    ///
    /// ```
    /// # use leasehold::TaskDef;
    /// # use leasehold::testing::TestNode;
    /// # use std::time::Duration;
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(node: TestNode) -> anyhow::Result<()> {
    /// node.client().submit_task(MAIL, &"ann@example.com".into()).delay(Duration::from_hours(24)).await?;
    /// node.advance(Duration::from_hours(25)).await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn advance(&self, time: Duration) {
        self.skip_or_panic(Skip { by: Some(time), ..Skip::default() }).await;
    }

    /// Like [`Self::advance`], but does not stop at the timers of live actors, so days pass quickly despite a fast tick.
    ///
    /// An overdue timer fires once after each jump of the clock. The timers of tasks and workflows still fire in order.
    ///
    /// ```
    /// # use leasehold::testing::TestNode;
    /// # use std::time::Duration;
    /// # async fn example(node: TestNode) -> anyhow::Result<()> {
    /// node.fast_forward(Duration::from_hours(30 * 24)).await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn fast_forward(&self, time: Duration) {
        self.skip_or_panic(Skip { by: Some(time), passes_actor_timers: true, ..Skip::default() }).await;
    }

    /// Skips time until an execution has ended and its undos have run, and returns its outcome.
    ///
    /// Panics at once if skipping time cannot end it, as when it waits for an approval.
    ///
    /// ```
    /// # use leasehold::ids::ExecutionId;
    /// # use leasehold::testing::TestNode;
    /// # async fn example(node: TestNode, id: ExecutionId) -> anyhow::Result<()> {
    /// assert!(node.outcome(id).await.is_success());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn outcome(&self, id: ExecutionId) -> Outcome {
        self.skip_or_panic(Skip { until: Some(id), ..Skip::default() }).await;
        let outcome = self.client().codec(self.codec.clone()).wait(id, self.patience).await;
        outcome.unwrap_or_else(|error| panic!("could not get the outcome of {id}: {error}"))
    }

    /// Acts as [`Self::outcome`], and reads the result as JSON. Panics with the reason if the execution has failed.
    ///
    /// ```
    /// # use leasehold::ids::ExecutionId;
    /// # use leasehold::testing::TestNode;
    /// # async fn example(node: TestNode, id: ExecutionId) -> anyhow::Result<()> {
    /// assert_eq!(node.result::<String>(id).await, "shipped");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn result<T: DeserializeOwned>(&self, id: ExecutionId) -> T {
        let outcome = self.outcome(id).await;
        assert!(outcome.is_success(), "{}", self.explanation(id).await);
        outcome.json().unwrap_or_else(|error| panic!("the result of {id} does not have the expected type: {error}"))
    }

    /// Skips time, with the lanes and leases to wait for taken from `skip` instead of from this node's workers.
    ///
    /// # Errors
    ///
    /// `execution_not_found`, and `invalid_input` for a time beyond the clock's end.
    #[doc(hidden)]
    pub async fn skip(&self, skip: &Skip) -> EngineResult<Skipped> {
        self.skipper.skip(skip).await
    }

    /// Starts the worker, runs one submission to its end, and shuts the node down.
    async fn run_alone(&self, worker: WorkerBuilder, submission: Submission) -> Outcome {
        worker.start().await.unwrap_or_else(|error| panic!("could not start the worker: {error}"));
        let submitted = submission.send().await.unwrap_or_else(|error| panic!("the submission was rejected: {error}"));
        let outcome = self.outcome(submitted.execution_id).await;
        if !outcome.is_success() {
            // An `Outcome` does not say why it failed, and the node is about to shut down, so print the reason now. The
            // test harness shows this output only if the test fails.
            #[expect(clippy::print_stderr, reason = "the test harness captures only the macro")]
            {
                eprintln!("{}", self.explanation(submitted.execution_id).await);
            }
        }
        self.shutdown().await;
        outcome
    }

    /// Skips with the lanes of the node's workers, and panics unless the goal is met.
    async fn skip_or_panic(&self, mut skip: Skip) {
        let mut fleets: Vec<_> = self.skipper.nodes.engines.iter().flat_map(EngineHandle::fleets).collect();
        fleets.retain(|fleet| fleet.status().health == FleetHealth::Claiming && !fleet.is_paused());
        skip.lanes = Some(fleets.iter().flat_map(|fleet| fleet.options().lanes.clone()).collect());
        skip.wait = self.patience;
        skip.crashed.clone_from(&self.crashed);
        let skipped = self.skip(&skip).await.unwrap_or_else(|error| panic!("could not skip time: {error}"));
        self.panic_if_poisoned().await;
        if !matches!(skipped.stop, Stop::Reached | Stop::Ended) {
            let mut lines = vec![skipped.message];
            if let Some(id) = skip.until.or(skipped.leases.first().map(|held| held.execution_id)) {
                lines.push(self.explanation(id).await);
            }
            panic!("{}", lines.join("\n"));
        }
    }

    async fn explanation(&self, id: ExecutionId) -> String {
        match self.client().explain(id).await {
            Ok(found) => {
                let causes = found.blockers.iter().map(|blocker| format!("\n  {}: {}", blocker.cause, blocker.detail));
                format!("{id} {}{}", found.summary, causes.collect::<Vec<_>>().concat())
            }
            Err(error) => format!("{id} cannot be explained: {error}"),
        }
    }
}
