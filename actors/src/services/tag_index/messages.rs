//! Finds the messages of one mailbox. Their address is not in the tag index, but they are all in one partition.
//!
//! A search for the tag `mailbox.address` reads only that partition if it also has a namespace, as `actor delete
//! --purge` does. It falls back to scanning the whole store if it finds 2,000 matches, or reaches its read limit,
//! before the end of the partition. The read limit is 400 executions times the store's partition count, up to 100,000.

use crate::engine::EngineHandle;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::EngineResult;
use leasehold_core::mailbox::MailboxAddress;
use leasehold_core::record::Execution;
use leasehold_core::search::{Filter, SearchCursor};
use std::collections::BTreeMap;
use std::sync::Arc;

const OP: &str = "search_executions";

/// Every page of a search reads the partition again, so with more matches than this a scan is cheaper.
const MATCHES_MAX: usize = 2000;

/// Bounds the read of the partition. The more partitions a store has, the more a scan would cost instead.
const READS_PER_PARTITION: usize = 400;
const READS_MAX: usize = 100_000;

/// The matches in a mailbox's partition.
#[derive(Default)]
pub(super) struct Messages {
    /// The open and the ended ones.
    pub lists: [BTreeMap<SearchCursor, Arc<Execution>>; 2],
    pub examined: usize,
}

/// Returns the matches below the cursor, or `None` if the search should scan.
pub(super) async fn read(
    engine: &EngineHandle,
    filter: &Filter,
    address: &str,
    cursor: Option<SearchCursor>,
) -> EngineResult<Option<Messages>> {
    let Some(namespace) = filter.namespace.clone() else { return Ok(None) };
    let Some((name, key)) = address.split_once('/') else { return Ok(None) };
    let Ok(address) = MailboxAddress::new(namespace, name, key) else { return Ok(None) };
    let home = address.subject().partition(&engine.env.options.partitions);
    // A cursor at an execution elsewhere comes from a scan, so an earlier page has already given up on the partition.
    // A cursor from `first_at` is only a time, and names no execution.
    if cursor.is_some_and(|place| place.1.home() != home && place != SearchCursor::first_at(place.0)) {
        return Ok(None);
    }

    let reads_max = READS_MAX.min(READS_PER_PARTITION * usize::from(engine.partition_count()));
    let mut messages = Messages::default();
    let mut after = None;
    while messages.examined < reads_max && messages.lists.iter().map(BTreeMap::len).sum::<usize>() < MATCHES_MAX {
        let read = engine.env.backend.list_executions(home, after, PAGE_MAX);
        let page = engine.env.search.read(read).await.map_err(engine.store_failed(OP))?;
        messages.examined += page.len();
        for execution in
            page.iter().filter(|one| filter.finds(one) && cursor.is_none_or(|end| SearchCursor::of(one) < end))
        {
            let list = &mut messages.lists[usize::from(execution.vector().is_terminal())];
            list.insert(SearchCursor::of(execution), execution.clone());
        }

        // A page that is not full is the end of the partition.
        match page.get(PAGE_MAX - 1) {
            Some(last) => after = Some(last.id.uuid()),
            None => return Ok(Some(messages)),
        }
    }
    Ok(None)
}
