//! Pages through the mailboxes of all partitions.
//!
//! The mailboxes with one namespace and name form a *group*, such as all actors of one type. Within a partition, a
//! group's records are adjacent and sorted by key. When a scan meets an unwanted mailbox, it skips to the wanted key
//! prefix or past that group. So a filtered list stays fast beside a million other mailboxes, and a cursor never
//! reveals the key of an unwanted one.

use crate::engine::EngineHandle;
use crate::services::limits::pages::page_limit;
use futures::future::try_join_all;
use leasehold_contract::{EngineError, EngineResult, ListActors, MailboxAddress};
use leasehold_core::mailbox::{Mailbox, StuckMailbox};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Kinded, Record, RecordKind};
use std::sync::Arc;
use uuid::Uuid;

/// The most partitions that are read at once.
const READERS: u16 = 16;
/// The most scans of one partition for one page.
const SCANS_MAX: usize = 16;
/// The minimum number of records in a scan, so that small groups do not cost one scan each.
const SCAN_MIN: usize = 32;
/// With a prefix, the first scan reads one record, and each further scan this many times more.
const SCAN_GROWTH: usize = 8;
/// Sorts after all keys, because no text has this byte.
const LAST: u8 = 0xff;

/// A position in the scan: just after the key `after` of a group, which is identified by a hash.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cursor {
    partition: u16,
    group: Uuid,
    after: Vec<u8>,
}

impl Cursor {
    pub fn after(partition: u16, address: &MailboxAddress) -> Self {
        let group = MailboxAddress::group_of(&address.namespace, &address.name);
        Self { partition, group, after: address.key.as_bytes().to_vec() }
    }

    /// Returns a place just before the keys of a group that start with `prefix`.
    fn before(partition: u16, group: Uuid, prefix: &str) -> Self {
        // For the prefix `ab`, this is `aa` followed by `LAST`.
        let after = prefix.as_bytes().split_last().map(|(last, rest)| [rest, &[last.saturating_sub(1), LAST]].concat());
        Self { partition, group, after: after.unwrap_or_default() }
    }

    fn parse(cursor: &str) -> Option<Self> {
        let mut parts = cursor.split('.');
        let partition = parts.next()?.parse().ok()?;
        let group = parts.next()?.parse().ok()?;
        Some(Self { partition, group, after: parts.map(|byte| byte.parse().ok()).collect::<Option<_>>()? })
    }

    /// Formats the place for a response: the partition, the group and the key's bytes, separated by dots.
    pub fn cursor(&self) -> String {
        let head = [self.partition.to_string(), self.group.simple().to_string()];
        head.into_iter().chain(self.after.iter().map(u8::to_string)).collect::<Vec<_>>().join(".")
    }
}

fn address_in(record: &Record) -> Option<&MailboxAddress> {
    Mailbox::within(record).map(|one| &one.address).or_else(|| StuckMailbox::within(record).map(|one| &one.address))
}

/// Returns `None` if the mailbox is wanted. Otherwise returns the place at which the scan should continue.
fn skip_target(args: &ListActors, partition: u16, address: &MailboxAddress, is_live: bool) -> Option<Cursor> {
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let is_in_group = args.namespace.as_ref().is_none_or(|namespace| *namespace == address.namespace)
        && args.name.as_ref().is_none_or(|name| *name == address.name)
        && !(args.durable_only && is_live);
    if is_in_group && address.key.starts_with(prefix) {
        return None;
    }

    // If the wanted keys of this group are still ahead, jump to them. Otherwise jump past the group.
    let own = Cursor::after(partition, address);
    let first = Some(Cursor::before(partition, own.group, prefix)).filter(|first| is_in_group && own < *first);
    Some(first.unwrap_or_else(|| Cursor { after: vec![LAST], ..own }))
}

/// Returns up to `room` wanted mailboxes of one partition, and the place from which more may follow.
async fn scan(
    engine: &EngineHandle,
    op: &'static str,
    args: &ListActors,
    mut place: Cursor,
    room: usize,
) -> EngineResult<(Vec<Arc<Mailbox>>, Option<Cursor>)> {
    let kind = if args.stuck { RecordKind::StuckMailbox } else { RecordKind::Mailbox };
    let home = Partition::flow(place.partition);
    let mut range = kind.into();
    if let (Some(namespace), Some(name)) = (&args.namespace, &args.name) {
        let group = MailboxAddress::group_of(namespace, name);
        range = kind.under(group);
        place = place.max(Cursor::before(home.index, group, args.prefix.as_deref().unwrap_or_default()));
    }

    // Most partitions have few keys with a given prefix, or none. A full page would mostly hold the keys after them.
    let asked_max = room.max(SCAN_MIN);
    let mut asked = if args.prefix.is_some() { 1 } else { asked_max };
    let is_one_group = args.namespace.is_some() && args.name.is_some();
    let mut found = Vec::new();
    let mut has_more = true;
    'scans: for _ in 0..SCANS_MAX {
        let after = kind.key(&[place.group.as_bytes(), &place.after]);
        let page =
            engine.env.backend.scan_kept(home, range, Some(&after), asked).await.map_err(engine.store_failed(op))?;
        for record in &page {
            let Some(address) = address_in(record) else { continue };
            let is_live = Mailbox::within(record).is_some_and(|mailbox| mailbox.is_live());
            let past = skip_target(args, home.index, address, is_live);
            found.extend(past.is_none().then(|| record.clone()));
            place = past.unwrap_or_else(|| Cursor::after(home.index, address));
            if found.len() == room {
                break 'scans;
            }
        }

        if page.len() < asked || (is_one_group && place.after == [LAST]) {
            has_more = false;
            break;
        }
        asked = asked_max.min(asked * SCAN_GROWTH);
    }

    // For stuck mailboxes, the scan has read only their `StuckMailbox` markers. Load the mailboxes themselves, some of
    // which may no longer be stuck.
    if args.stuck {
        let keys: Vec<_> = found.iter().filter_map(address_in).map(|one| one.record_key(RecordKind::Mailbox)).collect();
        found = engine.read(op, home, &keys).await?.into_iter().flatten().collect();
    }
    let mailboxes = found.iter().filter_map(Record::named::<Mailbox>);
    Ok((mailboxes.filter(|one| !args.stuck || one.stuck_since.is_some()).collect(), has_more.then_some(place)))
}

/// Returns a page in the order of the store, each mailbox with its partition, and the place of the next page.
pub(super) async fn page(
    engine: &EngineHandle,
    op: &'static str,
    args: &ListActors,
) -> EngineResult<(Vec<(u16, Arc<Mailbox>)>, Option<Cursor>)> {
    let limit = page_limit(args.limit)? as usize;
    let partitions = engine.partition_count();
    let start = args.cursor.as_deref().map_or_else(|| Some(Cursor::default()), Cursor::parse);
    let start =
        start.ok_or_else(|| EngineError::invalid_input("cursor: must be the `next` value of an earlier page"))?;

    let mut items = Vec::new();
    let mut first = start.partition;
    let mut readers = 1;
    while first < partitions {
        let end = first.saturating_add(readers).min(partitions);
        let room = limit - items.len();
        let places = (first..end).map(|partition| start.clone().max(Cursor { partition, ..Cursor::default() }));
        let scans = try_join_all(places.map(|place| scan(engine, op, args, place, room))).await?;
        for (partition, (found, rest)) in (first..end).zip(scans) {
            items.extend(found.into_iter().map(|mailbox| (partition, mailbox)));
            if let Some(next) = items.get(limit - 1).map(|(_, last)| Cursor::after(partition, &last.address)).or(rest) {
                items.truncate(limit);
                return Ok((items, Some(next)));
            }
        }

        // Start with one partition and double, so that a page which fills early wastes few reads.
        first = end;
        readers = (readers * 2).min(READERS);
    }
    Ok((items, None))
}
