//! Encodes one partition's changes as the arguments of one call of `lua/commit.lua`.
//!
//! A [`Writer`] turns the changes into writes of hashes, sorted sets and the stream, and collects them in [`Groups`].
//! [`Operations::call`] then adds the checks that the function makes before it writes.
//!
//! Redis knows no rules and cannot roll back, so this module derives every write in advance, including those to the
//! indexes. Each write names one of the partition's keys by its [`Kind`]. The function writes only if the partition's
//! [head](super) is as the [`Part`] [expects](Expected).

use super::groups::{Groups, Verb};
use crate::keys::{self, Keys, Kind};
use crate::library::Function;
use leasehold_backend::{Expected, Part, StoreError, StoreResult};
use leasehold_core::codec;
use leasehold_core::decision::{BlobWrite, Change};
use leasehold_core::record::{Execution, Record, RecordKey};
use redis::Cmd;
use uuid::Uuid;

/// Maximum events in one stream entry. Each entry costs the server a command, and readers fetch whole entries.
const ENTRY_EVENTS_MAX: usize = 64;

/// The checks and statistics of one part. Its writes are in [`Groups`].
#[derive(Debug, Default)]
pub(crate) struct Operations {
    /// Executions that must not exist, in the order of the change set.
    pub(crate) created: Vec<Uuid>,
    /// Executions that must exist, because the part updates or deletes them.
    pub(crate) known: Vec<Uuid>,
    /// True if the part adds work, which is refused when memory is full.
    pub(crate) grows: bool,
    /// The number of records, blobs and stream entries that are written or deleted.
    pub(crate) rows: usize,
    /// The number of members that are added to or removed from sorted sets.
    pub(crate) members: usize,
    /// The number of extra writes from [`Groups::unpack_busy_sets`].
    pub(crate) long_members: usize,
}

impl Operations {
    /// Derives what a part writes, and adds it to `groups`.
    ///
    /// # Errors
    ///
    /// `Permanent` for a change set that contradicts itself and for a record
    /// over the size limit.
    pub(super) fn of(part: &Part, groups: &mut Groups) -> StoreResult<Self> {
        let changes = &part.changes.changes;
        if !part.changes.inbox.is_empty() {
            return Err(StoreError::permanent("this store has no inbox, but the change set deletes from it"));
        }
        if let Some(key) = duplicate_key(changes) {
            return Err(StoreError::permanent(format!("{key:?} is changed twice in one part")));
        }

        let mut writer = Writer { operations: Self { grows: part.grows(), ..Self::default() }, groups };
        for change in changes {
            if change.new.as_ref().is_some_and(|record| record.key() != change.key) {
                return Err(StoreError::permanent(format!(
                    "{:?} is not the key of the record written under it",
                    change.key
                )));
            }
            writer.change(change)?;
        }
        writer.blobs(part);
        writer.events(part)?;

        // Trim the event log up to `last`. Old events can be in the stream, or in the sorted set to which an erasure of
        // personal data moves the entries that it rewrites.
        if let Some(last) = part.changes.trim_log {
            let trim = writer.groups.of(Kind::Event, Verb::XTrim);
            trim.push(b"MINID");
            trim.push_entry_id(last.epoch, last.number.saturating_add(1));
            let trim = writer.groups.of(Kind::Blanked, Verb::ZTrim);
            trim.push(b"-");
            trim.push(keys::behind_blanked(last).as_bytes());
        }

        writer.operations.long_members = writer.groups.unpack_busy_sets();
        Ok(writer.operations)
    }

    /// Builds the call that applies the part. `needed` lists commits of other partitions that the store must still
    /// have.
    pub(super) fn call(&self, part: &Part, keys: &Keys, groups: &Groups, needed: &[Expected]) -> Cmd {
        let expected = &part.expected;
        // The function expects the head and the hash of executions as its first two keys, even if it writes no
        // execution.
        let mut kinds = Vec::with_capacity(Kind::ALL.len());
        kinds.extend([Kind::Head, Kind::Execution]);
        kinds.extend(groups.kinds().filter(|kind| !matches!(kind, Kind::Head | Kind::Execution)));
        let function = if self.grows { Function::Commit } else { Function::CommitFinishing };
        let ids = self.created.len() + self.known.len();
        let (arguments, bytes) = groups.size();
        // The constants are rough room for the keys and the fixed arguments.
        let mut call = Cmd::with_capacity(32 + ids + arguments, 512 + ids * 16 + bytes);
        function.begin(&mut call, kinds.len() + needed.len());

        // The keys: those of this partition, and then the heads of the needed commits.
        for kind in &kinds {
            call.arg(keys.of(expected.partition, *kind));
        }
        for head in needed {
            call.arg(keys.of(head.partition, Kind::Head));
        }

        // The expected head, its new commit count and time, and the numbers of the first and last event.
        call.arg(expected.epoch).arg(expected.nonce).arg(expected.seq);
        call.arg(expected.seq.saturating_add(1)).arg(part.time.0);
        match part.changes.events.len() as u64 {
            0 => call.arg("").arg(""),
            count => call.arg(part.first_event).arg(part.first_event.saturating_add(count - 1)),
        };

        // The executions that must not exist, and those that must.
        for ids in [&self.created, &self.known] {
            call.arg(ids.len());
            for id in ids {
                call.arg(id.as_bytes());
            }
        }

        // The writes and the prerequisites. Both refer to keys by position, which Lua counts from 1.
        groups.write(&mut call, |kind| 1 + kinds.iter().position(|other| *other == kind).unwrap_or_default());
        for (key, head) in (kinds.len() + 1..).zip(needed) {
            call.arg("NEED").arg(key).arg(3).arg(head.epoch).arg(head.nonce).arg(head.seq);
        }
        call
    }
}

/// Returns a key that is changed more than once, if there is one.
fn duplicate_key(changes: &[Change]) -> Option<&RecordKey> {
    let mut keys: Vec<&RecordKey> = changes.iter().map(|change| &change.key).collect();
    keys.sort_unstable();
    keys.array_windows().find(|[one, two]| one == two).map(|[one, _]| *one)
}

/// Writes a part into groups.
struct Writer<'a> {
    operations: Operations,
    groups: &'a mut Groups,
}

impl Writer<'_> {
    /// Writes a record or blob to a hash.
    fn put(&mut self, kind: Kind, field: &[u8], bytes: &[u8]) {
        self.operations.rows += 1;
        let group = self.groups.of(kind, Verb::HSet);
        group.push(field);
        group.push(bytes);
    }

    /// Deletes a record or blob from a hash.
    fn delete(&mut self, kind: Kind, field: &[u8]) {
        self.operations.rows += 1;
        self.groups.of(kind, Verb::HDel).push(field);
    }

    /// Adds a member to a sorted set. All scores are 0, so the members are ordered by their bytes.
    fn put_member(&mut self, kind: Kind, member: &[u8]) {
        self.operations.members += 1;
        let group = self.groups.of(kind, Verb::ZAdd);
        group.push(b"0");
        group.push(member);
    }

    fn remove_member(&mut self, kind: Kind, member: &[u8]) {
        self.operations.members += 1;
        self.groups.of(kind, Verb::ZRem).push(member);
    }

    /// Writes or deletes a record, and maintains the sorted set that lists its hash's fields.
    fn change(&mut self, change: &Change) -> StoreResult<()> {
        if let RecordKey::Execution(id) = change.key {
            return self.execution(id, execution(change.old.as_ref()), execution(change.new.as_ref()));
        }

        // `names` is that sorted set, if this kind of record has one.
        let (kind, names, field) = match &change.key {
            RecordKey::Attempt(key) => (Kind::Attempt, Some(Kind::Attempts), keys::attempt_field(key)),
            RecordKey::Idempotency(key) => (Kind::Idempotency, None, keys::idempotency_field(key)),
            RecordKey::Lane(lane) => (Kind::Lane, Some(Kind::Lanes), lane.as_str().as_bytes().to_vec()),
            RecordKey::Execution(id) => (Kind::Execution, Some(Kind::Ids), id.as_bytes().to_vec()),
            RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => {
                let (of, name) = keys::kept(&change.key)?;
                (Kind::Kept, of.is_listed().then_some(Kind::Listed), name)
            }
        };

        match &change.new {
            Some(record) => {
                if let Some(names) = names
                    && change.old.is_none()
                {
                    self.put_member(names, &field);
                }
                self.put(kind, &field, &encode_record(record)?);
            }
            // The record was created and deleted within this batch, so it was never stored.
            None if change.old.is_none() => {}
            None => {
                if let Some(names) = names {
                    self.remove_member(names, &field);
                }
                self.delete(kind, &field);
            }
        }
        Ok(())
    }

    /// Writes or deletes an execution and its index entries, and notes whether the function must find it already
    /// stored.
    fn execution(&mut self, id: Uuid, old: Option<&Execution>, new: Option<&Execution>) -> StoreResult<()> {
        let field = id.as_bytes();
        match (old, new) {
            (None, None) => return Ok(()),
            (None, Some(_)) => {
                self.operations.created.push(id);
                self.put_member(Kind::Ids, field);
            }
            (Some(_), _) => self.operations.known.push(id),
        }

        self.update_indexes(id, old, new);

        match new {
            Some(execution) => {
                self.operations.rows += 1;
                let group = self.groups.of(Kind::Execution, Verb::HSet);
                group.push(field);
                group.push_with(|bytes| encode_into(execution, bytes))?;
            }
            None => {
                self.remove_member(Kind::Ids, field);
                self.delete(Kind::Execution, field);
            }
        }
        Ok(())
    }

    /// Removes the index entries that only the old version has, and adds those that only the new one has.
    fn update_indexes(&mut self, id: Uuid, old: Option<&Execution>, new: Option<&Execution>) {
        let ended_before = old.and_then(keys::ended_member);
        let ended_after = new.and_then(keys::ended_member);
        if ended_before != ended_after {
            if let Some(member) = ended_before {
                self.remove_member(Kind::Ended, &member);
            }
            if let Some(member) = ended_after {
                self.put_member(Kind::Ended, &member);
            }
        }

        let members = |execution: Option<&Execution>| execution.map(|execution| keys::members(execution, id));
        let before = members(old).unwrap_or_default();
        let after = members(new).unwrap_or_default();
        for member in before.iter().flatten() {
            if !after.iter().flatten().any(|other| other == member) {
                self.remove_member(Kind::Index, member);
            }
        }
        for member in after.iter().flatten() {
            if !before.iter().flatten().any(|other| other == member) {
                self.put_member(Kind::Index, member);
            }
        }
    }

    /// Writes only the last change of each blob, because grouping by command loses the order of writes and deletes.
    fn blobs(&mut self, part: &Part) {
        let mut writes: Vec<&BlobWrite> = part.changes.blobs.iter().collect();
        // The sort is stable, so the writes of one blob stay in order.
        writes.sort_by_key(|write| write.key);
        for (at, write) in writes.iter().enumerate() {
            if writes.get(at + 1).is_some_and(|later| later.key == write.key) {
                continue;
            }
            let field = keys::blob_field(&write.key);
            match &write.bytes {
                Some(bytes) => self.put(Kind::Blob, &field, bytes),
                None => self.delete(Kind::Blob, &field),
            }
        }
    }

    /// Appends the events to the stream, several per entry. An entry's id is that of its last event, so the first entry
    /// after a cursor always holds the next event.
    fn events(&mut self, part: &Part) -> StoreResult<()> {
        let mut last_event = part.first_event.saturating_sub(1);
        for (turn, events) in part.changes.events.chunks(ENTRY_EVENTS_MAX).enumerate() {
            last_event = last_event.saturating_add(events.len() as u64);
            self.operations.rows += 1;
            let group = self.groups.turn(Kind::Event, Verb::XAdd, turn);
            group.push_entry_id(part.expected.epoch, last_event);
            for event in events {
                // A stream entry consists of fields and values. Every event has the same field name, which readers
                // skip.
                group.push(b"e");
                group.push_with(|bytes| encode_into(event, bytes))?;
            }
        }
        Ok(())
    }
}

fn execution(record: Option<&Record>) -> Option<&Execution> {
    record.and_then(Record::as_execution).map(AsRef::as_ref)
}

fn encode_record(record: &Record) -> StoreResult<Vec<u8>> {
    match record {
        Record::Execution(execution) => encode(&**execution),
        Record::Attempt(attempt) => encode(&**attempt),
        Record::Idempotency(idempotency) => encode(&**idempotency),
        Record::Lane(lane) => encode(&**lane),
        Record::Wait(_) | Record::Flow(_) | Record::Named(_) => match record.kept_bytes() {
            Some(bytes) => bytes.map_err(|error| StoreError::permanent(error.to_string())),
            None => Err(StoreError::permanent(format!("{:?} cannot be encoded as a named record", record.key()))),
        },
    }
}

fn encode_into<T: codec::Stored>(value: &T, bytes: &mut Vec<u8>) -> StoreResult<()> {
    codec::encode_into(value, bytes).map_err(|error| StoreError::permanent(error.to_string()))
}

fn encode<T: codec::Stored>(value: &T) -> StoreResult<Vec<u8>> {
    codec::encode(value).map_err(|error| StoreError::permanent(error.to_string()))
}
