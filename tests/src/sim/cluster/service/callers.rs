//! Submits executions through any node, waits for their ends and follows their frames, as a remote client does.

use super::FLOWS;
use super::workers::{LASTING, LONG, Lane, Place, SHORT, Workers};
use crate::sim::cluster::{Cluster, Door, Invariant};
use crate::sim::kept;
use bytes::Bytes;
use leasehold_backend::{Clock, Entropy};
use leasehold_contract::{CreateExecution, CreateOutcome, EngineError, FollowExecution, FollowItem, Streams, Work};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::state::PublicState;
use leasehold_generators::Reply;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The pause after an error that names none.
const PAUSE_MS: u64 = 200;

/// The times that a caller honours Retry-After before it gives up.
const RETRIES_MAX: usize = 3;

/// The knowledge of the caller of one execution.
#[derive(Debug, Default)]
struct Job {
    is_acknowledged: bool,
    /// The end that the wait has returned.
    awaited: Option<PublicState>,
    /// The end that the follower has received.
    followed: Option<PublicState>,
    frames: Vec<Place>,
}

/// The callers of an act.
pub struct Callers {
    cluster: Arc<Cluster>,
    jobs: Mutex<BTreeMap<ExecutionId, Job>>,
}

impl Callers {
    pub fn new(cluster: Arc<Cluster>) -> Arc<Self> {
        Arc::new(Self { cluster, jobs: Mutex::default() })
    }

    pub fn creation(&self, partition: u16, lane: &'static str, lasts: bool) -> CreateExecution {
        CreateExecution {
            execution_id: ExecutionId::from_parts(partition, self.cluster.dice.uuid()),
            namespace: Namespace::new("sim"),
            lane_id: LaneId::new(lane),
            execution_kind: if lasts { LASTING } else { "brief" }.into(),
            input_payload: Bytes::new(),
            payload_encoding: None,
            priority: 0,
            creator_identity: "sim".into(),
            idempotency_key: None,
            tags: BTreeMap::new(),
            policy_json: None,
            delay_until: None,
            execution_deadline_at: None,
        }
    }

    fn any_partition(&self) -> u16 {
        self.cluster.below(FLOWS.into()) as u16
    }

    pub fn submit_any(self: &Arc<Self>) {
        self.submit_brief(self.any_partition());
    }

    pub fn submit_lasting(self: &Arc<Self>, lane: Lane) {
        self.submit(self.creation(self.any_partition(), lane.name, true));
    }

    fn submit_brief(self: &Arc<Self>, partition: u16) {
        let lane = if self.cluster.below(3) == 0 { LONG } else { SHORT };
        self.submit(self.creation(partition, lane.name, false));
    }

    /// Submits into each partition that is about to move.
    pub fn submit_into_moves(self: &Arc<Self>) {
        let (callers, (offers, mut offered)) = (self.clone(), mpsc::unbounded_channel());
        self.cluster.ledger.lock().offers = Some(offers);
        tokio::spawn(async move {
            while let Some(partition) = offered.recv().await {
                if partition.holds_executions() {
                    callers.submit_brief(partition.index);
                }
            }
        });
    }

    fn submit(self: &Arc<Self>, create: CreateExecution) {
        let (callers, id) = (self.clone(), create.execution_id);
        self.note(id, |_| {});
        tokio::spawn(async move {
            callers.create(create).await;
            futures::future::join(callers.wait(id), callers.follow(id)).await;
        });
    }

    fn note(&self, id: ExecutionId, change: impl FnOnce(&mut Job)) {
        change(self.jobs.lock().entry(id).or_default());
    }

    async fn pause(&self, ms: Option<u64>) {
        let pause = Duration::from_millis(ms.unwrap_or(PAUSE_MS));
        self.cluster.clock.sleep(pause).await; // tidy: sleep because time is virtual
    }

    async fn door(&self) -> Door {
        loop {
            if let Some(door) = self.cluster.door() {
                return door;
            }
            self.pause(None).await;
        }
    }

    async fn create(&self, create: CreateExecution) {
        let (cluster, id, began) = (&self.cluster, create.execution_id, self.cluster.now());
        let (mut retries, mut may_exist) = (0, false);
        loop {
            let error = match self.door().await.call(create.clone().into()).await {
                Some(Ok(reply)) => {
                    if !may_exist && !matches!(reply, Reply::CreateExecution(CreateOutcome::Created { .. })) {
                        cluster.violate(Invariant::OneAnswer, &format!("one call was decided twice: {reply:?}"));
                    }
                    return self.note(id, |job| job.is_acknowledged = true);
                }
                answer => answer.and_then(Result::err),
            };
            let retry_after_ms = error.as_ref().and_then(EngineError::retry_after_ms);
            (retries, may_exist) = (retries + 1, may_exist || retry_after_ms.is_none());
            if retry_after_ms.is_none() || retries > RETRIES_MAX {
                cluster.planned_error(Invariant::NoErrors, began, "create_execution", &error);
            }
            self.pause(retry_after_ms).await;
        }
    }

    /// Notes the early end of a standing call. Only a fault or the end of its own node may cause one.
    async fn interrupted(&self, door: &Door, began: Duration, name: &str, answer: &(impl std::fmt::Debug + Sync)) {
        if !door.is_closing() {
            self.cluster.planned_error(Invariant::NothingMissed, began, name, answer);
        }
        self.pause(None).await;
    }

    async fn wait(&self, id: ExecutionId) {
        loop {
            let (door, began) = (self.door().await, self.cluster.now());
            // At the end of its time a wait reads the record, which would hide an end that it has missed.
            match door.stand(door.engine.wait_terminal(id, Duration::from_hours(1))).await {
                Some(Ok(Some(state))) => return self.note(id, |job| job.awaited = Some(state)),
                answer => self.interrupted(&door, began, "wait_terminal", &answer).await,
            }
        }
    }

    async fn follow(&self, id: ExecutionId) {
        let mut args = FollowExecution::new(id);
        loop {
            let (door, began) = (self.door().await, self.cluster.now());
            let follow = async {
                let mut feed = door.engine.follow_execution(args.clone()).await?;
                while let Some(followed) = feed.next().await.transpose()? {
                    args.cursor = Some(followed.cursor);
                    match followed.item {
                        FollowItem::Frame(frame) => {
                            self.note(id, |job| job.frames.push((frame.attempt_index, frame.id)));
                        }
                        FollowItem::Ended(end) => self.note(id, |job| job.followed = Some(end.public_state)),
                        _ => {}
                    }
                }
                Ok::<_, EngineError>(())
            };
            match door.stand(follow).await {
                Some(Ok(())) => return,
                answer => self.interrupted(&door, began, "follow_execution", &answer).await,
            }
        }
    }

    /// Returns true once every caller has seen its execution end.
    pub fn are_done(&self) -> bool {
        self.jobs.lock().values().all(|job| job.awaited.is_some() && job.followed.is_some())
    }

    /// Every execution is completed, and its caller has seen that and each acknowledged frame once.
    pub async fn judge(&self, workers: &Workers) {
        let (cluster, completed) = (&self.cluster, Some(PublicState::Completed));
        let stored = kept::executions(&cluster.inspector, FLOWS).await;
        for (id, job) in self.jobs.lock().iter() {
            let (state, appended) = (stored.get(id).map(|found| found.vector().public_state()), workers.appended(*id));
            let has_frames = job.frames.is_sorted_by(|one, next| one < next)
                && appended.iter().all(|frame| job.frames.contains(frame));
            if state != completed {
                let invariant = if job.is_acknowledged { Invariant::NothingLost } else { Invariant::ServedSoon };
                cluster.violate(invariant, &format!("{id} is {state:?}"));
            } else if [job.awaited, job.followed] != [completed; 2] || !has_frames {
                cluster.violate(Invariant::NothingMissed, &format!("{id} with {appended:?} was seen as {job:?}"));
            }
        }
    }
}
