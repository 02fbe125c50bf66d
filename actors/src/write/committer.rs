//! Merges the staged changes of many partitions into batches and commits them.
//!
//! One call to the store for many partitions costs far less than one call for each. A partition's changes within such a
//! batch are its *part*.
//!
//! # Model
//!
//! A node runs as many committers as the store specifies. Each has one batch in flight, and reports the outcome of
//! each part to its partition as a [`CommitOutcome`]. The [`CommitQueue`] gives a partition to one at a time.
//!
//! # Authority
//!
//! Every part carries its partition's epoch, and the random nonce that the node drew when it registered. The store
//! checks both and refuses a former owner.
//!
//! # Failures
//!
//! * Busy: retries the same batch a few times with growing pauses, for at most a sixth of the command deadline. A batch
//!   that was too large for the store's timeout is not sent again.
//! * Permanent: halves the batch until the faulty part is alone. That part fails and the others commit.
//! * Full: fails the parts that add executions. Their partitions refuse the creates and decide the other commands
//!   again. The remaining parts are sent again, and halved if they still do not fit.
//! * Unknown: takes the partitions under a new epoch, which fences out the late commit. Then reads which parts were
//!   applied. If that keeps failing, the partition actors stop.
//! * Refused: another owner has the partition, so its actor stops.
//!
//! If the store reports an outcome per part, each failed part is handled by its own error.

use crate::env::Env;
use crate::env::allowance::is_timeout;
use crate::env::store_error::engine_error;
use crate::write::commit_queue::{Client, CommitOutcome, CommitQueue, FailureCause};
use crate::write::gather::Gather;
use crate::write::slot::size_of;
use leasehold_backend::{Acknowledged, Backoff, Batch, Part, PartOutcome, Prerequisite, StoreError};
use leasehold_core::error::{ContentionKind, EngineError};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most attempts to commit to a busy store, or to resolve an unknown outcome.
const BUSY_TRIES: u32 = 8;

/// Retries stop after the command deadline divided by this number, because other batches are waiting.
const RETRY_DEADLINE_DIVISOR: u32 = 6;

/// The pauses between those attempts.
const BUSY_PAUSES: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_secs(1));

/// One committer of a node.
pub struct Committer {
    env: Arc<Env>,
    node: NodeId,
    nonce: u64,
    /// This committer's number on its node.
    index: usize,
    /// The sequence number of this committer's next batch. After a lost response, it identifies the batch in the store.
    seq: u64,
}

/// The parts of one call to the store. `tries` counts the calls with these same parts, starting at 1.
struct Round {
    jobs: Vec<Job>,
    tries: u32,
}

/// Records whether a batch has already advanced the committer's sequence number.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SeqState {
    /// It has, because the store reported outcomes for other parts of the batch.
    Advanced,
    /// It has not. The number advances only if the batch turns out to have been applied.
    Pending,
}

/// One partition's part of a batch.
struct Job {
    partition: Partition,
    /// The partition's own number for this commit, under which the outcome is reported.
    commit: u64,
    /// The buffer that the changes came from, and the listener for the outcome.
    client: Client,
    part: Part,
    /// Earlier commits that the store must still have for this part to be applied.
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
            // Wait for the claims that are about to be staged, so that a task's result and the next claim of its worker
            // share one commit.
            gather.wait().await;

            let mut jobs = BTreeMap::new();
            let mut partitions = Vec::new();
            // The size limit of a batch in bytes, which shrinks while the store is slow.
            let allowance = self.env.commit_allowance.size();
            for (partition, client) in queue.take(self.index, self.env.options.commit_parts.max(1), allowance) {
                partitions.push(partition);
                // The slot yields nothing if its partition has failed or reloaded since it was queued.
                let Some((commit, part, causes)) = client.slot.take(client.turn) else { continue };
                jobs.insert(partition, Job { partition, commit, client, part, causes });
            }

            if !jobs.is_empty() {
                // Track the running commit. Workers cannot report while it hangs, which their leases must allow for.
                let in_flight = env.stalls.begin(env.clock.monotonic(), env.pace.call_time());
                self.commit(jobs.into_values().collect()).await;
                in_flight.end(self.env.clock.monotonic());
                self.env.note_commit();
            }
            queue.finish(self.index, &partitions);
        }
    }

    /// Commits a batch, retrying or splitting it as the module doc describes, until every job has an outcome.
    async fn commit(&mut self, jobs: Vec<Job>) {
        // Retries and the halves of a split batch go on a stack, which avoids async recursion.
        let mut stack = vec![Round { jobs, tries: 1 }];
        let give_up_at = self.env.clock.monotonic() + self.env.options.command_deadline / RETRY_DEADLINE_DIVISOR;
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

            // The arms follow the list of failures in the module doc.
            match answer {
                Ok(outcomes) => {
                    self.seq += 1;
                    self.env.pace.note(took);
                    // Single parts may still have failed. `cause` is set if the store was too busy for one of them.
                    let cause = outcomes.iter().find_map(|outcome| match outcome {
                        PartOutcome::Failed(error @ StoreError::Busy { .. }) => Some(error.clone()),
                        _ => None,
                    });
                    let (busy, unknown) = self.report_outcomes(jobs, outcomes, batch.seq);
                    if !unknown.is_empty() {
                        self.resolve(&unknown, batch.seq, SeqState::Advanced).await;
                    }
                    if let Some(cause) = cause {
                        stack.extend(self.back_off(Round { jobs: busy, tries }, &cause, give_up_at).await);
                    }
                }
                Err(cause @ StoreError::Busy { .. }) => {
                    // Do not retry an oversized batch. Its partitions stage smaller ones, without the stale claims.
                    let is_too_large = is_timeout(&cause, took) && size > self.env.commit_allowance.size();
                    // Counting this as the last try makes `back_off` fail the jobs.
                    let tries = if is_too_large { BUSY_TRIES } else { tries };
                    stack.extend(self.back_off(Round { jobs, tries }, &cause, give_up_at).await);
                }
                Err(error @ StoreError::Unknown { .. }) => {
                    self.env.store_health.note(&error);
                    self.resolve(&jobs, batch.seq, SeqState::Pending).await;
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
                    tracing::debug!(%error, "the store rejected a batch; splitting it in half");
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

    /// Reports final outcomes to the partitions. Returns the jobs that found the store busy, and the jobs whose outcome
    /// is unknown.
    fn report_outcomes(&self, jobs: Vec<Job>, outcomes: Vec<PartOutcome>, seq: u64) -> (Vec<Job>, Vec<Job>) {
        let mut busy = Vec::new();
        let mut unknown = Vec::new();
        for (job, outcome) in jobs.into_iter().zip(outcomes) {
            match outcome {
                PartOutcome::Applied => {
                    self.env.store_health.wrote(|| job.part.grows());
                    self.note_applied(&job.part, seq);
                    job.tell(CommitOutcome::Durable);
                }
                PartOutcome::Refused => job.tell(CommitOutcome::Lost),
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

    /// Publishes an applied part's events to the event log, and remembers its commit, so that the node can detect if a
    /// failover of the store loses it.
    fn note_applied(&self, part: &Part, batch: u64) {
        self.env.log.committed(part);
        let acknowledged = Acknowledged { node: self.node, committer: self.index, batch, expected: part.expected };
        self.env.note_acknowledged(acknowledged, part.time);
    }

    /// Backs off and returns the round to retry. Once attempts or time run out, fails its jobs and returns `None`.
    async fn back_off(&self, round: Round, cause: &StoreError, give_up_at: Duration) -> Option<Round> {
        let Round { jobs, tries } = round;
        tracing::debug!(%cause, tries, "the store is busy");
        if tries == BUSY_TRIES || self.env.clock.monotonic() >= give_up_at {
            self.env.store_health.note(cause);
            self.env.stalls.note(self.env.clock.monotonic());
            for job in &jobs {
                job.fail(ContentionKind::RetryExhausted.into(), FailureCause::Nothing);
            }
            return None;
        }
        self.env.clock.sleep(BUSY_PAUSES.pause(tries - 1)).await;
        Some(Round { jobs, tries: tries + 1 })
    }

    /// Fails a job that the store has rejected.
    fn refuse(&self, job: &Job, error: StoreError) {
        self.env.store_health.note(&error);
        let blame = if matches!(error, StoreError::Full { .. }) && job.part.grows() {
            FailureCause::Growth
        } else {
            FailureCause::Command
        };
        job.fail(engine_error("commit", self.env.backend.tag(), error), blame);
    }

    /// Finds out which parts of batch `seq` were applied, after an unknown outcome.
    ///
    /// The batch may still be in transit. Taking a new epoch first fences it out, so that the result stays true.
    async fn resolve(&mut self, jobs: &[Job], seq: u64, state: SeqState) {
        let batch = Batch { node: self.node, seq, parts: jobs.iter().map(|job| job.part.clone()).collect() };
        let partitions: Vec<_> = jobs.iter().map(|job| job.partition).collect();
        // The new epoch is at least the current time in milliseconds.
        let floor = u64::try_from(self.env.time.now().0).unwrap_or(0);

        for earlier_tries in 0..BUSY_TRIES {
            // `landed_as` returns one flag for each part, which is true if the store has applied that part.
            let taken = self.env.backend.take_partitions(self.node, self.nonce, &partitions, floor).await;
            let answer = match taken {
                Ok(taken) => self.env.backend.landed_as(self.index, &batch).await.map(|landed| (taken, landed)),
                Err(error) => Err(error),
            };

            match answer {
                Ok((taken, landed)) => {
                    if state == SeqState::Pending && landed.iter().any(|landed| *landed) {
                        self.seq += 1;
                    }
                    let epochs: BTreeMap<_, _> = taken.iter().map(|taken| (taken.partition, taken.epoch)).collect();
                    for (job, landed) in jobs.iter().zip(landed) {
                        match epochs.get(&job.partition) {
                            None => job.tell(CommitOutcome::Lost),
                            Some(&epoch) if landed => {
                                job.client.slot.renew(epoch);
                                self.note_applied(&job.part, seq);
                                job.tell(CommitOutcome::Recovered { epoch });
                            }
                            // The part was not applied. Changes that were staged on top of it must not commit either.
                            Some(&epoch) => {
                                job.client.slot.poison();
                                job.tell(CommitOutcome::Failed {
                                    error: EngineError::OutcomeUnknown { op: "commit" },
                                    epoch: Some(epoch),
                                    blame: FailureCause::Nothing,
                                });
                            }
                        }
                    }
                    return;
                }
                Err(error) => {
                    self.env.store_health.note(&error);
                    self.env.clock.sleep(BUSY_PAUSES.pause(earlier_tries)).await;
                }
            }
        }

        // The node cannot tell what it owns. These partitions stop, and their next owner reads the stored state.
        for job in jobs {
            job.tell(CommitOutcome::Lost);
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
    /// Returns the earlier commits that the store must check for before it applies this part.
    fn prerequisites(&self) -> impl Iterator<Item = Prerequisite> {
        self.causes.iter().map(|commit| Prerequisite { of: self.partition, commit: *commit })
    }

    /// Moves the changes into a part to send, to avoid copying them. The caller puts the part back afterwards.
    fn lend(&mut self) -> Part {
        let changes = std::mem::take(&mut self.part.changes);
        Part { changes, ..self.part }
    }

    /// Reports an outcome to the partition. If the partition is lost, it also blocks (*poisons*) further commits.
    fn tell(&self, settled: CommitOutcome) {
        if settled == CommitOutcome::Lost {
            self.client.slot.poison();
        }
        self.client.listener.settled(self.commit, settled);
    }

    /// Reports a failed commit, and blocks (*poisons*) the changes that were staged on top of it.
    fn fail(&self, error: EngineError, blame: FailureCause) {
        self.client.slot.poison();
        self.client.listener.settled(self.commit, CommitOutcome::Failed { error, epoch: None, blame });
    }
}
