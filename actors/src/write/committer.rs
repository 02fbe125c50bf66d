//! Merges the staged changes of many partitions into batches and commits them.
//!
//! # Model
//!
//! A node runs as many committers as the store specifies. Each has one batch in flight, and reports the outcome of
//! each part to its partition as a [`Settled`]. The [`CommitQueue`] gives a partition to one at a time.
//!
//! # Authority
//!
//! Every part carries the epoch and nonce of its partition. The store checks them and refuses a former owner.
//!
//! # Failures
//!
//! * *Busy*: retries the same batch a few times with growing pauses, for at most a sixth of the command deadline.
//!   A batch that was too large for the store's timeout is not sent again.
//! * *Permanent*: halves the batch until the faulty part is alone. That part fails and the others commit.
//! * *Full*: fails the parts that add executions. Their partitions refuse the creates and decide the other
//!   commands again. The remaining parts are sent again, and halved if they still do not fit.
//! * *Unknown*: takes the partitions under a new epoch, which fences out the late commit. Then reads which
//!   parts were applied. If that keeps failing, the partition actors stop.
//! * *Refused*: another owner has the partition, so its actor stops.
//!
//! If the store reports an outcome per part, each failed part is handled by its own error.

use crate::env::Env;
use crate::env::allowance::is_timeout;
use crate::env::store_error::engine_error;
use crate::write::commit_queue::{Blame, Client, CommitQueue, Settled};
use crate::write::gather::Gather;
use crate::write::slot::size_of;
use leasehold_backend::{Acknowledged, Batch, Part, PartOutcome, Prerequisite, StoreError};
use leasehold_core::error::{ContentionKind, EngineError};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Tries of a busy batch before its commands are told to come back later.
const BUSY_TRIES: u32 = 8;

/// A busy batch is retried for this part of a command's deadline: others wait behind it.
const BUSY_SHARE: u32 = 6;

/// The first pause after a busy store; doubled each time.
const BUSY_PAUSE: Duration = Duration::from_millis(5);

/// One committer of a node.
pub struct Committer {
    env: Arc<Env>,
    node: NodeId,
    nonce: u64,
    index: usize,
    seq: u64,
}

/// Parts that go out together, and how often they have been sent unchanged.
struct Round {
    jobs: Vec<Job>,
    tries: u32,
}

/// Records whether a batch has already advanced the committer's sequence number.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Count {
    /// The store answered for other parts of it.
    Done,
    /// Only if it landed.
    Open,
}

struct Job {
    partition: Partition,
    commit: u64,
    client: Client,
    part: Part,
    causes: Vec<Acknowledged>,
}

impl Committer {
    /// Returns the committer of this index for `node`, whose partitions carry `nonce`.
    pub(crate) fn new(env: Arc<Env>, node: NodeId, nonce: u64, index: usize) -> Self {
        Self { env, node, nonce, index, seq: 0 }
    }

    /// Runs until every handle is gone.
    pub(crate) async fn run(mut self, queue: Arc<CommitQueue>, gather: Gather) {
        let env = self.env.clone();
        while queue.wait(self.index).await {
            gather.wait().await;
            let (mut jobs, mut partitions) = (BTreeMap::new(), Vec::new());
            let allowance = self.env.commit_allowance.size();
            for (partition, client) in queue.take(self.index, self.env.options.commit_parts.max(1), allowance) {
                partitions.push(partition);
                let Some((commit, part, causes)) = client.slot.take(client.turn) else { continue };
                jobs.insert(partition, Job { partition, commit, client, part, causes });
            }
            if !jobs.is_empty() {
                let in_flight = env.stalls.begin(env.clock.monotonic(), env.pace.call_time());
                self.commit(jobs.into_values().collect()).await;
                in_flight.end(self.env.clock.monotonic());
                self.env.note_commit();
            }
            queue.finish(self.index, &partitions);
        }
    }

    async fn commit(&mut self, jobs: Vec<Job>) {
        // What is left of a batch waits on the stack rather than in nested
        // calls.
        let mut stack = vec![Round { jobs, tries: 1 }];
        let give_up_at = self.env.clock.monotonic() + self.env.options.command_deadline / BUSY_SHARE;
        while let Some(Round { mut jobs, tries }) = stack.pop() {
            let parts = jobs.iter_mut().map(Job::lend).collect();
            let batch = Batch { node: self.node, seq: self.seq, parts };
            let prerequisites: Vec<_> = jobs.iter().flat_map(Job::prerequisites).collect();
            let sent = self.env.clock.monotonic();
            let answer = self.env.backend.commit_if(self.index, &batch, &prerequisites).await;
            let took = self.env.clock.monotonic().saturating_sub(sent);
            self.env.meters.totals().committed(&answer, batch.parts.iter().map(|part| part.changes.rows()).sum(), took);
            let size = batch.parts.iter().map(|part| size_of(&part.changes)).sum();
            self.env.commit_allowance.note(size, took, failure_of(&answer));
            for (job, part) in jobs.iter_mut().zip(batch.parts) {
                job.part = part;
            }
            match answer {
                Ok(outcomes) => {
                    self.seq += 1;
                    self.env.pace.note(took);
                    let cause = outcomes.iter().find_map(|outcome| match outcome {
                        PartOutcome::Failed(error @ StoreError::Busy { .. }) => Some(error.clone()),
                        _ => None,
                    });
                    let (busy, unknown) = self.tell(jobs, outcomes, batch.seq);
                    if !unknown.is_empty() {
                        self.resolve(&unknown, batch.seq, Count::Done).await;
                    }
                    if let Some(cause) = cause {
                        stack.extend(self.pause(Round { jobs: busy, tries }, &cause, give_up_at).await);
                    }
                }
                Err(cause @ StoreError::Busy { .. }) => {
                    // Its partitions stage a batch that was too large again in smaller ones, without its stale claims.
                    let is_too_large = is_timeout(&cause, took) && size > self.env.commit_allowance.size();
                    let tries = if is_too_large { BUSY_TRIES } else { tries };
                    stack.extend(self.pause(Round { jobs, tries }, &cause, give_up_at).await);
                }
                Err(error @ StoreError::Unknown { .. }) => {
                    self.env.store_health.note(&error);
                    self.resolve(&jobs, batch.seq, Count::Open).await;
                }
                Err(StoreError::Full { message }) if jobs.len() > 1 && jobs.iter().any(|job| job.part.grows()) => {
                    let (growing, others): (Vec<_>, Vec<_>) = jobs.into_iter().partition(|job| job.part.grows());
                    for job in &growing {
                        self.refuse(job, StoreError::full(message.clone()));
                    }
                    if !others.is_empty() {
                        stack.push(Round { jobs: others, tries: 1 });
                    }
                }
                Err(error) if jobs.len() > 1 => {
                    tracing::debug!(%error, "a batch was refused; halving it");
                    let mut first = jobs;
                    let second = first.split_off(first.len() / 2);
                    stack.push(Round { jobs: second, tries: 1 });
                    stack.push(Round { jobs: first, tries: 1 });
                }
                Err(error) => {
                    for job in &jobs {
                        self.refuse(job, error.clone());
                    }
                }
            }
        }
    }

    /// Tells partitions what became of their parts; those whose part found
    /// the store busy, and those of whose part nobody knows, come back.
    fn tell(&self, jobs: Vec<Job>, outcomes: Vec<PartOutcome>, seq: u64) -> (Vec<Job>, Vec<Job>) {
        let (mut busy, mut unknown) = (Vec::new(), Vec::new());
        for (job, outcome) in jobs.into_iter().zip(outcomes) {
            match outcome {
                PartOutcome::Applied => {
                    self.env.store_health.wrote(|| job.part.grows());
                    self.note_applied(&job.part, seq);
                    job.tell(Settled::Durable);
                }
                PartOutcome::Refused => job.tell(Settled::Lost),
                PartOutcome::Failed(StoreError::Busy { .. }) => busy.push(job),
                PartOutcome::Failed(error @ StoreError::Unknown { .. }) => {
                    self.env.store_health.note(&error);
                    unknown.push(job);
                }
                PartOutcome::Failed(error) => self.refuse(&job, error),
            }
        }
        (busy, unknown)
    }

    fn note_applied(&self, part: &Part, batch: u64) {
        self.env.log.committed(part);
        let acknowledged = Acknowledged { node: self.node, committer: self.index, batch, expected: part.expected };
        self.env.note_acknowledged(acknowledged, part.time);
    }

    /// Lets a busy store rest before the same is sent again; nothing is left
    /// to send once it has been busy too often.
    async fn pause(&self, round: Round, cause: &StoreError, give_up_at: Duration) -> Option<Round> {
        let Round { jobs, tries } = round;
        tracing::debug!(%cause, tries, "the store is busy");
        if tries == BUSY_TRIES || self.env.clock.monotonic() >= give_up_at {
            self.env.store_health.note(cause);
            self.env.stalls.note(self.env.clock.monotonic());
            for job in &jobs {
                job.fail(ContentionKind::RetryExhausted.into(), Blame::Nothing);
            }
            return None;
        }
        self.env.clock.sleep(BUSY_PAUSE * 2_u32.pow(tries - 1)).await;
        Some(Round { jobs, tries: tries + 1 })
    }

    /// Ends a commit that the store refuses for a reason of its own.
    fn refuse(&self, job: &Job, error: StoreError) {
        self.env.store_health.note(&error);
        let blame =
            if matches!(error, StoreError::Full { .. }) && job.part.grows() { Blame::Growth } else { Blame::Command };
        job.fail(engine_error("commit", self.env.backend.tag(), error), blame);
    }

    /// Shuts out the commit of that number, which may still be on its way, and
    /// finds out what landed of these parts of it.
    async fn resolve(&mut self, jobs: &[Job], seq: u64, count: Count) {
        let batch = Batch { node: self.node, seq, parts: jobs.iter().map(|job| job.part.clone()).collect() };
        let partitions: Vec<_> = jobs.iter().map(|job| job.partition).collect();
        let floor = u64::try_from(self.env.time.now().0).unwrap_or(0);
        let mut pause = BUSY_PAUSE;
        for _ in 0..BUSY_TRIES {
            let taken = self.env.backend.take_partitions(self.node, self.nonce, &partitions, floor).await;
            let answer = match taken {
                Ok(taken) => self.env.backend.landed_as(self.index, &batch).await.map(|landed| (taken, landed)),
                Err(error) => Err(error),
            };
            match answer {
                Ok((taken, landed)) => {
                    if count == Count::Open && landed.iter().any(|landed| *landed) {
                        self.seq += 1;
                    }
                    let epochs: BTreeMap<_, _> = taken.iter().map(|taken| (taken.partition, taken.epoch)).collect();
                    for (job, landed) in jobs.iter().zip(landed) {
                        match epochs.get(&job.partition) {
                            None => job.tell(Settled::Lost),
                            Some(&epoch) if landed => {
                                job.client.slot.renew(epoch);
                                self.note_applied(&job.part, seq);
                                job.tell(Settled::Recovered { epoch });
                            }
                            Some(&epoch) => {
                                job.client.slot.poison();
                                job.tell(Settled::Failed {
                                    error: EngineError::OutcomeUnknown { op: "commit" },
                                    epoch: Some(epoch),
                                    blame: Blame::Nothing,
                                });
                            }
                        }
                    }
                    return;
                }
                Err(error) => {
                    self.env.store_health.note(&error);
                    self.env.clock.sleep(pause).await;
                    pause *= 2;
                }
            }
        }
        // The node cannot tell what it owns. Its partitions stop; a takeover
        // sorts it out.
        for job in jobs {
            job.tell(Settled::Lost);
        }
    }
}

/// Returns the failure of a batch, or of its first part that has one.
fn failure_of(answer: &Result<Vec<PartOutcome>, StoreError>) -> Option<&StoreError> {
    let of_part = answer.iter().flatten().find_map(|outcome| match outcome {
        PartOutcome::Failed(error) => Some(error),
        _ => None,
    });
    answer.as_ref().err().or(of_part)
}

impl Job {
    fn prerequisites(&self) -> impl Iterator<Item = Prerequisite> {
        self.causes.iter().map(|commit| Prerequisite { of: self.partition, commit: *commit })
    }

    /// The part, to be sent. What it changes is too much to be copied for
    /// every commit; it comes back with the answer.
    fn lend(&mut self) -> Part {
        let changes = std::mem::take(&mut self.part.changes);
        Part { changes, ..self.part }
    }

    fn tell(&self, settled: Settled) {
        if settled == Settled::Lost {
            self.client.slot.poison();
        }
        self.client.listener.settled(self.commit, settled);
    }

    fn fail(&self, error: EngineError, blame: Blame) {
        self.client.slot.poison();
        self.client.listener.settled(self.commit, Settled::Failed { error, epoch: None, blame });
    }
}
