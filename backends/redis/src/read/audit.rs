//! Implements the store's part of `leasehold doctor --deep`: compares the sorted sets with the hashes, in both
//! directions.
//!
//! A sorted set is an index of a hash's records, so damage can leave an entry missing or stale.
//!
//! An audit makes all [`PASSES`] over one partition after another. Each call reads a page of one key ([`Kind`]), and
//! derives the *suspects*: repairs that might be needed. `lua/audit.lua` then reports which of them would change
//! something. It skips a record that a commit has changed meanwhile. A suspect is stored as a [`Flaw`], whose
//! `evidence` holds the arguments of its repair. An unreadable record has no repair, so its `evidence` is empty and it
//! is reported without that check.

use super::scans::ID_BYTES;
use super::{guarded, of_partition, scan_call};
use crate::RedisBackend;
use crate::connection::{Call, Channel, SendOptions};
use crate::keys::{self, Kind, Window, tag_of};
use crate::library::Function;
use crate::values::{self, Origin};
use leasehold_backend::{AUDIT_PAGE, AuditCursor, AuditPage, Audits, Flaw, FlawKind, StoreResult};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_macros::async_impl;
use redis::{Cmd, Value};
use uuid::Uuid;

/// The key of each pass, with the hash of its records if it is a sorted set.
const PASSES: [(Kind, Option<Kind>); 11] = [
    (Kind::Execution, None),
    (Kind::Ids, Some(Kind::Execution)),
    (Kind::Index, Some(Kind::Execution)),
    (Kind::Ended, Some(Kind::Execution)),
    (Kind::Blob, None),
    (Kind::Attempt, None),
    (Kind::Attempts, Some(Kind::Attempt)),
    (Kind::Lane, None),
    (Kind::Lanes, Some(Kind::Lane)),
    (Kind::Kept, None),
    (Kind::Listed, Some(Kind::Kept)),
];

/// A record as it was read.
struct Seen<'a> {
    hash: Kind,
    field: &'a [u8],
    /// `None` if the record is missing.
    bytes: Option<&'a [u8]>,
}

/// The result of reading one page.
struct Page {
    suspects: Vec<Flaw>,
    /// The number of fields or members that were read.
    checked: usize,
    /// The cursor for the next page of the same key, if there is one.
    after: Option<Vec<u8>>,
}

/// Selects whether `lua/audit.lua` applies the repairs, or only reports which are needed.
enum Mode {
    Check,
    Repair,
}

#[async_impl]
impl Audits for RedisBackend {
    async fn audit(&self, from: &AuditCursor) -> StoreResult<AuditPage> {
        // The cursor names a partition, a pass over one of its keys, and a position in that key.
        let mut rest = self.config()?.all().skip_while(|partition| partition.number() != from.partition);
        let Some((partition, &(key, hash))) = rest.next().zip(PASSES.get(usize::from(from.pass))) else {
            return Ok(AuditPage::default());
        };
        let after = Some(&from.after[..]).filter(|after| !after.is_empty());
        let next_partition = rest.next().map(|next| AuditCursor { partition: next.number(), ..AuditCursor::default() });

        // Skip an empty partition with one command, instead of making every pass.
        if from.pass == 0 && after.is_none() {
            let mut exists = redis::cmd("EXISTS");
            for (kind, _) in PASSES {
                exists.arg(self.keys.of(partition, kind));
            }
            if guarded(self, partition, exists).await? == Value::Int(0) {
                return Ok(AuditPage { next: next_partition, ..AuditPage::default() });
            }
        }

        let Page { suspects, checked, after } = match hash {
            Some(hash) => self.audit_set(partition, key, hash, after).await?,
            None => self.audit_hash(partition, key, after).await?,
        };

        // An unreadable record is certainly a flaw. The server must confirm the others.
        let is_unreadable = |flaw: &Flaw| matches!(flaw.kind, FlawKind::Unreadable);
        let (mut flaws, suspects): (Vec<_>, Vec<_>) = suspects.into_iter().partition(is_unreadable);
        if !suspects.is_empty() {
            let needed = guarded(self, partition, self.audit_call(partition, Mode::Check, &suspects)).await?;
            let needed = Origin::new("audit", &partition).list(needed)?;
            // The server returns the positions of the repairs that would change something.
            flaws.extend((0..).zip(suspects).filter(|(at, _)| needed.contains(&Value::Int(*at))).map(|(_, flaw)| flaw));
        }

        let next = match after {
            Some(after) => Some(AuditCursor { after, ..*from }),
            None if usize::from(from.pass) + 1 < PASSES.len() => {
                Some(AuditCursor { pass: from.pass + 1, after: Vec::new(), ..*from })
            }
            None => next_partition,
        };
        Ok(AuditPage { checked, flaws, next })
    }

    async fn blank_event(&self, partition: Partition, id: EventId) -> StoreResult<()> {
        super::log::blank_event(self, partition, id).await
    }

    async fn mend(&self, flaw: &Flaw) -> StoreResult<bool> {
        let command = self.audit_call(flaw.partition, Mode::Repair, std::slice::from_ref(flaw));
        let how = SendOptions { channel: Channel::Writes, repeatable: true, wait: self.wait() };
        let answer = self.connections.call(&how, Call::new(&tag_of(flaw.partition), vec![command])).await;
        Ok(!Origin::new("audit", &flaw.partition).list(answer.write()?.pop().unwrap_or(Value::Nil))?.is_empty())
    }
}

impl RedisBackend {
    /// Builds the call of `lua/audit.lua` that checks or applies the repairs of these flaws.
    fn audit_call(&self, partition: Partition, mode: Mode, flaws: &[Flaw]) -> Cmd {
        let keys = Kind::ALL.map(|kind| self.keys.of(partition, kind));
        let mut command = Function::Audit.call(&keys.each_ref().map(Vec::as_slice));
        command.arg(u8::from(matches!(mode, Mode::Repair)));
        for argument in flaws.iter().flat_map(|flaw| &flaw.evidence) {
            command.arg(argument.as_slice());
        }
        command
    }

    /// Reads a page of a hash. Proposes to add each record's members, and to delete each blob and attempt if its
    /// execution is missing.
    async fn audit_hash(&self, partition: Partition, hash: Kind, cursor: Option<&[u8]>) -> StoreResult<Page> {
        // A scan returns the values too, and a blob may be large.
        let count = if hash == Kind::Blob { AUDIT_PAGE / 8 } else { AUDIT_PAGE };
        let batch = self.scan_hash(partition, hash, b"*", cursor, count).await?;
        let mut suspects = Vec::new();
        for (field, bytes) in &batch.rows {
            let seen = &Seen { hash, field, bytes: Some(bytes.as_slice()) };
            match expected_members(partition, seen) {
                Some(members) => {
                    suspects.extend(members.iter().map(|(set, member)| suspect(partition, seen, "ZADD", *set, member)));
                }
                None => suspects.push(flaw(FlawKind::Unreadable, partition, seen, hash)),
            }
            if let (Kind::Blob | Kind::Attempt, Some(id)) = (hash, field.get(..ID_BYTES)) {
                // The server confirms this suspect only if the execution really is missing.
                let missing_execution = Seen { hash: Kind::Execution, field: id, bytes: None };
                suspects.push(suspect(partition, &missing_execution, "HDEL", hash, field));
            }
        }
        Ok(Page { suspects, checked: batch.rows.len(), after: batch.next })
    }

    /// Reads a page of a sorted set. Proposes to remove the members whose record is missing or no longer has them.
    async fn audit_set(&self, partition: Partition, set: Kind, hash: Kind, after: Option<&[u8]>) -> StoreResult<Page> {
        // A member of an index of executions ends with the execution's id, which is its field in the hash. In the other
        // sets, the whole member is the field, for which `scan_call` takes a length of 0.
        let indexes_executions = hash == Kind::Execution;
        let id_bytes = if indexes_executions { ID_BYTES } else { 0 };
        let call = scan_call(self, partition, (set, hash), &Window::all_after(after), AUDIT_PAGE, id_bytes);
        let answer = of_partition(partition, self.connections.call(&SendOptions::READ, call).await)?.pop();
        let origin = Origin::new(set.as_str(), &partition);
        let mut values = origin.list(answer.unwrap_or(Value::Nil))?.into_iter();
        let count = values.len() / 2;

        let mut suspects = Vec::new();
        let mut last = None;
        while let Some((member, record)) = values.next().zip(values.next()) {
            let member = origin.bytes(member)?;
            let record = origin.maybe_bytes(record)?;
            let field = if indexes_executions { &member[member.len().saturating_sub(ID_BYTES)..] } else { &member[..] };
            let seen = &Seen { hash, field, bytes: record.as_deref() };
            // Only the members of an execution depend on its record's contents. The others need only the record to
            // exist.
            let is_stale = indexes_executions
                && expected_members(partition, seen).is_some_and(|expected| !expected.contains(&(set, member.clone())));
            if record.is_none() || is_stale {
                suspects.push(suspect(partition, seen, "ZREM", set, &member));
            }
            last = Some(member);
        }
        Ok(Page { suspects, checked: count, after: last.filter(|_| count == AUDIT_PAGE) })
    }
}

/// Returns the members that a record must have, each with its sorted set, or `None` for an execution that is missing or
/// cannot be read.
fn expected_members(partition: Partition, &Seen { hash, field, bytes }: &Seen<'_>) -> Option<Vec<(Kind, Vec<u8>)>> {
    let field_in = |set| vec![(set, field.to_vec())];
    Some(match hash {
        Kind::Execution => {
            let id = Uuid::from_slice(field).ok()?;
            let execution = values::execution(partition, id, bytes?).ok()?;
            let mut members = field_in(Kind::Ids);
            members.extend(keys::members(&execution, id).into_iter().flatten().map(|member| (Kind::Index, member)));
            members.extend(keys::ended_member(&execution).map(|member| (Kind::Ended, member.to_vec())));
            members
        }
        Kind::Attempt => field_in(Kind::Attempts),
        Kind::Lane => field_in(Kind::Lanes),
        Kind::Kept if RecordKind::listed().any(|kind| field.first() == Some(&kind.byte())) => field_in(Kind::Listed),
        _ => Vec::new(),
    })
}

/// Returns a flaw in `key` without a repair. It names an execution if the record's field starts with an execution's id.
fn flaw(kind: FlawKind, partition: Partition, &Seen { hash, field, .. }: &Seen<'_>, key: Kind) -> Flaw {
    let id = field.first_chunk().filter(|_| matches!(hash, Kind::Execution | Kind::Attempt));
    Flaw { kind, table: key.as_str(), partition, execution: id.copied().map(Uuid::from_bytes), evidence: Vec::new() }
}

/// Returns the suspect whose repair is `command key member`. The repair applies only while the record is as `seen`.
fn suspect(partition: Partition, seen: &Seen<'_>, command: &str, key: Kind, member: &[u8]) -> Flaw {
    // The function gets all keys in the order of `Kind::ALL`, and Lua counts from 1.
    let number = |kind: Kind| (kind as usize + 1).to_string().into_bytes();
    let &Seen { hash, field, bytes } = seen;
    // The script takes an empty argument for a missing record.
    let bytes = bytes.unwrap_or_default();
    let evidence = vec![number(hash), field.into(), bytes.into(), command.into(), number(key), member.into()];
    let kind = if bytes.is_empty() { FlawKind::Orphan } else { FlawKind::Misindexed };
    Flaw { evidence, ..flaw(kind, partition, seen, key) }
}
