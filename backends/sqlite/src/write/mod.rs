//! Commits batches to SQLite.
//!
//! # Model
//!
//! A batch has one [part](leasehold_backend::Part) for each partition that it changes. It is one transaction, sent in a
//! few round trips to the writer's thread.
//!
//! ```text
//!  trip 1   BEGIN IMMEDIATE; advance the node's head; find the parts to refuse
//!  trip 2…  one statement per table and up to 128 rows
//!  last     …; COMMIT
//! ```
//!
//! A small batch takes one trip if batches with the same row counts are common ([`whole`]). Records are encoded before
//! the writer is locked, so that encoding can overlap another write. A large batch's trips are sent from a thread of
//! their own, because the engine's thread is busy with the next batch, and SQLite would wait for it after each trip.
//!
//! # Authority
//!
//! All parts are refused if the node is dead or unknown, or its [head](self::head) in `nodes` does not have the batch's
//! number. A part is refused alone if its partition has been taken since, and so has another epoch or
//! [nonce](leasehold_backend::Expected). The others then commit.
//!
//! # Failures
//!
//! A violated constraint rolls back the whole transaction (`OR ROLLBACK`), which saves SQLite the statement journal. A
//! missing row that the engine expects also rolls it back, and is reported as corruption. After an unknown outcome, the
//! committer finds out through `landed` whether the batch was applied.

/// Starts a `SELECT` that rolls the transaction back if it yields a row. It works only inside a *program*, the trigger
/// that runs all statements of a small commit.
macro_rules! unexpected {
    () => {
        "SELECT RAISE(ROLLBACK, 'the store holds something else than expected')"
    };
}

mod audit;
mod blobs;
mod erasure;
mod events;
mod executions;
mod head;
mod inbox;
pub(crate) mod kept;
mod landed;
mod others;
#[cfg(test)]
mod plans;
mod rows;
mod whole;

pub(crate) use leasehold_backend::sql::rows::number;

use crate::SqliteBackend;
use crate::writer::{Trip, Writer};
use leasehold_backend::sql::Counters;
use leasehold_backend::sql::corrupt;
use leasehold_backend::{Batch, Commits, Part, PartOutcome, StoreError, StoreResult};
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::Partition;
use leasehold_macros::async_impl;
use rows::Rows;
use std::collections::BTreeSet;
use tokio::runtime::Handle;
use tokio::sync::OwnedMutexGuard;

/// The fewest rows of a batch that gets a thread to send its trips.
const APART_ROWS_MIN: usize = 64;

/// The outcomes of a batch's parts and the number of written rows, or `None` if the whole batch is refused.
type Written = Option<(Vec<PartOutcome>, usize)>;

#[async_impl]
impl Commits for SqliteBackend {
    fn committers(&self) -> usize {
        1
    }

    /// Returns true while the write-ahead log is over its size limit and cannot be emptied.
    fn is_full(&self) -> bool {
        self.is_wal_over_limit()
    }

    /// Applies a batch.
    async fn commit(&self, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        let rows = Rows::of(batch)?;
        let mut writer = self.writer().await?;
        let mut count = rows.counts().sum();

        // Try the single statement first. `whole::commit` returns false if the batch needs separate statements. It may
        // have consumed the rows by then, in which case they are encoded again.
        let mut rows = Some(rows);
        let outcomes = if whole::commit(&mut writer, batch, &mut rows).await? {
            vec![PartOutcome::Applied; batch.parts.len()]
        } else {
            let rows = match rows {
                Some(rows) => rows,
                None => Rows::of(batch)?,
            };
            let written = if count < APART_ROWS_MIN {
                by_trips(&mut writer, batch, rows).await?
            } else {
                let (returned, written) = by_trips_apart(writer, batch, rows).await?;
                writer = returned;
                written
            };
            let Some((outcomes, written)) = written else {
                return Ok(vec![PartOutcome::Refused; batch.parts.len()]);
            };
            count = written;
            outcomes
        };

        Counters::add(&self.counters().commits, 1);
        Counters::add(&self.counters().rows_written, count as u64);
        self.after_commit(&mut writer, count as u64).await;
        Ok(outcomes)
    }

    async fn landed(&self, batch: &Batch) -> StoreResult<Vec<bool>> {
        landed::landed(self, batch).await
    }
}

/// Runs [`by_trips`] on another thread, which finishes even if the caller is dropped.
async fn by_trips_apart(
    mut writer: OwnedMutexGuard<Writer>,
    batch: &Batch,
    rows: Rows,
) -> StoreResult<(OwnedMutexGuard<Writer>, Written)> {
    // The rows have all changes, so only the parts' heads are copied.
    let parts = batch.parts.iter().map(|part| Part { changes: ChangeSet::default(), ..*part }).collect();
    let batch = Batch { parts, ..*batch };
    let send = move || {
        let written = Handle::current().block_on(by_trips(&mut writer, &batch, rows))?;
        Ok((writer, written))
    };
    match tokio::task::spawn_blocking(send).await {
        Ok(sent) => sent,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime has stopped before the thread began.
        Err(error) => Err(StoreError::busy(error.to_string())),
    }
}

/// Applies a batch with one trip per statement.
async fn by_trips(writer: &mut Writer, batch: &Batch, mut rows: Rows) -> StoreResult<Written> {
    let Some(refused) = head::advance(writer, batch).await? else {
        writer.roll_back().await;
        return Ok(None);
    };
    if !refused.is_empty() {
        rows.drop_partitions(&refused);
        head::note_refused(writer, batch, &refused).await?;
    }

    let count = rows.counts().sum();
    let mut trips = rows.into_trips(writer);
    writer.append_commit(&mut trips);
    for trip in trips {
        run_exactly(writer, trip).await?;
    }
    Ok(Some((batch.parts.iter().map(|part| outcome(&refused, part.expected.partition)).collect(), count)))
}

fn outcome(refused: &BTreeSet<Partition>, partition: Partition) -> PartOutcome {
    if refused.contains(&partition) { PartOutcome::Refused } else { PartOutcome::Applied }
}

/// Runs a trip, and rolls back unless it has changed the expected number of rows. A record that the engine knows but
/// the store lacks means damage.
async fn run_exactly(writer: &mut Writer, trip: Trip) -> StoreResult<()> {
    let expected = trip.expect_changes;
    let name = trip.name();
    let answers = writer.run(trip).await?;
    let changed = answers.first().map_or(0, |answer| answer.changes);
    match expected {
        Some(expected) if changed != expected => {
            writer.roll_back().await;
            Err(corrupt(name, "batch", "rows", format!("{changed} rows found, but the engine expected {expected}")))
        }
        _ => Ok(()),
    }
}
