//! Assigns fair-queueing rounds to executions as they are staged. The round determines the position in a fair lane.
//!
//! In a fair lane, keys such as tenants alternate: each key gets a limited number of executions into each numbered
//! round, and lower rounds run first. The dispatcher has the table of rounds for all partitions of the node. A
//! command's rule cannot assign a round, because it may run several times and must not change that shared table.
//!
//! The round is part of an execution's [rank](leasehold_core::record::Execution::rank), and is counted separately for
//! each [group](leasehold_backend::ReadyGroup) and priority [band](leasehold_core::record::band). [`Rounds`] gives
//! access to the table, and its module explains how the numbers are chosen.
//!
//! An execution is *aged* if it has waited so long that it was moved ahead of all priorities. It runs out of turn, so
//! its round does not show how far the queue has come.

use crate::env::Env;
use crate::write::dispatcher::{DispatcherHandle, Rounds};
use crate::write::messages::Recovered;
use crate::write::partition::state::State;
use leasehold_core::decision::ChangeSet;
use leasehold_core::event::{Fact, LeaseFact, UNCLAIMED};
use leasehold_core::log::LogEntry;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Extensions, FairRound, Fairness, LaneShares, Record, last_of_band};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use uuid::Uuid;

/// The maximum number of priorities per group whose first round recovery reads. Others are learned at their first
/// claim.
const PRIORITIES_MAX: usize = 16;

/// Reads the lowest stored round of each fair queue, so that new work does not queue behind the whole backlog.
pub(crate) async fn read_current_rounds(
    env: &Env,
    dispatcher: &DispatcherHandle,
    partition: Partition,
    recovered: &Recovered,
) {
    for group in &recovered.groups {
        if !recovered.shares.iter().any(|shares| shares.lane_id == group.lane_id && !shares.fairness.is_off) {
            continue;
        }

        let mut after = None;
        for _ in 0..PRIORITIES_MAX {
            let page = env.read_order.queues.run(env.backend.scan_ready(partition, group, after, 1)).await;
            // A failed read is not fatal, because the queue's round is also learned at its first claim.
            let page = page.inspect_err(|error| tracing::debug!(%partition, %error, "could not read a fair queue"));
            let Some(first) = page.ok().and_then(|mut page| page.pop()) else { break };
            if let Some(round) = first.round().filter(|_| !first.is_aged()) {
                dispatcher.rounds(partition, |rounds| rounds.inherit(&first, round));
            }
            // Priorities are read from the highest down, so 0 is the last. An aged execution sorts ahead of all
            // priorities whatever its own, so others may still follow it. Otherwise, continue after all ranks of this
            // band.
            if first.priority == 0 && !first.is_aged() {
                break;
            }
            after = Some((last_of_band(first.rank()), Uuid::max()));
        }
    }
}

/// Returns the round of an execution that waits for a worker or a limit. Limits wake their waiters by rank.
fn waiting_round(execution: &Execution) -> Option<FairRound> {
    let vector = execution.vector();
    let round = execution.round()?;
    let is_waiting = vector.is_eligible() || (vector.is_runnable() && execution.admission().waits_for.is_some());
    is_waiting.then_some(round)
}

/// Returns true if these events give the execution's task back, so that it counts as never claimed.
fn is_unclaimed(execution: &Execution, events: &[LogEntry]) -> bool {
    let mut facts = events.iter().filter(|entry| entry.execution_id == execution.id).flat_map(|entry| &entry.facts);
    facts.any(|fact| matches!(fact, Fact::Lease { what: LeaseFact::Released { reason }, .. } if reason == UNCLAIMED))
}

impl State {
    /// Applies a lane's fairness settings, which are called its *shares*.
    pub(crate) fn note_shares(&mut self, shares: Arc<LaneShares>) {
        self.generation.ready.set_fair(&shares.lane_id, !shares.fairness.is_off);
        self.dispatcher.rounds(self.partition, |rounds| rounds.configure(shares));
    }

    /// Returns true if an execution's lane is fair. The first fair key turns fairness on: immediately in this
    /// partition, and later in the others.
    fn is_fair(&mut self, execution: &Execution) -> bool {
        let known = self.generation.ready.is_fair(&execution.lane_id);
        if known.is_none() && execution.has_fair_key() {
            let lane_id = execution.lane_id.clone();
            let fairness = Fairness::default();
            self.env.workers.saw_fair_key(&lane_id);
            // No settings are known for the lane, so use the defaults under the lowest version.
            self.note_shares(Arc::new(LaneShares { lane_id, version: 0, fairness, extensions: Extensions::default() }));
            return true;
        }
        known == Some(true)
    }

    /// Gives a round to each execution that these changes make ready in a fair lane, and updates the dispatcher's
    /// counts of waiting executions.
    pub(crate) fn give_rounds(&mut self, set: &mut ChangeSet, now: TimestampMs) {
        for change in &mut set.changes {
            let Some(Record::Execution(new)) = &mut change.new else { continue };
            let old = change.old.as_ref().and_then(Record::as_execution).map(Arc::as_ref);
            // This says whether the lane is fair now. `new.is_fair()` says whether it was when the execution last
            // became ready.
            let is_fair = self.is_fair(new);
            // The old version and its round, if the execution was waiting in a fair queue.
            let before = old.zip(old.and_then(waiting_round));
            // Skip an execution that neither leaves a fair queue nor enters one, unless it has an old round to clear.
            if before.is_none() && !(new.vector().is_eligible() && (is_fair || new.is_fair())) {
                continue;
            }

            self.dispatcher.rounds(self.partition, |rounds| {
                if new.vector().is_eligible() {
                    let round = is_fair.then(|| self.round_for(rounds, old, new, &set.events, now));
                    if round != new.round()
                        && let Err(error) = Arc::make_mut(new).set_round(round)
                    {
                        tracing::error!(
                            execution = %new.id,
                            %error,
                            "could not assign an execution its place in the fair queue; it stays queued, but may run \
                             out of turn"
                        );
                    }
                }
                self.count_rounds(rounds, before, new);
            });
        }
    }

    /// Returns the round of a ready execution. It keeps its previous round if its lane, requirements and priority are
    /// unchanged, and it either was still waiting or has been given back as never claimed.
    fn round_for(
        &self,
        rounds: &mut Rounds<'_>,
        old: Option<&Execution>,
        new: &Execution,
        events: &[LogEntry],
        now: TimestampMs,
    ) -> FairRound {
        let old = old.filter(|old| (&old.lane_id, &old.spec.requirements) == (&new.lane_id, &new.spec.requirements));
        let previous =
            old.and_then(|old| waiting_round(old).or_else(|| old.round().filter(|_| is_unclaimed(new, events))));
        let previous = previous.filter(|round| round.priority == new.priority);

        // Executions that a limit wakes get a new round if theirs has passed. Otherwise they would overtake all other
        // keys.
        let has_woken = old.is_some_and(|old| old.admission().waits_for.is_some());
        let is_late = has_woken && previous.is_some_and(|round| rounds.has_passed(new, round));

        if !is_late && let Some(round) = previous {
            return round;
        }
        let unnumbered = FairRound { number: 0, priority: new.priority, epoch: self.commit.loaded_epoch, is_late };
        FairRound { number: rounds.take(new, unnumbered, now), ..unnumbered }
    }

    /// Updates the node's counts of waiting executions. They include only rounds that were assigned since the partition
    /// last loaded, because the older ones were never counted. `before` is the execution's waiting version, if any.
    fn count_rounds(&self, rounds: &mut Rounds<'_>, before: Option<(&Execution, FairRound)>, new: &Execution) {
        let is_counted = |round: &FairRound| round.epoch == self.commit.loaded_epoch;
        if let Some(round) = waiting_round(new).filter(is_counted) {
            rounds.enter(new, round);
        }

        let Some((old, round)) = before else { return };
        // A claim shows that the queue has reached this round, unless the execution jumped ahead by its age.
        if new.vector().is_active() && !old.is_aged() {
            rounds.advance(old, round, is_counted(&round));
        }
        if is_counted(&round) {
            rounds.leave(old, round);
        }
    }
}
