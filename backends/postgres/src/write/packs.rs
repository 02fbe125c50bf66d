//! Writes the recent claims of one partition as one row of `claims`, called its *pack*.
//!
//! A claim would otherwise rewrite the execution's row and its index entries, which a short task deletes moments later.
//! Most claims end before they need their own row. The module `unpack` writes the others to their rows after a second.
//!
//! # Model
//!
//! A pack's *members* are the executions that it lists. If a member has a row in `executions`, the pack's entry
//! overrides that row. Three rules keep the entries current:
//!
//! * When a member finishes, its row is deleted and the pack is left alone.
//! * Any other change of a member writes all running members back to their rows, in the same commit.
//! * New claims replace the pack with one that also has its running members.
//!
//! The owner keeps a copy of each pack in memory, and never has to read one. A takeover empties the pack, so each epoch
//! begins without one, and only the owner fills it afterwards. A commit with an unknown outcome ends the epoch, so it
//! leaves no doubt either. The copy may still list members that `unpack` has written to their rows. The node then
//! writes records that the rows already have, which does no harm.

use super::rows::{EncodedExecution, Rows};
use leasehold_backend::sql::rows::InPartition;
use leasehold_backend::{Batch, Expected};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The fewest claims that are packed. For fewer, updating their own rows is cheaper.
const CLAIMS_MIN: usize = 4;

/// The most members of a pack. It is this high because, in a backlog, one partition fills all free slots of a worker.
/// The ids must fit into one page of the database.
const MEMBERS_MAX: usize = 256;

/// Replacing a pack rewrites its running members. If there are more than this many for each new claim, the new claims
/// go to their own rows instead.
const CARRIED_MAX: usize = 4;

/// The most bytes of entries. Beyond one page the server compresses them, and must decompress all to read one.
const BYTES_MAX: usize = 160 * 1024;

/// The bytes of an entry, apart from its record and its worker: id, expiry, two lengths and their padding.
const ENTRY_BYTES: usize = 38;

/// One period in which a node owns a partition. Packs are cached under it, so that a late response from an earlier
/// epoch cannot replace the current pack.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct OwnershipTerm {
    pub(super) node: NodeId,
    pub(super) partition: Partition,
    epoch: u64,
}

/// A stored pack.
#[derive(Clone, Default)]
pub(super) struct Pack {
    /// The ids in the stored row, including members that have finished since.
    listed: Vec<Uuid>,
    /// The members that have not ended, each with the monotonic time of its claim.
    running: Vec<(Duration, Arc<EncodedExecution>)>,
}

impl Pack {
    /// Returns the time of the oldest running claim.
    pub(super) fn since(&self) -> Option<Duration> {
        self.running.first().map(|(since, _)| *since)
    }
}

/// The packs that this process has written.
#[derive(Default)]
pub(crate) struct Packs(Mutex<Known>);

/// The packs as they are stored, and whether a task is running to unpack them.
#[derive(Default)]
pub(super) struct Known {
    pub(super) packs: HashMap<OwnershipTerm, Arc<Pack>>,
    /// True while a task waits to unpack them.
    pub(super) is_watched: bool,
}

/// The packs that a batch changes, as they are once it is applied.
pub(super) type Planned = Vec<(OwnershipTerm, Pack)>;

/// Returns the size of an execution's entry in a pack.
fn bytes(row: &EncodedExecution) -> usize {
    ENTRY_BYTES + row.record.len() + row.entries.held_by.as_ref().map_or(0, |worker| worker.as_str().len())
}

/// Splits off the leading rows that belong to a partition. The rows are in the order of the batch's parts.
fn front<'r, T>(rows: &mut &'r [InPartition<T>], partition: Partition) -> &'r [InPartition<T>] {
    let (front, rest) = rows.split_at(rows.iter().take_while(|row| row.0 == partition).count());
    *rows = rest;
    front
}

impl Packs {
    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }

    /// Moves the claims among a batch's rows into packs, and the members of outdated packs to their rows. Returns the
    /// changed packs, which the caller passes to [`Self::note`] once the commit has succeeded.
    pub(super) fn plan(&self, batch: &Batch, rows: &mut Rows, now: Duration) -> Planned {
        let mut planned = Vec::new();
        // `hot` has the changes to the table of open executions, and `done` those to the table of finished ones.
        let mut all_updated = std::mem::take(&mut rows.hot.updated).into_iter().peekable();
        let mut all_inserted = &rows.hot.inserted[..];
        let mut all_deleted = &rows.hot.deleted[..];
        let mut all_removed = &rows.done.deleted[..];
        let mut all_ended = &rows.done.updated[..];

        for Expected { partition, epoch, .. } in batch.parts.iter().map(|part| part.expected) {
            let term = OwnershipTerm { node: batch.node, partition, epoch };
            let mut updated: Vec<_> = std::iter::from_fn(|| all_updated.next_if(|row| row.0 == partition)).collect();
            let inserted = front(&mut all_inserted, partition);
            let deleted = front(&mut all_deleted, partition);

            // Work on a copy. `note` stores it once the commit has succeeded.
            let mut pack = self.known().packs.get(&term).map_or_default(|pack| Pack::clone(pack));
            let running_before = pack.running.len();

            // A pack is outdated if the batch writes a member's row, because the entry would override the new record.
            let written: HashSet<_> = updated.iter().chain(inserted).map(|(_, row)| row.execution.id.uuid()).collect();
            // Retention and an erasure of personal data must leave no copy of a record behind. The pack still has the
            // entries of finished members, so it is outdated if one of those is deleted or erased.
            let is_removed = front(&mut all_removed, partition).iter().any(|(_, id)| pack.listed.contains(id));
            let mut ended = front(&mut all_ended, partition).iter().map(|(_, row)| &row.execution);
            let is_erased = ended.any(|ended| ended.is_erased() && pack.listed.contains(&ended.id.uuid()));
            let is_outdated = is_removed || is_erased || pack.listed.iter().any(|id| written.contains(id));

            // Members that this batch writes or finishes leave the pack. Those of an outdated pack return to their
            // rows.
            let mut leaving = written;
            leaving.extend(deleted.iter().map(|(_, id)| *id));
            pack.running.retain(|(_, row)| !leaving.contains(&row.execution.id.uuid()));
            if is_outdated {
                let members = std::mem::take(&mut pack).running.into_iter();
                rows.hot.updated.extend(members.map(|(_, row)| (partition, Arc::unwrap_or_clone(row))));
            }

            // Pack the new claims if that is worthwhile. The remaining updates go to their own rows.
            let has_new_claims = add_claims(&mut pack, &mut updated, now);
            if has_new_claims {
                rows.packed.push((partition, pack.running.iter().map(|(_, row)| Arc::clone(row)).collect()));
            } else if is_outdated {
                rows.emptied.push((partition, ()));
            }
            rows.hot.updated.append(&mut updated);

            if has_new_claims || is_outdated || pack.running.len() < running_before {
                planned.push((term, pack));
            }
        }
        planned
    }

    /// Notes the packs of applied parts. Returns true if the caller must start the task that unpacks them.
    pub(super) fn note(&self, planned: Planned) -> bool {
        let has_claims = planned.iter().any(|(_, pack)| pack.since().is_some());
        let mut known = self.known();
        for (term, pack) in planned {
            if pack.listed.is_empty() {
                known.packs.remove(&term);
            } else if known.packs.insert(term, Arc::new(pack)).is_none() {
                // This is the first pack of its epoch, so forget the partition's packs from earlier epochs.
                known.packs.retain(|other, _| other.partition != term.partition || other.epoch >= term.epoch);
            }
        }
        has_claims && !std::mem::replace(&mut known.is_watched, true)
    }
}

/// Moves the first claims that fit from `updated` into the pack. Returns false and changes nothing if those are too
/// few.
fn add_claims(pack: &mut Pack, updated: &mut Vec<InPartition<EncodedExecution>>, now: Duration) -> bool {
    let mut size: usize = pack.running.iter().map(|(_, row)| bytes(row)).sum();
    let fitting = updated.iter().filter(|(_, row)| row.is_plain_claim).take_while(|(_, row)| {
        size += bytes(row);
        size <= BYTES_MAX
    });
    let count = fitting.take(MEMBERS_MAX - pack.running.len()).count();
    if count < CLAIMS_MIN || pack.running.len() > CARRIED_MAX * count {
        return false;
    }

    let claims = updated.extract_if(.., |(_, row)| row.is_plain_claim).take(count);
    pack.running.extend(claims.map(|(_, row)| (now, Arc::new(row))));
    pack.listed = pack.running.iter().map(|(_, row)| row.execution.id.uuid()).collect();
    true
}
