//! Reads the executions of partitions that had an owner before, once a reader wants their counts.

use crate::engine::EngineHandle;
use crate::env::store_error::engine_error;
use crate::shared::meters::{SharedTally, lock};
use crate::write::messages::PartitionMsg;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::partition::Partition;
use std::time::Duration;
use tokio::sync::oneshot;

/// The executions of one read.
const PAGE: usize = 500;

/// The executions between two pauses.
const BURST: usize = 2000;

/// On a node that commits, a pause is this many times as long as the reads before it.
const PAUSE_FACTOR: u32 = 19;

/// The longest pause, and the pause before a failed read is repeated.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The work since the last pause.
#[derive(Default)]
struct Pace {
    read: usize,
    took: Duration,
    /// The node's commits before the last pause.
    commits: u64,
}

pub(crate) fn duty(engine: EngineHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (meters, mut pace, mut warned) = (&engine.env.meters, Pace::default(), false);
        let mut failure = None;
        loop {
            if failure.take().is_some_and(|error: EngineError| error.is_retryable()) {
                engine.env.clock.sleep(PAUSE_MAX).await;
            } else {
                meters.census.notified().await;
            }
            for (partition, tally) in meters.tallies() {
                if let Err(error) = walk(&engine, partition, &tally, &mut pace).await {
                    lock(&tally).stock.abandon_page();
                    failure = Some(error);
                }
            }
            if let Some(error) = failure.as_ref().filter(|error| !warned && !error.is_retryable()) {
                tracing::warn!(%error, "executions cannot be counted; stats and gauges stay too low");
                warned = true;
            }
        }
    })
}

async fn walk(engine: &EngineHandle, partition: Partition, tally: &SharedTally, pace: &mut Pace) -> EngineResult<()> {
    let env = &engine.env;
    let mut last = None;
    while !lock(tally).stock.is_exact() {
        let handle = engine.router.handle(partition)?;
        let after = lock(tally).stock.begin_page();
        if last.replace(after) == Some(after) {
            // Another actor has the partition, with a tally of its own.
            return Err(handle.unavailable());
        }
        let begun = env.clock.monotonic();
        let page = env.read_order.heads.pass(env.backend.list_executions(partition, after, PAGE)).await;
        let page = page.map_err(|error| engine_error("census", engine.tag(), error))?;
        pace.read += page.len();
        env.meters.totals().expect(&page, env.meters.namespaces.get().map_or(&[], Vec::as_slice));
        let (is_last, (port, counted)) = (page.len() < PAGE, oneshot::channel());
        handle.send(PartitionMsg::Census { page, is_last, port })?;
        counted.await.map_err(|_| handle.unavailable())?;
        pace.took += env.clock.monotonic().saturating_sub(begun);
        if is_last {
            env.meters.progress.notify_waiters();
        }
        if pace.read >= BURST {
            let commits = env.meters.totals().commit_rows.count();
            let before = std::mem::replace(pace, Pace { commits, ..Pace::default() });
            if commits != before.commits && !before.took.is_zero() {
                env.clock.sleep(PAUSE_MAX.min(before.took * PAUSE_FACTOR)).await;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::shared::meters::Stock;
    use crate::tests::fixture::{claimed, created};
    use std::collections::BTreeMap;

    #[test]
    fn a_change_or_a_removal_during_the_read_overrules_the_page() {
        for (new, expected) in [(Some(claimed()), Some((0, 1))), (None, None)] {
            let (mut stock, mut depths) = (Stock::new(false), BTreeMap::new());
            stock.begin_page();
            stock.change(Some(&created()), new.as_ref());
            stock.finish_page(vec![created()], true, BTreeMap::new());
            stock.add_to(&mut depths, None);
            assert_eq!(depths.get("mail").map(|depth| (depth.runnable, depth.leased)), expected);
        }
    }
}
