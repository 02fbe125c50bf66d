//! Keeps a failover of the store from separating an intent's cause from its effect (ADR 0096).
//!
//! | danger | protection |
//! |---|---|
//! | The sender's shard loses the cause | The delivery waits for the sender's replicas |
//! | The target's shard loses the effect | The intent is deleted only once the target's replicas have it |
//! | The sender remembers an intent that the store has lost | A slow delivery keeps checking the sender's last commit |
//! | The target remembers an effect that the store has lost | The target commits even for a duplicate |

use super::deferred;
use super::router::Router;
use crate::env::Env;
use crate::env::incidents::{Incidents, ReplicaLag};
use crate::env::store_error::engine_error;
use leasehold_backend::{Replication, StoreError, StoreResult};
use leasehold_contract::EngineResult;
use leasehold_core::command::Command;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Intent, Named};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// The time for which a commit is assumed to be still stored. A failover takes longer.
const TRUSTED_FOR: Duration = Duration::from_millis(250);

const REPORT_LAG_EVERY: Duration = Duration::from_secs(60);

/// Delivers the intents of a sender that has this epoch. Returns once they can be deleted.
pub(crate) async fn deliver(
    router: &Router,
    (sender, epoch): (Partition, u64),
    target: Partition,
    intents: &[Arc<Intent>],
) -> EngineResult<()> {
    let env = router.env();
    let failed = |error| engine_error("deliver", env.backend.tag(), error);
    wait_for_replicas(env, sender).await.map_err(failed)?;

    // The delivery stands still during a check. Otherwise the router could carry it across the failover.
    let mut delivery = pin!(deferred::deliver(router, sender, target, intents));
    loop {
        check_sender(env, sender, epoch, intents).await.map_err(failed)?;
        tokio::select! {
            biased;
            () = env.clock.sleep(TRUSTED_FOR) => {}
            result = &mut delivery => break result?,
        }
    }

    wait_for_replicas(env, target).await.map_err(failed)
}

/// Returns true for a delivery that must not be acknowledged from memory. A commit fails if that memory is stale.
pub(crate) fn needs_commit(env: &Env, command: &Command) -> bool {
    match command {
        Command::ReceivePosts(_) => true,
        Command::ApplyEffects(_) | Command::StopLease(_) | Command::RunDeferred(_) => env.backend.is_sharded(),
        _ => false,
    }
}

/// Fails unless the store has just had the sender's last commit.
async fn check_sender(env: &Env, sender: Partition, epoch: u64, intents: &[Arc<Intent>]) -> StoreResult<()> {
    let lost = || StoreError::busy(format!("the store has lost commits of partition {sender}"));
    let history = env.commit_history.of(sender);

    // A new owner has no commit yet that would vouch for the intents that it has inherited.
    if let (None, Some(last)) = (history.newest(epoch), intents.last()) {
        let stored = env.backend.load(sender, &[last.key()], &[]).await?;
        return if stored.records.iter().all(Option::is_some) { Ok(()) } else { Err(lost()) };
    }

    let doubtful = || history.newest(epoch).filter(|(_, seen_at)| *seen_at + TRUSTED_FOR <= env.clock.monotonic());
    if doubtful().is_none() {
        return Ok(());
    }

    let _confirming = history.confirming.lock().await;
    let Some((commit, _)) = doubtful() else { return Ok(()) };
    if env.backend.find_lost(&[commit]).await?.contains(&true) {
        return Err(lost());
    }
    history.confirm(env.clock.monotonic());
    Ok(())
}

async fn wait_for_replicas(env: &Env, partition: Partition) -> StoreResult<()> {
    let Replication::Unconfirmed(reason) = env.backend.wait_for_replicas(partition).await? else { return Ok(()) };

    // One delivery reports for all.
    let Ok(mut reported_at) = env.lag_reported_at.try_lock() else { return Ok(()) };
    if reported_at.is_none_or(|at| at + REPORT_LAG_EVERY <= env.clock.monotonic()) {
        *reported_at = Some(env.clock.monotonic());
        tracing::warn!(reason, "work crosses partitions without waiting for a replica");
        let lag = ReplicaLag { at: env.time.now(), reason };
        Incidents::update(&*env.backend, |incidents| incidents.replica_lag = Some(lag.clone())).await?;
    }
    Ok(())
}
