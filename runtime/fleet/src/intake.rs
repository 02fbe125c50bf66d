//! Opens the host's intake and passes its tasks to the pool.
//!
//! The loop opens another intake when this one is replaced. Tasks that the fleet no longer accepts return to
//! the queue.

use crate::options::SLOTS_MAX;
use crate::pool::{Pool, Wanted};
use crate::run;
use leasehold_contract::Assignment;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Runs until the fleet is to stop.
pub(crate) async fn run(pool: Arc<Pool>) {
    pool.host.ready(&pool.options).await;
    let mut wanted = pool.wanted();
    loop {
        let now = *wanted.borrow_and_update();
        match now {
            Wanted::Stop => return,
            Wanted::Rest => {
                if wanted.changed().await.is_err() {
                    return;
                }
                continue;
            }
            Wanted::Claim(_) => {}
        }
        // As many batches as there can be credits: a task that was claimed is
        // never turned away for want of room.
        let (sink, mut tasks) = mpsc::channel(2 * SLOTS_MAX as usize);
        let intake = pool.open(sink);
        let mut replaced = intake.replaced();
        loop {
            tokio::select! {
                biased;
                _ = wanted.changed() => break,
                () = &mut replaced => break,
                Some(batch) = tasks.recv() => start(&pool, batch, usize::MAX),
            }
        }
        pool.close();
        run::advance(&pool);
        intake.flushed().await;
        tasks.close();
        while let Some(batch) = tasks.recv().await {
            start(&pool, batch, pool.room());
        }
        pool.closed();
    }
}

/// Starts the first `wanted` tasks as slots become free. The others go back at once.
fn start(pool: &Arc<Pool>, batch: Vec<Assignment>, wanted: usize) {
    run::give_back(pool, pool.admit(batch, wanted));
    run::advance(pool);
}
