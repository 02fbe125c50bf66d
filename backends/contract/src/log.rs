//! Packs the rows of a partition's event log, for the SQL stores. It also *blanks* an event, that is, removes its
//! reasons, when an execution's personal data is erased.
//!
//! The events of a commit share a row, because the cost per row is higher than the cost of its bytes. A row's key is
//! the number of its last event, so the first row with a key above `n` contains event `n + 1`.
//!
//! A row with one event is just that event's encoding. A row with several starts with a zero byte, which no encoding
//! starts with. Each event then follows with a 4-byte little-endian length prefix.

use crate::error::StoreError;
use crate::scan::LoggedEvent;
use leasehold_core::codec;
use leasehold_core::error::EngineError;
use leasehold_core::event::EventId;
use leasehold_core::log::LogEntry;

/// The maximum number of events in a row.
pub const ROW_EVENTS_MAX: usize = 64;

/// The first byte of a row with several events.
const SEVERAL: u8 = 0;

/// Encodes events as one row.
///
/// # Errors
///
/// An event over the size limit of records.
pub fn pack(events: &[LogEntry]) -> Result<Vec<u8>, EngineError> {
    pack_within(events, usize::MAX).map(|(_, bytes)| bytes)
}

/// Packs the leading events that fit into `bytes_max`, and at least one. Returns their number and the row.
///
/// # Errors
///
/// An event over the size limit of records.
pub fn pack_within(events: &[LogEntry], bytes_max: usize) -> Result<(usize, Vec<u8>), EngineError> {
    if let [event] = events {
        return Ok((1, codec::encode(event)?));
    }

    // The capacity is an estimate: about 160 bytes per event, plus room for the event that exceeds the limit.
    let mut bytes = Vec::with_capacity(1 + bytes_max.saturating_add(256).min(events.len() * 160));
    bytes.push(SEVERAL);
    for (packed, event) in events.iter().enumerate() {
        let start = bytes.len();
        // Reserve the length prefix, and fill it in once the event is encoded.
        bytes.extend_from_slice(&[0; 4]);
        codec::encode_into(event, &mut bytes)?;
        if bytes.len() > bytes_max && packed > 0 {
            bytes.truncate(start);
            return Ok((packed, bytes));
        }
        let length = u32::try_from(bytes.len() - start - 4).unwrap_or(u32::MAX);
        bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }
    Ok((events.len(), bytes))
}

/// Decodes the events of a row.
///
/// # Errors
///
/// `corruption` for bytes that [`pack`] does not make.
pub fn unpack(bytes: &[u8]) -> Result<Vec<LogEntry>, EngineError> {
    let Some(mut rest) = bytes.strip_prefix(&[SEVERAL]) else {
        return codec::decode(bytes).map(|event| vec![event]);
    };

    let mut events = Vec::new();
    while !rest.is_empty() {
        let cut = || EngineError::corruption("event", "record", "the events of a row are truncated");
        let (length, tail) = rest.split_first_chunk().ok_or_else(cut)?;
        let (event, tail) = tail.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or_else(cut)?;
        events.push(codec::decode(event)?);
        rest = tail;
    }
    Ok(events)
}

/// Decodes the row with the key `last`, and gives each event its id.
pub fn numbered(last: EventId, bytes: &[u8]) -> Result<impl Iterator<Item = LoggedEvent> + use<>, EngineError> {
    let events = unpack(bytes)?;
    let first = (last.number + 1).checked_sub(events.len() as u64);
    let first = first
        .ok_or_else(|| EngineError::corruption("event", "number", "lower than the number of events in its row"))?;
    Ok((first..).zip(events).map(move |(number, event)| LoggedEvent { id: EventId { number, ..last }, event }))
}

/// The number of times that an erasure tries to update a row that concurrent erasures are also changing.
///
/// A try fails only if the row has changed meanwhile, and each of its events is blanked at most once.
pub const BLANK_TRIES: usize = ROW_EVENTS_MAX + 1;

/// Returns the row with the reason text of event `id` erased, or `None` if there is nothing to erase.
///
/// # Errors
///
/// An event over the size limit of records.
pub fn blanked(row: impl IntoIterator<Item = LoggedEvent>, id: EventId) -> Result<Option<Vec<u8>>, EngineError> {
    let mut events = Vec::new();
    let mut has_changed = false;
    for mut logged in row {
        has_changed |= logged.id == id && logged.event.blank();
        events.push(logged.event);
    }
    has_changed.then(|| pack(&events)).transpose()
}

/// Returns the error after the last of the [`BLANK_TRIES`].
pub fn contended() -> StoreError {
    StoreError::busy("concurrent erasures keep changing a row of the event log; try again")
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::event::Event;
    use leasehold_core::ids::ExecutionId;
    use leasehold_core::time::TimestampMs;
    use uuid::Uuid;

    fn events(count: u128) -> Vec<LogEntry> {
        let event = |number| Event {
            execution_id: ExecutionId::from_parts(3, Uuid::from_u128(number)),
            at: TimestampMs(number as i64),
            facts: Vec::new(),
        };
        (0..count).map(event).map(LogEntry::from).collect()
    }

    #[test]
    fn events_read_back_in_their_order_however_many_there_are() {
        for count in [1, 2, 64] {
            assert_eq!(unpack(&pack(&events(count)).unwrap()).unwrap(), events(count));
        }
    }

    #[test]
    fn a_bounded_row_ends_before_the_event_that_does_not_fit() {
        let all = events(9);
        let three = pack(&events(3)).unwrap();
        assert_eq!(pack_within(&all, three.len()).unwrap(), (3, three.clone()));
        assert_eq!(pack_within(&all, three.len() - 1).unwrap().0, 2);
        let (packed, oversized) = pack_within(&all, 1).unwrap();
        assert_eq!((packed, unpack(&oversized).unwrap()), (1, events(1)));
    }

    #[test]
    fn one_event_is_its_encoding() {
        assert_eq!(pack(&events(1)).unwrap(), codec::encode(&events(1)[0]).unwrap());
    }

    #[test]
    fn a_row_that_was_cut_is_corrupt_wherever() {
        let whole = pack(&events(2)).unwrap();
        let first = 1 + 4 + codec::encode(&events(1)[0]).unwrap().len();
        for length in (2..whole.len()).filter(|length| *length != first) {
            assert!(unpack(&whole[..length]).is_err(), "{length}");
        }
    }
}
