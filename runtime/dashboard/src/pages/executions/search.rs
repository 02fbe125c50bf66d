//! Reads pages of a search until the list is full or the time is up. Errors and payloads are not indexed, so such a
//! search can be slow.

use super::filter::Filter;
use crate::prelude::*;
use futures::{StreamExt, stream};
use leasehold_contract::FoundExecution;
use leasehold_core::ids::ExecutionId;
use leasehold_core::search::SearchCursor;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const ROWS_MAX: usize = 50;

/// A search requests no further page after this time.
const TIME_MAX: Duration = Duration::from_secs(2);

/// The maximum number of payloads that one request reads, in total and concurrently.
const PAYLOADS_MAX: usize = 500;
const READERS: usize = 8;

#[derive(Default)]
pub(super) struct Found {
    pub rows: Vec<FoundExecution>,
    /// The cursor from which to continue with older executions.
    pub next: Option<String>,
    /// The number of executions that the engine looked at, whether or not they matched.
    pub examined: u64,
    pub payloads_read: usize,
}

impl Found {
    pub const fn is_full(&self) -> bool {
        self.rows.len() >= ROWS_MAX
    }
}

pub(super) async fn run(cx: &Cx, filter: &Filter) -> EngineResult<Found> {
    let began = Instant::now();
    let mut found = Found { next: filter.search.cursor.clone(), ..Found::default() };
    loop {
        // The engine cannot filter by id or payload, so those filters need larger pages, which are filtered here.
        let limit = match (&filter.id, &filter.payload) {
            (Some(_), _) => 1000,
            (None, Some(_)) => (PAYLOADS_MAX - found.payloads_read).min(100),
            (None, None) => ROWS_MAX - found.rows.len(),
        };
        let mut args = filter.search.clone();
        args.cursor = found.next.take();
        args.limit = Some(limit as u32);
        let mut page = cx.engine.search_executions(args).await?;
        found.next = page.next;
        found.examined += u64::from(page.examined);

        // Apply the id filter, and then check the payloads, several at a time.
        page.items.retain(|item| filter.id.as_ref().is_none_or(|part| item.id.contains(part)));
        let ids: Vec<_> = page.items.iter().map(|item| item.execution_id).collect();
        let mut checks = stream::iter(ids).map(|id| has_payload(cx, id, filter.payload.as_deref())).buffered(READERS);
        let mut items = page.items.into_iter();
        while let (Some(item), Some(fits)) = (items.next(), checks.next().await) {
            let place = SearchCursor(item.ended_at.unwrap_or(item.created_at).0, item.execution_id);
            found.payloads_read += usize::from(filter.payload.is_some());
            found.rows.extend(fits?.then_some(item));
            // When stopping in the middle of a page, the next request must continue after this item.
            if (found.is_full() || found.payloads_read >= PAYLOADS_MAX) && items.len() > 0 {
                return Ok(Found { next: Some(place.to_string()), ..found });
            }
        }

        if found.next.is_none() || found.is_full() || found.payloads_read >= PAYLOADS_MAX || !has_time(began).await {
            return Ok(found);
        }
    }
}

/// Returns true if a search may read another page. It yields first, because reads from the memory store never do.
pub(super) async fn has_time(began: Instant) -> bool {
    tokio::task::yield_now().await;
    began.elapsed() < TIME_MAX
}

async fn has_payload(cx: &Cx, id: ExecutionId, part: Option<&str>) -> EngineResult<bool> {
    let Some(part) = part else { return Ok(true) };
    match cx.engine.read_execution_context(id).await {
        Ok(context) => Ok(String::from_utf8_lossy(&context.input_payload).to_lowercase().contains(part)),
        // Retention has removed it since the search.
        Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
