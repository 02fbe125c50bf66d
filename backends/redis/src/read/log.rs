//! Reads a partition's event log, and removes (*blanks*) the reasons given in an event when an execution's personal
//! data is erased.
//!
//! An entry holds up to 64 events of one commit. A Redis stream's entries cannot be changed, so an erasure moves the
//! entry from the stream to the sorted set of blanked entries. It never moves back, and every read merges the two.

use super::{guarded, of_partition};
use crate::RedisBackend;
use crate::connection::{Call, Channel, SendOptions};
use crate::keys::{self, Kind, tag_of};
use crate::library::Function;
use crate::values::Origin;
use leasehold_backend::{LoggedEvent, StoreResult, log};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use redis::Value;

/// An entry of the log.
pub(super) struct Entry {
    /// The id of its last event.
    last: EventId,
    pub(super) events: Vec<LoggedEvent>,
    /// Its bytes in the sorted set. They are empty while it lies in the stream.
    member: Vec<u8>,
}

/// Returns the entries that hold at least the next `limit` events after the event `after`, in order.
pub(super) async fn entries(
    store: &RedisBackend,
    partition: Partition,
    after: Option<EventId>,
    limit: usize,
) -> StoreResult<Vec<Entry>> {
    if limit == 0 || after == Some(EventId { epoch: u64::MAX, number: u64::MAX }) {
        // The server refuses a range that cannot hold anything.
        return Ok(Vec::new());
    }

    let names = [Kind::Head, Kind::Event, Kind::Blanked].map(|kind| store.keys.of(partition, kind));
    let mut command = Function::Events.call(&[&names[0], &names[1], &names[2]]);
    // The arguments are the start in the stream, the limit and the start in the sorted set. In a range, `(` excludes
    // the bound and `-` is the very beginning.
    match after {
        Some(after) => {
            command.arg(format!("({}-{}", after.epoch, after.number)).arg(limit).arg(keys::behind_blanked(after))
        }
        None => command.arg("-").arg(limit).arg("-"),
    };
    let answer = store.connections.call(&SendOptions::READ, Call::new(&tag_of(partition), vec![command])).await;

    // The reply is the stream's entries followed by the blanked ones.
    let origin = Origin::new("event", &partition);
    let mut lists = origin.list(of_partition(partition, answer)?.pop().unwrap_or(Value::Nil))?;
    let mut found = Vec::new();
    for member in origin.bytes_list(lists.pop().unwrap_or(Value::Nil))? {
        found.push(parse_blanked_entry(&origin, member)?);
    }
    for entry in origin.list(lists.pop().unwrap_or(Value::Nil))? {
        found.push(parse_stream_entry(&origin, entry)?);
    }
    found.sort_by_key(|entry| entry.last);
    Ok(found)
}

/// Returns the id of the last event before an epoch. The stream is read first, so that an entry that an erasure moves
/// meanwhile is not missed.
pub(super) async fn last_before(
    store: &RedisBackend,
    partition: Partition,
    epoch: u64,
) -> StoreResult<Option<EventId>> {
    let Some(highest) = epoch.checked_sub(1) else { return Ok(None) };
    let mut last_in_stream = redis::cmd("XREVRANGE");
    last_in_stream.arg(store.keys.of(partition, Kind::Event)).arg(highest).arg("-").arg("COUNT").arg(1);
    let mut last_in_blanked = redis::cmd("ZREVRANGEBYLEX");
    let bound = keys::behind_blanked(EventId { epoch: highest, number: u64::MAX });
    last_in_blanked.arg(store.keys.of(partition, Kind::Blanked)).arg(bound).arg("-").arg("LIMIT").arg(0).arg(1);

    let entry = guarded(store, partition, last_in_stream).await?;
    let member = guarded(store, partition, last_in_blanked).await?;

    let origin = Origin::new("event", &partition);
    let entry = origin.list(entry)?.pop().map(|entry| parse_stream_entry(&origin, entry)).transpose()?;
    let member = origin.bytes_list(member)?.pop().map(|member| parse_blanked_entry(&origin, member)).transpose()?;
    Ok(entry.into_iter().chain(member).map(|entry| entry.last).max())
}

/// Blanks the values of an event. A stream's entries cannot be changed, so the entry moves to the sorted set. Retries
/// if another erasure has changed the same entry meanwhile.
pub(super) async fn blank_event(store: &RedisBackend, partition: Partition, id: EventId) -> StoreResult<()> {
    // The first entry after the previous event is the one that holds this event.
    let before = EventId { number: id.number.saturating_sub(1), ..id };
    for _ in 0..log::BLANK_TRIES {
        let Some(entry) = entries(store, partition, Some(before), 1).await?.into_iter().next() else { return Ok(()) };
        let Some(bytes) = log::blanked(entry.events, id)? else { return Ok(()) };

        // The arguments are the entry's id in the stream, its old member of the sorted set if it has one, and its new
        // member.
        let names = [Kind::Event, Kind::Blanked].map(|kind| store.keys.of(partition, kind));
        let mut command = Function::Blank.call(&[&names[0], &names[1]]);
        command.arg(format!("{}-{}", entry.last.epoch, entry.last.number)).arg(entry.member);
        command.arg([keys::blanked_name(entry.last).as_bytes(), b":", &bytes].concat());
        let how = SendOptions { channel: Channel::Writes, repeatable: true, wait: store.wait() };
        let answer = store.connections.call(&how, Call::new(&tag_of(partition), vec![command])).await;
        // Any other reply means that the entry has changed since it was read.
        if answer.write()?.pop() == Some(Value::Int(1)) {
            return Ok(());
        }
    }
    Err(log::contended())
}

/// Parses an event id of the form `epoch-number`.
fn parse_event_id(origin: &Origin<'_>, name: &[u8]) -> StoreResult<EventId> {
    let numbers = str::from_utf8(name).ok().and_then(|name| name.split_once('-'));
    let id =
        numbers.and_then(|(epoch, number)| Some(EventId { epoch: epoch.parse().ok()?, number: number.parse().ok()? }));
    id.ok_or_else(|| origin.corrupt("id", name.escape_ascii()))
}

/// Parses a member of the sorted set: the id of its last event, a colon, and its events as the SQL stores pack them.
fn parse_blanked_entry(origin: &Origin<'_>, member: Vec<u8>) -> StoreResult<Entry> {
    let mut parts = member.splitn(2, |byte| *byte == b':');
    let last = parse_event_id(origin, parts.next().unwrap_or_default())?;
    let events = log::numbered(last, parts.next().unwrap_or_default());
    let events = events.map_err(|error| origin.corrupt("record", error))?.collect();
    Ok(Entry { last, events, member })
}

/// Parses an entry of the stream: the id of its last event, and pairs of a field name, which is ignored, and an event.
fn parse_stream_entry(origin: &Origin<'_>, entry: Value) -> StoreResult<Entry> {
    let mut parts = origin.list(entry)?.into_iter();
    let (Some(id), Some(fields)) = (parts.next(), parts.next()) else {
        return Err(origin.corrupt("entry", "without id or content"));
    };
    let last = parse_event_id(origin, &origin.bytes(id)?)?;
    let fields = origin.list(fields)?;

    // The events are numbered consecutively, so count back from the last one.
    let count = fields.len() as u64 / 2;
    let first = count.checked_sub(1).and_then(|others| last.number.checked_sub(others));
    let name = || format!("{}-{}", last.epoch, last.number);
    let first = first.ok_or_else(|| origin.corrupt(&name(), format!("{count} events")))?;

    let mut events = Vec::new();
    for (number, bytes) in (first..).zip(fields.into_iter().skip(1).step_by(2)) {
        events.push(LoggedEvent { id: EventId { number, ..last }, event: origin.decode(&origin.bytes(bytes)?)? });
    }
    Ok(Entry { last, events, member: Vec::new() })
}
