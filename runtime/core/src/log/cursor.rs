//! Defines the id of an event, and a subscriber's position in the event logs of all partitions.
//!
//! Each partition has its own log, and an entry of a log holds all events of one decision about one subject. A position
//! therefore has a *place* for each partition: an entry, and the index of an event within it. To keep its text short,
//! adjacent partitions with the same place are encoded as one `Run`.

use crate::error::{EngineError, RefusalCause};
use crate::event::EventId;
use crate::ids::text::serde_as_text;
use crate::partition::{Partition, crc16};
use crate::time::{Rfc3339, TimestampMs};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use uuid::Uuid;

/// The id of an event. It never changes, and it ascends within a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventKey {
    /// The partition.
    pub partition: Partition,
    /// The entry in its log.
    pub entry: EventId,
    /// The index of the event in its entry. The last event has `WHOLE`, so a cursor after it no longer needs the entry.
    index: u16,
}

impl EventKey {
    /// Names the event at `index` of an entry that has `count` events.
    pub const fn new(partition: Partition, entry: EventId, index: usize, count: usize) -> Self {
        Self { partition, entry, index: if index + 1 == count { WHOLE } else { index as u16 } }
    }
}

impl fmt::Display for EventKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.partition.number(), self.entry.epoch, self.entry.number)?;
        if self.index == WHOLE { Ok(()) } else { write!(f, "-{}", self.index) }
    }
}

impl FromStr for EventKey {
    type Err = EngineError;

    fn from_str(text: &str) -> Result<Self, EngineError> {
        let read = || {
            let mut parts = text.splitn(4, '-');
            let partition = Partition::from_number(parts.next()?.parse().ok()?)?;
            let entry = EventId { epoch: parts.next()?.parse().ok()?, number: parts.next()?.parse().ok()? };
            Some(Self { partition, entry, index: parts.next().map_or(Ok(WHOLE), str::parse).ok()? })
        };
        read().ok_or_else(|| EngineError::invalid_input("not a valid event id"))
    }
}

serde_as_text!(EventKey, "the id of an event");

/// The index of the last event of an entry.
const WHOLE: u16 = u16::MAX;

/// The first byte of an encoded cursor.
const VERSION: u8 = 1;

/// Adjacent partitions that have the same place. It is unrelated to the run of a handler. The fields are, in order:
///
/// 1. The number of partitions skipped since the previous run.
/// 2. The number of partitions in this run.
/// 3. The entry's epoch, minus that of the previous run.
/// 4. The entry's number.
/// 5. The event's index plus 1, which turns the common `WHOLE` into a 0 that takes one byte.
type Run = (u32, u8, i64, u64, u16);

/// A subscriber's position in the event logs of all partitions. It stays valid if the subscriber or the server
/// restarts.
///
/// As text, a cursor can be about 3 KB long with 256 partitions. With more than 1,024 partitions, it can exceed a
/// proxy's limit for a request line.
///
/// If you subscribe from `start`, retention may delete a partition's oldest events before the feed reaches that
/// partition. The feed skips those events without an error.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct EventCursor {
    /// The id of the store that the cursor belongs to. It is `None` for `now`, and the nil UUID for `start`.
    store: Option<Uuid>,
    /// The last event that the subscriber has passed in each partition. A partition without one begins at its oldest
    /// entry.
    places: BTreeMap<Partition, (EventId, u16)>,
}

impl EventCursor {
    /// Begins with the next event. It is the default, and its text is `now`.
    pub const NOW: Self = Self { store: None, places: BTreeMap::new() };
    /// Begins with the oldest event that the store still has. Its text is `start`.
    pub const START: Self = Self { store: Some(Uuid::nil()), places: BTreeMap::new() };

    /// Validates the cursor for a store whose logs end at `heads`, and resolves `now` to that position.
    ///
    /// Rejects a cursor of another store, and one that is ahead of the logs.
    pub fn bound(mut self, store: Uuid, heads: &BTreeMap<Partition, EventId>) -> Result<Self, EngineError> {
        match self.store.replace(store) {
            None => self.places = heads.iter().map(|(partition, head)| (*partition, (*head, WHOLE))).collect(),
            Some(own) if own.is_nil() || own == store => {}
            Some(_) => {
                return Err(EngineError::invalid_input(
                    "cursor: this cursor belongs to another store; subscribe from `start` or `now`",
                ));
            }
        }
        if self.places.iter().any(|(partition, (entry, _))| heads.get(partition) < Some(entry)) {
            return Err(CursorRolledBack.into());
        }
        Ok(self)
    }

    /// Returns the last entry of a partition whose events the cursor has all passed.
    pub fn after(&self, partition: Partition) -> Option<EventId> {
        let (entry, index) = *self.places.get(&partition)?;
        // If only some events of the entry were passed, the entry must be read again.
        Some(EventId { number: entry.number.saturating_sub(u64::from(index != WHOLE)), ..entry })
    }

    /// Returns true if a subscription from here skips the event.
    pub fn has_passed(&self, key: EventKey) -> bool {
        self.places.get(&key.partition) >= Some(&(key.entry, key.index))
    }

    /// Returns the last entry of a partition from which it has passed an event.
    pub fn reached(&self, partition: Partition) -> Option<EventId> {
        self.places.get(&partition).map(|(entry, _)| *entry).filter(|entry| entry.number > 0)
    }

    /// Moves the cursor past an event. It never moves back.
    pub fn pass(&mut self, key: EventKey) {
        if !self.has_passed(key) {
            self.places.insert(key.partition, (key.entry, key.index));
        }
    }

    /// Moves the cursor past all events of an entry.
    pub fn pass_entry(&mut self, partition: Partition, entry: EventId) {
        self.pass(EventKey { partition, entry, index: WHOLE });
    }

    /// Compresses the places. `next` and `epoch` are the partition and the epoch at which the previous run ended.
    fn runs(&self) -> Vec<Run> {
        let mut runs = Vec::<Run>::new();
        let mut next = 0;
        let mut epoch = 0_u64;
        for (partition, (entry, index)) in &self.places {
            let at = partition.number() as u32;
            let run = (at - next, 1, entry.epoch.wrapping_sub(epoch) as i64, entry.number, index.wrapping_add(1));
            match runs.last_mut() {
                // No partition was skipped and the place is the same, so the previous run grows.
                Some(last) if run == (0, 1, 0, last.3, last.4) && last.1 < u8::MAX => last.1 += 1,
                _ => runs.push(run),
            }
            next = at + 1;
            epoch = entry.epoch;
        }
        runs
    }

    /// Parses the text of a cursor: the base64 of the version, the store's id, the runs and a CRC-16.
    fn decode(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (body, _) = bytes.split_last_chunk().filter(|(body, sum)| crc16(body) == u16::from_be_bytes(**sum))?;
        // The text comes from a caller, so the limit of 8 MiB bounds what a false length can allocate.
        let config = bincode::config::standard().with_limit::<{ 8 << 20 }>();
        let ((version, store, runs), read): ((u8, [u8; 16], Vec<Run>), _) =
            bincode::decode_from_slice(body, config).ok()?;

        let mut places = BTreeMap::new();
        let mut next = 0;
        let mut epoch = 0_u64;
        for (distance, length, change, number, index) in runs {
            next += i64::from(distance);
            epoch = epoch.wrapping_add_signed(change);
            for _ in 0..length {
                places.insert(Partition::from_number(next)?, (EventId { epoch, number }, index.wrapping_sub(1)));
                next += 1;
            }
        }
        (version == VERSION && read == body.len()).then_some(Self { store: Some(Uuid::from_bytes(store)), places })
    }
}

impl fmt::Display for EventCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(store) = self.store else { return f.write_str("now") };
        if *self == Self::START {
            return f.write_str("start");
        }
        let parts = (VERSION, store.into_bytes(), self.runs());
        let mut bytes = bincode::encode_to_vec(parts, bincode::config::standard()).map_err(|_| fmt::Error)?;
        bytes.extend(crc16(&bytes).to_be_bytes());
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl fmt::Debug for EventCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EventCursor({self})")
    }
}

impl FromStr for EventCursor {
    type Err = EngineError;

    fn from_str(text: &str) -> Result<Self, EngineError> {
        match text.trim() {
            word if word.is_empty() || word.eq_ignore_ascii_case("now") => Ok(Self::NOW),
            word if word.eq_ignore_ascii_case("start") => Ok(Self::START),
            text => Self::decode(text).ok_or_else(|| {
                EngineError::invalid_input("a cursor must be `now`, `start`, or the unchanged cursor of a checkpoint")
            }),
        }
    }
}

serde_as_text!(EventCursor, "`now`, `start` or the cursor of a checkpoint");

/// The error for a cursor whose next events have been deleted by retention. It travels as an `invalid_input`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CursorTooOld {
    /// The time of the newest removed event, in the first partition that shows a gap.
    pub removed_until: TimestampMs,
}

impl CursorTooOld {
    /// Returns the refusal if the error is one.
    pub fn of(error: &EngineError) -> Option<Self> {
        let at: jiff::Timestamp = error.refused_value(RefusalCause::CursorTooOld)?.parse().ok()?;
        Some(Self { removed_until: TimestampMs(at.as_millisecond()) })
    }
}

impl From<CursorTooOld> for EngineError {
    fn from(old: CursorTooOld) -> Self {
        let at = Rfc3339(old.removed_until);
        let detail = format!("cursor_too_old: events were removed up to {at}; subscribe from `start` or `now`");
        RefusalCause::CursorTooOld.of("cursor").value(&at).error(detail)
    }
}

/// The refusal of a cursor that has passed events which the log no longer has, because the store was restored to an
/// earlier state. It travels as an `invalid_input`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CursorRolledBack;

impl CursorRolledBack {
    /// Returns the refusal if the error is one.
    pub fn of(error: &EngineError) -> Option<Self> {
        (error.refusal_cause() == Some(RefusalCause::CursorRolledBack)).then_some(Self)
    }
}

impl From<CursorRolledBack> for EngineError {
    fn from(_: CursorRolledBack) -> Self {
        RefusalCause::CursorRolledBack.of("cursor").error(
            "cursor_rolled_back: it is ahead of the log of this store, which was restored or has lost writes; \
             subscribe from an older cursor, `start` or `now`",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::PartitionConfig;

    #[test]
    fn a_cursor_is_short_reads_back_and_notices_damage() {
        let (store, epoch) = (Uuid::from_u128(7), 1_800_000_000_000);
        let config = PartitionConfig::default();
        let heads = config.all().map(|partition| (partition, EventId { epoch, number: 0 })).collect();
        let mut cursor = EventCursor::NOW.bound(store, &heads).unwrap();
        assert!(cursor.to_string().len() < 100, "{cursor}");
        assert_eq!(cursor.to_string().parse(), Ok(cursor.clone()));
        assert!(cursor.clone().bound(Uuid::from_u128(8), &heads).is_err());
        for (n, partition) in (0..).zip(config.flows()) {
            let key = EventKey { partition, entry: EventId { epoch: epoch + n % 3, number: 1_000_000 + n }, index: 1 };
            assert_eq!(key.to_string().parse(), Ok(key));
            cursor.pass(key);
        }
        let text = cursor.to_string();
        assert!(text.len() < 3300, "{}", text.len());
        assert_eq!(format!(" {text}\r\n").parse(), Ok(cursor.clone()));
        assert!((1..text.len()).step_by(7).all(|cut| text[..cut].parse::<EventCursor>().is_err()));
        assert!(cursor.bound(store, &heads).is_err(), "it is ahead");
    }

    #[test]
    fn a_cursor_inside_an_entry_reads_that_entry_again() {
        let key = EventKey { partition: Partition::SYSTEM, entry: EventId { epoch: 5, number: 3 }, index: 0 };
        let mut cursor = EventCursor::START;
        cursor.pass(key);
        assert_eq!(cursor.after(key.partition), Some(EventId { epoch: 5, number: 2 }));
        assert!(cursor.has_passed(key) && !cursor.has_passed(EventKey { index: 1, ..key }));
        cursor.pass_entry(key.partition, key.entry);
        cursor.pass(key);
        assert_eq!(cursor.after(key.partition), Some(key.entry));
    }
}
