//! Plays a plan once, and records what its worker, its callers and the store have seen.

use super::clock::pause;
use super::nodes::Nodes;
use super::plan::{Absent, Outage, Plan};
use super::{callers, worker};
use crate::checker;
use crate::sim::world::START;
use crate::sim::{kept, oracle, runtime};
use bytes::Bytes;
use leasehold_actors::EngineHandle;
use leasehold_backend::Clock;
use leasehold_contract::{CreateExecution, CreateQuotaPolicy, EngineResult, Executions, Quotas};
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::state::PublicState;
use leasehold_generators::Dice;
use leasehold_memory::{Costs, Traffic};
use serde_json::json;
use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{LocalSet, spawn_local};
use uuid::Uuid;

pub const LANE: &str = "work";

/// The timeout of the SDKs for a submit, a poll or a report.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(1));

/// The time before the load, in which the nodes share the partitions out over a store without costs.
const WARM_UP: Duration = Duration::from_secs(15);

/// A trial is given up after so long without the end of a task.
const STUCK: Duration = Duration::from_secs(90);

/// One caller's read, with the code of its error.
pub struct Read {
    pub sent: Duration,
    pub ended: Duration,
    pub answer: Result<(), &'static str>,
}

/// The observations of a trial.
#[derive(Default)]
pub struct History {
    pub starts: Vec<(Duration, ExecutionId)>,
    /// The times at which reports got their final answers.
    pub ends: Vec<Duration>,
    /// Those of tasks whose earlier claim has never reached the worker.
    pub reclaimed_ends: Vec<Duration>,
    /// The submitted tasks without such an answer.
    pub open: BTreeSet<ExecutionId>,
    pub reads: Vec<Read>,
    /// The claims in the store's log.
    pub claims: usize,
    /// The stored states of tasks that were reported, and have not completed.
    pub blamed: Vec<PublicState>,
    pub traffic: Traffic,
    pub errors: BTreeMap<&'static str, u64>,
    /// The broken invariants of the store.
    pub violations: Vec<String>,
}

fn by_second(times: impl Iterator<Item = Duration>) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for time in times {
        *counts.entry(time.as_secs()).or_default() += 1;
    }
    counts
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { claims, starts, traffic, errors, .. } = self;
        writeln!(f, "{claims} claims, {} starts, {traffic:?}, {errors:?}", starts.len())?;
        writeln!(f, "  starts by second: {:?}", by_second(starts.iter().map(|(time, _)| *time)))?;
        writeln!(f, "  ends by second: {:?}", by_second(self.ends.iter().copied()))?;
        let answered = self.reads.iter().filter(|read| read.answer.is_ok());
        write!(f, "  reads by second: {:?}", by_second(answered.map(|read| read.ended)))
    }
}

/// A trial that is under way.
pub struct Trial {
    pub plan: Plan,
    pub nodes: Nodes,
    dice: Dice,
    payload: Bytes,
    history: RefCell<History>,
}

/// Plays a plan in a runtime of its own.
pub fn run(plan: &Plan) -> History {
    let mut history = History::default();
    let played = runtime::run(runtime::PATIENCE, async {
        let trial = Rc::new(Trial {
            plan: *plan,
            nodes: Nodes::new(plan),
            dice: Dice::new(!plan.seed),
            payload: vec![0; plan.payload_bytes].into(),
            history: RefCell::default(),
        });
        LocalSet::new().run_until(Box::pin(trial.play())).await;
        trial.nodes.kill().await;
        history = Box::pin(trial.inspect()).await;
    });
    history.violations.extend(played.err().map(str::to_owned));
    history
}

impl Trial {
    /// Returns the time since the start of the load.
    pub fn now(&self) -> Duration {
        self.nodes.clock.monotonic().saturating_sub(WARM_UP)
    }

    pub fn history(&self) -> RefMut<'_, History> {
        self.history.borrow_mut()
    }

    /// Counts the error of an answer.
    pub fn noted<T>(&self, answer: EngineResult<T>) -> EngineResult<T> {
        answer.inspect_err(|error| *self.history().errors.entry(error.code()).or_default() += 1)
    }

    pub fn creation(&self, number: usize) -> CreateExecution {
        let mut policy = match number % 3 {
            1 if self.plan.is_strict => json!({"timeout_policy": {"attempt_timeout_ms": 20_000}}),
            2 if self.plan.is_strict => json!({"max_reclaim_count": 0}),
            _ => json!({}),
        };
        if self.plan.has_quota {
            policy["quota_policy_id"] = json!(QUOTA);
        }
        CreateExecution {
            execution_id: ExecutionId::spread(self.dice.uuid(), &self.nodes.config),
            namespace: Namespace::new("sim"),
            lane_id: LaneId::new(LANE),
            execution_kind: "work".into(),
            input_payload: self.payload.clone(),
            payload_encoding: None,
            priority: 0,
            creator_identity: "sim".into(),
            idempotency_key: None,
            tags: BTreeMap::new(),
            policy_json: Some(policy.to_string().into()),
            delay_until: self.plan.is_delayed.then(|| START.plus(WARM_UP.as_millis() as u64 + 1000)),
            execution_deadline_at: None,
        }
    }

    /// Stores the backlog through a node that then ends, so that no cache holds it.
    async fn fill(&self) -> EngineResult<()> {
        let engine = EngineHandle::start(self.nodes.env(self.nodes.connect())).await.expect("a store without faults");
        engine
            .create_quota_policy(CreateQuotaPolicy { max_concurrent: 10_000, ..CreateQuotaPolicy::new(QUOTA) })
            .await?;
        let creates = (0..self.plan.backlog).map(|number| engine.create_execution(self.creation(number)));
        for created in futures::future::try_join_all(creates).await? {
            self.history().open.insert(created.execution_id());
        }
        engine.shutdown().await;
        Ok(())
    }

    async fn play(self: &Rc<Self>) {
        self.fill().await.expect("a store without faults");
        self.nodes.start(Costs::of_trip(Duration::ZERO)).await;
        self.nodes.clock.sleep_until(WARM_UP).await;
        assert!(self.nodes.are_balanced(), "the nodes have no equal shares");
        self.nodes.backends.borrow().iter().for_each(|backend| backend.wire().set_costs(self.plan.costs));
        spawn_local(worker::poll(self.clone()));
        if let Some(callers) = self.plan.callers {
            let known = *self.history().open.first().expect("each plan has a backlog");
            spawn_local(callers::arrive(self.clone(), callers, known));
        }
        if let Some(outage) = self.plan.outage {
            self.suffer(outage).await;
        }
        pause(self.plan.load_ends().saturating_sub(self.now())).await;
        let began = self.now();
        while self.is_draining(began) {
            pause(Duration::from_millis(500)).await;
        }
    }

    fn is_draining(&self, since: Duration) -> bool {
        let history = self.history();
        !history.open.is_empty() && self.now() < history.ends.last().map_or(since, |end| since.max(*end)) + STUCK
    }

    async fn suffer(&self, outage: Outage) {
        pause(outage.from).await;
        match outage.of {
            Absent::Store => {
                self.nodes.backends.borrow().iter().for_each(|backend| backend.wire().stall(outage.length));
                pause(outage.length).await;
            }
            Absent::Nodes => {
                self.nodes.kill().await;
                pause(outage.length).await;
                self.nodes.start(self.plan.costs).await;
            }
        }
    }

    /// Completes the history from the store, which is at rest.
    async fn inspect(&self) -> History {
        let mut history = self.history.take();
        let store = self.nodes.connect();
        let report = checker::check_store(&*store, self.plan.partitions).await;
        history.violations.extend(report.violations.iter().map(ToString::to_string));
        let log = oracle::read_log(&*store, self.plan.partitions).await;
        let is_claim = |fact: &&Fact| {
            matches!(fact, Fact::Lease { what: LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. }, .. })
        };
        history.claims = log.iter().flat_map(|logged| &logged.event.facts).filter(is_claim).count();
        let executions = kept::executions(&*store, self.plan.partitions).await;
        let reported = history.starts.iter().filter(|(_, id)| !history.open.contains(id));
        let states = reported.map(|(_, id)| executions[id].vector().public_state());
        history.blamed = states.filter(|state| *state != PublicState::Completed).collect();
        for traffic in self.nodes.backends.borrow().iter().map(|backend| backend.wire().traffic()) {
            history.traffic.rows += traffic.rows;
            history.traffic.bytes += traffic.bytes;
            history.traffic.logins += traffic.logins;
            history.traffic.timeouts += traffic.timeouts;
        }
        history
    }
}
