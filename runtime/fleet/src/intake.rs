//! The loop that receives claimed tasks and passes them to the pool.
//!
//! An [`Intake`](crate::Intake) delivers one task for each credit, which the fleet grants when it has room for one. The
//! loop reopens the intake when the host replaces it or the pool needs to revoke credits. Tasks that the fleet has
//! stopped accepting are requeued.
//!
//! The *pool* is the fleet's shared state, and the *host* connects the fleet to its engine.

use crate::options::SLOTS_MAX;
use crate::pool::{Pool, Wanted};
use crate::run;
use leasehold_contract::Task;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Runs until the fleet drains or stops.
pub(crate) async fn run(pool: Arc<Pool>) {
    pool.host.ready(&pool.options).await;
    // The pool publishes whether this loop should claim, pause (`Rest`) or stop.
    let mut wanted = pool.wanted();
    loop {
        let mode = *wanted.borrow_and_update();
        match mode {
            Wanted::Stop => return,
            Wanted::Rest => {
                if wanted.changed().await.is_err() {
                    return;
                }
                continue;
            }
            Wanted::Claim(_) => {}
        }

        // The channel fits one batch for every possible credit (slots plus prefetch), so it is never full.
        let (sink, mut tasks) = mpsc::channel(2 * SLOTS_MAX as usize);
        let intake = pool.open(sink);
        let mut replaced = intake.replaced();
        loop {
            tokio::select! {
                biased;
                _ = wanted.changed() => break,
                () = &mut replaced => break,
                // Every task from an open intake was requested with a credit, so all are accepted.
                Some(batch) = tasks.recv() => start(&pool, batch, usize::MAX),
            }
        }

        // Claims may still be in flight after the close. Wait for them, so that each task is started or requeued.
        pool.close();
        run::advance(&pool);
        intake.flushed().await;
        tasks.close();
        while let Some(batch) = tasks.recv().await {
            start(&pool, batch, pool.room());
        }
        // `close` only revoked the credits. Now tell the pool that no more tasks will arrive from this intake.
        pool.closed();
    }
}

/// Starts tasks as slots become free. `wanted` is the number to accept, and the others are requeued immediately.
fn start(pool: &Arc<Pool>, batch: Vec<Task>, wanted: usize) {
    run::give_back(pool, pool.admit(batch, wanted));
    run::advance(pool);
}
