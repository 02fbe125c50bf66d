//! Defines the executions of the load and their handlers.

use super::time;
use crate::Fallible;
use bytes::Bytes;
use leasehold::steps::waits::How;
use leasehold::worker::Payload;
use leasehold::{Data, HandlerError, Issued, RemoteWorker, Steps, TaskInfo, TimeoutBehavior, Wait};
use leasehold_contract::{CreateExecution, DeliverSignal, FlowEdgeSpec, FlowNodeSpec, FlowSpec, PollTasks};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::{
    DEFAULT_MAX_SIGNALS_PER_EXECUTION, DEFAULT_SIGNAL_DEDUP_TTL_MS, DEFAULT_SIGNAL_ENCODING,
};
use leasehold_core::ids::{ExecutionId, FlowId, LaneId, Namespace, WorkerId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::sync::mpsc;
use uuid::Uuid;

/// The lane and the namespace of the load.
pub const LANE: &str = "load";

const RETRIES: &str = r#"{"retry_policy":{"max_retries":2,"backoff":{"type":"fixed","delay_ms":200}}}"#;

/// The behavior of an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Completes at once.
    Plain,
    /// Is submitted twice under one key, at two nodes.
    Keyed,
    /// Fails twice, then completes.
    Retried,
    /// Fails for good.
    Doomed,
    /// Runs long enough to renew its lease.
    Slow,
    /// Is one of the four members of a flow.
    Member,
    /// Suspends for a time.
    Paused,
    /// Suspends until a client sends a signal.
    Signalled,
    /// Completes at once, and is then the target of a partition's probes.
    Probed,
    /// Is claimed, renewed, failed and completed by single calls, whose responses enter the ledger.
    Manual,
}

impl Kind {
    /// Returns the kind of the submission with this number.
    pub const fn of(number: u64) -> Self {
        match number % 25 {
            0 | 5 | 10 | 15 | 20 => Self::Keyed,
            1 | 13 => Self::Retried,
            3 => Self::Doomed,
            7 => Self::Slow,
            11 => Self::Member,
            17 => Self::Paused,
            9 | 22 => Self::Signalled,
            _ => Self::Plain,
        }
    }

    /// Returns the name of its handler.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Keyed => "keyed",
            Self::Retried => "retried",
            Self::Doomed => "doomed",
            Self::Slow => "slow",
            Self::Member => "member",
            Self::Paused => "paused",
            Self::Signalled => "signalled",
            Self::Probed => "probed",
            Self::Manual => "manual",
        }
    }
}

/// Returns the result of a [`Kind::Manual`] execution under one lease.
pub(super) fn manual_result(id: ExecutionId, epoch: u64) -> String {
    format!("{id} under {epoch}")
}

pub(super) fn signal_result(number: &str, was_signalled: bool) -> String {
    format!("{number} {}", if was_signalled { "signalled" } else { "timed out" })
}

/// Returns an execution in the load's lane, whose payload is its number.
pub fn create(kind: Kind, number: u64, execution_id: ExecutionId) -> CreateExecution {
    CreateExecution {
        execution_id,
        namespace: Namespace::new(LANE),
        lane_id: LaneId::new(LANE),
        execution_kind: kind.as_str().into(),
        input_payload: number.to_string().into(),
        payload_encoding: None,
        priority: 0,
        creator_identity: LANE.into(),
        idempotency_key: None,
        tags: BTreeMap::new(),
        policy_json: (kind == Kind::Retried).then(|| Bytes::from_static(RETRIES.as_bytes())),
        delay_until: None,
        execution_deadline_at: None,
    }
}

/// Returns a poll for one task of a lane. The worker's name needs encoding in a path.
pub fn poll(lane: &str, max_wait: Duration) -> Fallible<PollTasks> {
    Ok(PollTasks {
        lanes: vec![lane.parse()?],
        worker_id: WorkerId::new("prod/a"),
        worker_instance_id: lane.parse()?,
        capabilities: CapabilitySet::EMPTY,
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 60_000,
        max_wait,
        request_id: None,
    })
}

/// Declares a flow that forks and joins again.
pub(super) fn diamond(number: u64, flow_id: FlowId, config: PartitionConfig) -> FlowSpec {
    let node = |name: &str| {
        let id = FlowSpec::node_id(flow_id, config.of_flow(flow_id), name);
        FlowNodeSpec { name: name.to_owned(), execution: create(Kind::Member, number, id), policy: None }
    };
    let edge = |(index, (upstream, downstream)): (usize, (&str, &str))| FlowEdgeSpec {
        edge_id: FlowSpec::edge_id(flow_id, index),
        upstream: upstream.to_owned(),
        downstream: downstream.to_owned(),
        data_passing_ref: None,
    };
    FlowSpec {
        flow_id,
        flow_kind: "diamond".to_owned(),
        namespace: Namespace::new(LANE),
        nodes: ["a", "b", "c", "d"].map(node).into(),
        edges: [("a", "b"), ("a", "c"), ("b", "d"), ("c", "d")].into_iter().enumerate().map(edge).collect(),
    }
}

/// Returns a signal that is safe to send again.
pub(super) fn signal(to: &Issued, id: Uuid) -> DeliverSignal {
    DeliverSignal {
        execution_id: to.execution_id,
        waitpoint_id: to.waitpoint_id,
        signal_id: id.into(),
        signal_name: "go".to_owned(),
        signal_category: String::new(),
        source_type: "client".to_owned(),
        source_identity: LANE.to_owned(),
        payload: None,
        payload_encoding: DEFAULT_SIGNAL_ENCODING.to_owned(),
        correlation_id: None,
        idempotency_key: Some("go".to_owned()),
        target_scope: "waitpoint".to_owned(),
        created_at: None,
        dedup_ttl_ms: DEFAULT_SIGNAL_DEDUP_TTL_MS,
        resume_delay_ms: 0,
        max_signals_per_execution: DEFAULT_MAX_SIGNALS_PER_EXECUTION,
        waitpoint_token: to.token.clone(),
    }
}

/// A waitpoint on its way to the client that signals it.
pub(super) struct Waitpoint {
    pub issued: Issued,
    /// The time from just before the suspension until its earliest timeout.
    pub open: Range<TimestampMs>,
}

/// The handlers' shared values.
struct Shared {
    /// The worker's lease.
    ttl: Duration,
    /// Carries waitpoints to the client that signals them.
    waitpoints: mpsc::UnboundedSender<Waitpoint>,
}

/// Returns a worker for all kinds that knows these addresses.
pub(super) fn worker(
    urls: &[String],
    ttl: Duration,
    waitpoints: mpsc::UnboundedSender<Waitpoint>,
) -> Fallible<RemoteWorker> {
    let (first, others) = urls.split_first().ok_or("a worker needs an address")?;
    let worker = others.iter().try_fold(RemoteWorker::new(first, None)?, |worker, url| worker.or(url))?;
    let worker = worker.worker_id(LANE).lanes([LANE]).lease_ttl(ttl).data(Shared { ttl, waitpoints });
    let at_once = [Kind::Plain, Kind::Keyed, Kind::Member, Kind::Probed];
    Ok(at_once
        .into_iter()
        .fold(worker, |worker, kind| worker.on(kind.as_str(), plain))
        .on(Kind::Retried.as_str(), retried)
        .on(Kind::Doomed.as_str(), || std::future::ready(HandlerError::permanent("planned")))
        .on(Kind::Slow.as_str(), slow)
        .on(Kind::Paused.as_str(), paused)
        .on(Kind::Signalled.as_str(), signalled))
}

fn plain(Payload(number): Payload<u64>) -> std::future::Ready<String> {
    std::future::ready(number.to_string())
}

async fn retried(number: Payload<u64>, task: TaskInfo) -> Result<String, HandlerError> {
    if task.retry_count < 2 { Err(HandlerError::transient("planned")) } else { Ok(plain(number).await) }
}

async fn slow(number: Payload<u64>, shared: Data<Shared>) -> String {
    time::pause(shared.ttl * 2 / 5).await;
    plain(number).await
}

async fn paused(number: Payload<u64>, steps: Steps) -> Result<String, HandlerError> {
    steps.wait("pause", Wait::pause(Duration::from_secs(1))).await?;
    Ok(plain(number).await)
}

async fn signalled(Payload(number): Payload<u64>, shared: Data<Shared>, steps: Steps) -> Result<String, HandlerError> {
    let (waitpoints, now, timeout) = (shared.waitpoints.clone(), time::wall(), shared.ttl * 2);
    let send = move |all: Vec<Issued>| {
        let waitpoint = |issued| Waitpoint { issued, open: now..now.plus(timeout.as_millis() as u64) };
        std::future::ready(all.into_iter().try_for_each(|one| waitpoints.send(waitpoint(one))))
    };
    // A worker that never learns of its suspension cannot pass the waitpoint on.
    let wait = Wait::signal().timeout(timeout, TimeoutBehavior::AutoResumeWithTimeoutSignal);
    let resumed = steps.wait("go", wait.telling(send)).await?;
    Ok(signal_result(&number.to_string(), resumed.how == How::Satisfied))
}
