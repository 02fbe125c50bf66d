//! Reads pages of a search until the list is full or the time is up. Errors and payloads are not indexed, so such a
//! search can be slow.

use super::filter::Filter;
use super::matcher::{Matcher, Verdict, place};
use crate::prelude::*;
use futures::future::try_join_all;
use leasehold_contract::FoundExecution;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const ROWS_MAX: usize = 50;

/// A search requests no further page after this time.
const TIME_MAX: Duration = Duration::from_secs(2);

/// The number of rows that are judged concurrently. Each may need a read of its payload.
const READERS: usize = 16;

#[derive(Default)]
pub(super) struct Found {
    pub rows: Vec<FoundExecution>,
    /// The cursor from which to continue with older executions.
    pub next: Option<String>,
    /// The number of executions that the engine looked at, whether or not they matched.
    pub examined: u64,
    /// The number of executions whose payload could not be searched.
    pub unreadable: u64,
}

impl Found {
    pub const fn is_full(&self) -> bool {
        self.rows.len() >= ROWS_MAX
    }
}

pub(super) async fn run(cx: &Cx, filter: &Filter) -> EngineResult<Found> {
    let began = Instant::now();
    let matcher = Matcher::new(cx, filter);
    let mut found = Found { next: filter.search.cursor.clone(), ..Found::default() };
    loop {
        // The matcher may reject most rows, so it needs larger pages.
        let limit = if matcher.is_empty() { ROWS_MAX - found.rows.len() } else { 1000 };
        let mut args = filter.search.clone();
        args.cursor = found.next.take();
        args.limit = Some(limit as u32);
        let page = cx.engine.search_executions(args).await?;
        found.next = page.next;
        found.examined += u64::from(page.examined);

        let with_error = matcher.with_error(&page.items).await?;
        let mut left = page.items.len();
        for rows in page.items.chunks(READERS) {
            let checks: Vec<_> = rows.iter().map(|row| matcher.judge(row, &with_error)).collect();
            let verdicts = try_join_all(checks).await?;
            let is_late = !matcher.is_empty() && !has_time(began).await;

            for (index, (row, verdict)) in rows.iter().zip(verdicts).enumerate() {
                left -= 1;
                found.unreadable += u64::from(verdict == Verdict::Unreadable);
                found.rows.extend((verdict == Verdict::Match).then(|| row.clone()));
                // When stopping in the middle of a page, the next request must continue after this row.
                if left > 0 && (found.is_full() || is_late && index + 1 == rows.len()) {
                    return Ok(Found { next: Some(place(row).to_string()), ..found });
                }
            }
        }

        if found.next.is_none() || found.is_full() || !has_time(began).await {
            return Ok(found);
        }
    }
}

/// Returns true if a search may read another page. It yields first, because reads from the memory store never do.
pub(super) async fn has_time(began: Instant) -> bool {
    tokio::task::yield_now().await;
    began.elapsed() < TIME_MAX
}
