//! Encodes the names of keys, the fields of hashes and the members of sorted sets.
//!
//! All keys of a partition have the same hash tag, so a Cluster keeps them on one primary. All members of sorted sets
//! have the score 0, and are ordered by their bytes, because a score is a double and cannot hold every `i64`. A number
//! in a member is 8 big-endian bytes with the sign bit flipped, which preserves its order.
//!
//! Ready executions form a queue, or *group*, for each lane and set of required capabilities. An execution's *rank* is
//! its position in that queue, lowest first, and normally follows from its priority and creation time.
//!
//! The first letter of a member of `{pN}:index` gives its type:
//!
//! | Letter | Type | Remaining bytes |
//! |---|---|---|
//! | `r` | Ready execution | lane, 0, required capabilities, 0, rank, UUID |
//! | `a` | Active execution | UUID |
//! | `w` | Other open execution | creation time, UUID |
//! | `d` | Timer | due time, UUID |
//!
//! Lease expiry is not indexed, because every renewal would have to update the index.
//!
//! A search lists executions by creation time, which for a ready one it derives from the rank. Executions in a lane
//! with fair scheduling or in a mailbox can be ranked by another time, so they also get a `w` entry.
//!
//! A page of search results costs two commands for each combination of partition, lane, capabilities and priority in
//! use. It also reads all active executions.
//!
//! The names of [kept records](leasehold_backend#terms) are also listed in a sorted set, if their kind supports scans.
//! A stream's entries cannot be changed, so erasing personal data from events moves their entries to another sorted
//! set.

use leasehold_backend::{ReadyGroup, StoreError, StoreResult};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::event::EventId;
use leasehold_core::ids::LaneId;
use leasehold_core::index::{self, Queue};
use leasehold_core::partition::{Partition, PartitionFamily};
use leasehold_core::record::{AttemptKey, BlobKey, BlobKind, Execution, IdempotencyKey, RecordKey, RecordKind};
use leasehold_core::time::TimestampMs;
use uuid::Uuid;

/// A kind of key within a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    /// Hash: the owner, epoch, nonce, commit count and time, and the previous head.
    Head,
    /// Hash: executions by id.
    Execution,
    /// Sorted set: ids of all executions.
    Ids,
    /// Sorted set: what is ready, active, waiting or due.
    Index,
    /// Hash: payloads and large results.
    Blob,
    /// Stream: events.
    Event,
    /// Hash: earlier attempts.
    Attempt,
    /// Sorted set: their ids.
    Attempts,
    /// Hash: idempotency keys.
    Idempotency,
    /// Hash: lanes.
    Lane,
    /// Sorted set: their names.
    Lanes,
    /// Hash: all other records, under the names that the core gives them.
    Kept,
    /// Sorted set: the names of the kept records that can be scanned.
    Listed,
    /// Sorted set: ended executions by time of completion.
    Ended,
    /// Sorted set: the entries of events that an erasure has taken out of the stream.
    Blanked,
}

impl Kind {
    /// All of them.
    pub(crate) const ALL: [Self; 15] = [
        Self::Head,
        Self::Execution,
        Self::Ids,
        Self::Index,
        Self::Blob,
        Self::Event,
        Self::Attempt,
        Self::Attempts,
        Self::Idempotency,
        Self::Lane,
        Self::Lanes,
        Self::Kept,
        Self::Listed,
        Self::Ended,
        Self::Blanked,
    ];

    /// Returns the key's suffix.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Head => "head",
            Self::Execution => "execution",
            Self::Ids => "ids",
            Self::Index => "index",
            Self::Blob => "blob",
            Self::Event => "event",
            Self::Attempt => "attempt",
            Self::Attempts => "attempts",
            Self::Idempotency => "idempotency",
            Self::Lane => "lane",
            Self::Lanes => "lanes",
            Self::Kept => "kept",
            Self::Listed => "listed",
            Self::Ended => "ended",
            Self::Blanked => "blanked",
        }
    }
}

/// The names of a store's keys.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    prefix: String,
}

impl Keys {
    pub(crate) fn new(prefix: &str) -> Self {
        Self { prefix: prefix.to_owned() }
    }

    /// A key of a partition.
    pub(crate) fn of(&self, partition: Partition, kind: Kind) -> Vec<u8> {
        // This avoids `format!`, which is noticeably slow for the many keys of a commit.
        let mut index = itoa::Buffer::new();
        [&self.prefix, ":{", letter(partition), index.format(partition.index), "}:", kind.as_str()]
            .concat()
            .into_bytes()
    }

    /// Returns the key of the store's metadata.
    pub(crate) fn meta(&self) -> Vec<u8> {
        format!("{}:{{s}}:meta", self.prefix).into_bytes()
    }

    /// Returns the key that lists the nodes in format 8.
    pub(crate) fn nodes(&self) -> Vec<u8> {
        format!("{}:{{s}}:leases8", self.prefix).into_bytes()
    }

    /// Returns the key of the nodes' info.
    pub(crate) fn cards(&self) -> Vec<u8> {
        format!("{}:{{s}}:cards", self.prefix).into_bytes()
    }

    /// Returns the key of the values that all nodes share.
    pub(crate) fn settings(&self) -> Vec<u8> {
        format!("{}:{{s}}:settings", self.prefix).into_bytes()
    }

    /// Returns the keys that list the nodes in formats 1 to 7.
    pub(crate) fn older_nodes(&self) -> [Vec<u8>; 7] {
        ["nodes", "roster", "members", "leases", "leases5", "leases6", "leases7"]
            .map(|name| format!("{}:{{s}}:{name}", self.prefix).into_bytes())
    }
}

/// Returns a partition's hash tag, without braces.
pub(crate) fn tag_of(partition: Partition) -> String {
    [letter(partition), itoa::Buffer::new().format(partition.index)].concat()
}

/// Returns the start of a partition's hash tag, which says what the partition holds. `p` stands for executions and
/// flows.
const fn letter(partition: Partition) -> &'static str {
    match partition.family {
        PartitionFamily::Flow | PartitionFamily::Execution => "p",
        other => other.prefix(),
    }
}

/// The hash tag of the keys that belong to no partition.
pub(crate) const SYSTEM_TAG: &str = "s";

// The first byte of each type of index member, as in the table above.
const READY: u8 = b'r';
const ACTIVE: u8 = b'a';
const DUE: u8 = b'd';
const WAITING: u8 = b'w';

/// Returns the start of the member for a log entry that an erasure has moved to [`Kind::Blanked`].
///
/// `last` is the id of the entry's last event. A colon and the entry's bytes follow in the member.
pub(crate) fn blanked_name(last: EventId) -> String {
    format!("{:020}-{:020}", last.epoch, last.number)
}

/// Returns the bound that lies between the blanked entry of this id and all later ones.
///
/// It ends in `;`, which is the character after `:`.
pub(crate) fn behind_blanked(last: EventId) -> String {
    format!("({};", blanked_name(last))
}

/// Encodes a number as eight bytes that sort like the numbers.
pub(crate) const fn ordered(number: i64) -> [u8; 8] {
    (number.cast_unsigned() ^ (1 << 63)).to_be_bytes()
}

/// Decodes the result of [`ordered`].
pub(crate) fn number(bytes: &[u8]) -> Option<i64> {
    let bytes: [u8; 8] = bytes.try_into().ok()?;
    Some((u64::from_be_bytes(bytes) ^ (1 << 63)).cast_signed())
}

/// Returns the start of the index members of a group. The separators, 0 and 1, sort before every character of a lane or
/// capability, so the names sort like the groups.
pub(crate) fn group_name(lane: &LaneId, requirements: &CapabilitySet) -> Vec<u8> {
    let mut name = lane_prefix(lane);
    for (at, token) in requirements.iter().enumerate() {
        if at > 0 {
            name.push(1);
        }
        name.extend_from_slice(token.as_bytes());
    }
    name
}

/// Returns the common prefix of a lane's group names.
pub(crate) fn lane_prefix(lane: &LaneId) -> Vec<u8> {
    let mut name = Vec::with_capacity(lane.as_str().len() + 34);
    name.push(READY);
    name.extend_from_slice(lane.as_str().as_bytes());
    name.push(0);
    name
}

/// Decodes the result of [`group_name`].
pub(crate) fn group_of(name: &[u8]) -> Option<ReadyGroup> {
    let text = std::str::from_utf8(name.strip_prefix(&[READY])?).ok()?;
    let (lane, tokens) = text.split_once('\0')?;
    let tokens = tokens.split('\u{1}').filter(|token| !token.is_empty());
    Some(ReadyGroup { lane_id: LaneId::try_new(lane).ok()?, requirements: CapabilitySet::parse_required(tokens).ok()? })
}

/// The member of a ready execution.
pub(crate) fn ready_member(group: &[u8], rank: i64, id: Uuid) -> Vec<u8> {
    let mut member = Vec::with_capacity(group.len() + 25);
    member.extend_from_slice(group);
    member.push(0);
    member.extend_from_slice(&ordered(rank));
    member.extend_from_slice(id.as_bytes());
    member
}

/// The member of a timer.
pub(crate) fn due_member(at: TimestampMs, id: Uuid) -> Vec<u8> {
    let mut member = Vec::with_capacity(25);
    member.push(DUE);
    member.extend_from_slice(&ordered(at.0));
    member.extend_from_slice(id.as_bytes());
    member
}

/// The member of an active execution.
pub(crate) fn active_member(id: Uuid) -> Vec<u8> {
    let mut member = Vec::with_capacity(17);
    member.push(ACTIVE);
    member.extend_from_slice(id.as_bytes());
    member
}

/// Returns an execution's member of the ended set: time of completion, then uuid.
pub(crate) fn ended_member(execution: &Execution) -> Option<[u8; 24]> {
    let Queue::Terminal { completed_at } = index::queue(execution) else { return None };
    let mut member = [0; 24];
    member[..8].copy_from_slice(&ordered(completed_at.0));
    member[8..].copy_from_slice(execution.id.uuid().as_bytes());
    Some(member)
}

/// A decoded member of the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    Ready { group: ReadyGroup, rank: i64, id: Uuid },
    Due { at: TimestampMs, id: Uuid },
    Active { id: Uuid },
    Waiting,
}

/// Reads a member of the index.
pub(crate) fn entry(member: &[u8]) -> Option<Entry> {
    let (rest, id) = member.split_at_checked(member.len().checked_sub(16)?)?;
    let id = Uuid::from_slice(id).ok()?;
    match rest.split_first()? {
        (&ACTIVE, []) => Some(Entry::Active { id }),
        (&DUE, at) => Some(Entry::Due { at: TimestampMs(number(at)?), id }),
        (&WAITING, at) => number(at).map(|_| Entry::Waiting),
        (&READY, _) => {
            let (name, rank) = rest.split_at_checked(rest.len().checked_sub(8)?)?;
            let group = group_of(name.strip_suffix(&[0])?)?;
            Some(Entry::Ready { group, rank: number(rank)?, id })
        }
        _ => None,
    }
}

/// Returns an execution's members of the index: one for its state, one for its timer, and one for its creation time if
/// its rank is based on another time.
pub(crate) fn members(execution: &Execution, id: Uuid) -> [Option<Vec<u8>>; 3] {
    let queue = index::queue(execution);
    let created_at = execution.spec.created_at;
    let created = || [&[WAITING][..], &ordered(created_at.0), id.as_bytes()].concat();
    let hides_creation = matches!(queue, Queue::Ready { .. }) && execution.ranked_at() != created_at;

    let of_state = match queue {
        Queue::Ready { rank } => {
            Some(ready_member(&group_name(&execution.lane_id, &execution.spec.requirements), rank, id))
        }
        Queue::Active { .. } => Some(active_member(id)),
        Queue::Delayed { .. } | Queue::Blocked { .. } | Queue::Suspended => Some(created()),
        // Ended executions have a set of their own.
        Queue::Terminal { .. } => None,
    };
    [of_state, index::stored_due(execution).map(|at| due_member(at, id)), hides_creation.then(created)]
}

/// A range of a sorted set, as the arguments of `ZRANGEBYLEX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    /// The lower bound. It starts with `[` if it is inclusive and `(` if not, or is `-`.
    pub(crate) from: Vec<u8>,
    /// The upper bound, in the same form, or `+`.
    pub(crate) to: Vec<u8>,
}

impl Window {
    /// Covers the members that start with `prefix`, after the member `after`.
    pub(crate) fn after(prefix: &[u8], after: Option<Vec<u8>>) -> Self {
        let from = after.map_or_else(|| bounded(b'[', prefix), |after| bounded(b'(', &after));
        let mut end = prefix.to_vec();
        // A prefix ends in a type letter or a separator, so this cannot overflow.
        match end.last_mut() {
            Some(last) => *last += 1,
            None => return Self { from, to: b"+".to_vec() },
        }
        Self { from, to: bounded(b'(', &end) }
    }

    /// All members of a set, after one of them.
    pub(crate) fn all_after(after: Option<&[u8]>) -> Self {
        let from = after.map_or_else(|| b"-".to_vec(), |after| bounded(b'(', after));
        Self { from, to: b"+".to_vec() }
    }

    /// The members from `lower` up to, and without, `upper`.
    pub(crate) fn between(lower: &[u8], upper: &[u8]) -> Self {
        Self { from: bounded(b'[', lower), to: bounded(b'(', upper) }
    }

    /// Ready executions of a group.
    pub(crate) fn ready(group: &ReadyGroup, after: Option<(i64, Uuid)>) -> Self {
        let name = group_name(&group.lane_id, &group.requirements);
        let mut prefix = name.clone();
        prefix.push(0);
        Self::after(&prefix, after.map(|(rank, id)| ready_member(&name, rank, id)))
    }

    /// Groups with something ready.
    pub(crate) fn groups(after: Option<&ReadyGroup>) -> Self {
        let mut window = Self::after(&[READY], None);
        if let Some(after) = after {
            // The group's own members continue with the byte 0, so appending 1 skips them all.
            window.from = bounded(b'[', &group_name(&after.lane_id, &after.requirements));
            window.from.push(1);
        }
        window
    }

    /// Groups of a lane.
    pub(crate) fn lane(lane: &LaneId) -> Self {
        Self::after(&lane_prefix(lane), None)
    }

    /// Timers.
    pub(crate) fn due(after: Option<(TimestampMs, Uuid)>) -> Self {
        Self::after(&[DUE], after.map(|(at, id)| due_member(at, id)))
    }

    /// Active executions.
    pub(crate) fn active(after: Option<Uuid>) -> Self {
        Self::after(&[ACTIVE], after.map(active_member))
    }
}

/// Returns a bound for `ZRANGEBYLEX`. `bracket` is `[` to include the bytes, and `(` to exclude them.
fn bounded(bracket: u8, bytes: &[u8]) -> Vec<u8> {
    let mut bound = Vec::with_capacity(bytes.len() + 2);
    bound.push(bracket);
    bound.extend_from_slice(bytes);
    bound
}

/// The field of a blob.
pub(crate) fn blob_field(key: &BlobKey) -> Vec<u8> {
    let mut field = key.execution.as_bytes().to_vec();
    field.push(match key.kind {
        BlobKind::Payload => b'p',
        BlobKind::Result => b'r',
    });
    field
}

/// The field and member of an attempt, ordered by index within an execution.
pub(crate) fn attempt_field(key: &AttemptKey) -> Vec<u8> {
    let mut field = key.execution.as_bytes().to_vec();
    field.extend_from_slice(&key.index.0.to_be_bytes());
    field
}

/// The field of an idempotency key.
pub(crate) fn idempotency_field(key: &IdempotencyKey) -> Vec<u8> {
    // The namespace has a length prefix, so that different pairs of namespace and key never give the same field.
    let namespace = key.namespace.as_str().as_bytes();
    let mut field = (namespace.len() as u32).to_be_bytes().to_vec();
    field.extend_from_slice(namespace);
    field.extend_from_slice(key.key.as_bytes());
    field
}

/// Returns the kind and the name of a kept record. The name is its field, and also its member if the kind is listed.
pub(crate) fn kept(key: &RecordKey) -> StoreResult<(RecordKind, Vec<u8>)> {
    key.kept().ok_or_else(|| StoreError::permanent(format!("{key:?} is not the key of a named record")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_ordered_as_their_numbers() {
        let numbers = [i64::MIN, -9_007_199_254_740_993, -9_007_199_254_740_992, -1, 0, 1, i64::MAX - 1, i64::MAX];
        for pair in numbers.windows(2) {
            assert!(ordered(pair[0]) < ordered(pair[1]), "{pair:?}");
        }
        for number_ in numbers {
            assert_eq!(number(&ordered(number_)), Some(number_));
        }
    }

    fn group(lane: &'static str, tokens: &[&str]) -> ReadyGroup {
        let requirements = CapabilitySet::parse_required(tokens.iter().copied()).unwrap();
        ReadyGroup { lane_id: LaneId::new(lane), requirements }
    }

    #[test]
    fn names_are_ordered_as_their_groups_and_read_back() {
        let mut groups = vec![
            group("a", &[]),
            group("a", &["x"]),
            group("a", &["x!"]),
            group("a", &["x", "y"]),
            group("a", &["x", "y!"]),
            group("a!", &[]),
            group("ab", &["w"]),
            group("b", &["é", "x"]),
        ];
        groups.sort();
        let names: Vec<_> = groups.iter().map(|group| group_name(&group.lane_id, &group.requirements)).collect();
        assert!(names.is_sorted());
        for (name, group) in names.iter().zip(&groups) {
            assert_eq!(group_of(name).as_ref(), Some(group));
            let rank = -5;
            let id = Uuid::from_u128(7);
            let expected = Entry::Ready { group: group.clone(), rank, id };
            assert_eq!(entry(&ready_member(name, rank, id)), Some(expected));
            // Everything of a group comes before everything of the next one.
            let window = Window::ready(group, None);
            assert!(window.from[1..] < ready_member(name, i64::MIN, Uuid::nil())[..]);
            assert!(window.to[1..] > ready_member(name, i64::MAX, Uuid::max())[..]);
        }
    }

    #[test]
    fn members_read_back() {
        let id = Uuid::from_u128(9);
        assert_eq!(entry(&active_member(id)), Some(Entry::Active { id }));
        let at = TimestampMs(i64::MAX);
        assert_eq!(entry(&due_member(at, id)), Some(Entry::Due { at, id }));
        for broken in [&b""[..], b"short", &[b'z'; 17], &[b'd'; 20]] {
            assert_eq!(entry(broken), None, "{broken:?}");
        }
    }
}
