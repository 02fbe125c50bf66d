//! Commits batches to Valkey or Redis.
//!
//! A node runs two commits at a time on each primary, or one if commits wait for the disk or for replicas.
//!
//! The Lua function `lua/commit.lua` applies one partition's [part](leasehold_backend::Part) of a batch. It writes each
//! key with as few commands as possible, each with up to 4,000 arguments. When it adds eight or more members to a
//! sorted set, it briefly adds a long member too, which makes the server use a skip list.
//!
//! # Model
//!
//! ```text
//!  part    one FCALL: verify head, executions and argument counts; then write
//!  batch   one pipeline per primary: FCALL, FCALL, …, WAIT or WAITAOF
//! ```
//!
//! Each primary has its own committers, so a slow one holds up no other.
//!
//! # Authority
//!
//! Each partition has a *head*, a hash with its epoch, its owner's random number (*nonce*) and its commit count. The
//! function refuses a part that expects other values, so a former owner cannot write.
//!
//! # Failures
//!
//! Parts succeed or fail independently. Full memory, damaged keys or an unresponsive primary fail only the
//! affected parts. The batch returns one error only if all parts failed with the same kind of error.
//!
//! An unanswered pipeline is not sent again, because it may have been applied. The committer finds that out through
//! `landed`.

pub(crate) mod groups;
mod landed;
mod ops;

use crate::RedisBackend;
use crate::connection::{Answer, Call, Channel, SendOptions, slot_of};
use crate::errors;
use crate::keys::tag_of;
use crate::options::Durability;
use crate::stats::Counters;
use groups::Groups;
use leasehold_backend::{
    Acknowledged, Batch, Capacity, Commits, Part, PartOutcome, Prerequisite, Replication, StoreError, StoreResult,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_macros::async_impl;
use ops::Operations;
use redis::{ServerError, Value};
use std::mem::discriminant;
use std::ops::Range;

#[async_impl]
impl Commits for RedisBackend {
    fn committers(&self) -> usize {
        // While the server runs one batch, the node builds the next or parses a response. A wait for the disk or for
        // replicas blocks the connection, so a second committer would only make the batches smaller.
        if self.commits_are_cheap() { 2 } else { 1 }
    }

    /// Each primary has its own committers. `committers_of` gives each primary a consecutive range of their numbers.
    fn committers_max(&self) -> usize {
        self.committers() * self.connections.topology().primaries.len().max(1)
    }

    fn committers_of(&self, partition: Partition) -> Range<usize> {
        // If no primary serves the slot, any committer can report the error.
        let primary = self.connections.topology().place_of(slot_of(&tag_of(partition))).unwrap_or(0);
        primary * self.committers()..(primary + 1) * self.committers()
    }

    fn commits_are_cheap(&self) -> bool {
        self.options.durability == Durability::Acknowledged
    }

    async fn capacities(&self) -> StoreResult<Vec<Capacity>> {
        crate::memory::capacities(&self.connections).await
    }

    fn is_full(&self) -> bool {
        self.memory.is_full()
    }

    /// Applies a batch.
    async fn commit(&self, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        self.commit_if(0, batch, &[]).await
    }

    /// Sends one function call for each part. The heads count commits per partition, so the committer's number is not
    /// needed.
    async fn commit_if(
        &self,
        _: usize,
        batch: &Batch,
        prerequisites: &[Prerequisite],
    ) -> StoreResult<Vec<PartOutcome>> {
        let ascending = batch.parts.array_windows().all(|[one, two]| one.expected.partition < two.expected.partition);
        if !ascending {
            return Err(StoreError::permanent("the parts of a batch are not in ascending order of partition"));
        }

        // Encode one function call for each part.
        let mut groups = Groups::default();
        let mut operations = Vec::with_capacity(batch.parts.len());
        let mut calls = Vec::with_capacity(batch.parts.len());
        for part in &batch.parts {
            groups.clear();
            let one = Operations::of(part, &mut groups)?;
            // These are the earlier commits that have caused this part. The function checks that none of them was lost.
            let own = prerequisites.iter().filter(|needed| needed.of == part.expected.partition);
            let needed: Vec<_> = own.map(|needed| needed.commit.expected).collect();
            let call = one.call(part, &self.keys, &groups, &needed);
            calls.push(Call::new(&tag_of(part.expected.partition), vec![call]));
            operations.push(one);
        }

        // A commit without a response may have been applied, so it must not be sent again.
        let how = SendOptions { channel: Channel::Writes, repeatable: false, wait: self.wait() };
        let answers = self.connections.calls(&how, calls).await;
        let outcomes: Vec<StoreResult<PartOutcome>> = answers
            .into_iter()
            .zip(batch.parts.iter().zip(&operations))
            .map(|(answer, (part, operations))| outcome(answer, part, operations))
            .collect();

        if outcomes.iter().any(|outcome| matches!(outcome, Err(StoreError::Full { .. }))) {
            self.memory.set_full();
        }
        count_applied(self, &outcomes, &operations);
        merge_outcomes(outcomes)
    }

    async fn landed(&self, batch: &Batch) -> StoreResult<Vec<bool>> {
        landed::landed(self, batch).await
    }

    async fn find_lost(&self, parts: &[Acknowledged]) -> StoreResult<Vec<bool>> {
        landed::find_lost(self, parts).await
    }

    fn is_sharded(&self) -> bool {
        self.is_cluster()
    }

    async fn wait_for_replicas(&self, partition: Partition) -> StoreResult<Replication> {
        if !self.is_cluster() {
            return Ok(Replication::Confirmed);
        }
        self.connections.wait_for_replicas(slot_of(&tag_of(partition))).await
    }
}

/// Converts the server's answer to the outcome of one part.
fn outcome(answer: Answer, part: &Part, operations: &Operations) -> StoreResult<PartOutcome> {
    let error = match answer {
        Answer::Values(values) => match values.first() {
            // The function returns 1 if it has applied the part, and 0 if the head did not match.
            Some(Value::Int(1)) => return Ok(PartOutcome::Applied),
            Some(Value::Int(0)) => return Ok(PartOutcome::Refused),
            Some(Value::ServerError(error)) => error.clone(),
            other => {
                return Err(StoreError::unknown(format!(
                    "the commit function returned the unexpected value {other:?}"
                )));
            }
        },
        // `write` turns each of the other answers into an error.
        other => return other.write().map(|_| PartOutcome::Refused),
    };
    Err(of_part(&error, part, operations))
}

/// Converts the commit function's error for one part.
fn of_part(error: &ServerError, part: &Part, operations: &Operations) -> StoreError {
    let partition = part.expected.partition;
    // The error's text starts with the execution's position in the list, counted from 1.
    let named = |ids: &[uuid::Uuid]| {
        let place = error.details().and_then(|text| text.split_whitespace().next()?.parse::<usize>().ok());
        let id = place.and_then(|place| ids.get(place.checked_sub(1)?));
        id.map_or_else(|| errors::text(error), |id| ExecutionId::from_parts(partition.index, *id).to_string())
    };
    match error.code() {
        "EXISTS" => {
            StoreError::permanent(format!("cannot create execution {}: it already exists", named(&operations.created)))
        }
        "MISSING" => errors::corrupt(
            "execution",
            named(&operations.known),
            "record",
            "known to the engine but missing in the store",
        ),
        // A failover has lost an earlier commit that this part depends on.
        "LOST" => Prerequisite::lost(),
        // A write has failed after others were made, in an earlier commit or in this one.
        "BROKEN" | "HALFDONE" => errors::half_written(partition, &errors::text(error)),
        _ => errors::of_server(error),
    }
}

/// Adds a batch and its applied parts to the counters.
fn count_applied(store: &RedisBackend, outcomes: &[StoreResult<PartOutcome>], operations: &[Operations]) {
    let counters = &store.connections.counters;
    Counters::add(&counters.commits, 1);
    for (outcome, operations) in outcomes.iter().zip(operations) {
        if matches!(outcome, Ok(PartOutcome::Applied)) {
            Counters::add(&counters.parts, 1);
            Counters::add(&counters.keys_written, operations.rows);
            Counters::add(&counters.index_entries_written, operations.members);
            Counters::add(&counters.long_members, operations.long_members);
        }
    }
}

/// Returns one error if all parts failed with the same kind, otherwise an outcome per part.
fn merge_outcomes(outcomes: Vec<StoreResult<PartOutcome>>) -> StoreResult<Vec<PartOutcome>> {
    if let Some(Err(first)) = outcomes.first() {
        let alike = |error: &StoreError| discriminant(error) == discriminant(first);
        if outcomes.iter().all(|outcome| outcome.as_ref().is_err_and(alike)) {
            return Err(first.clone());
        }
    }
    Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(PartOutcome::Failed)).collect())
}
