//! Keeps a failover of the store from separating an intent's cause from its effect.
//! See `docs/design/cluster.md#store-failovers`.
//!
//! A failover to a replica can lose the latest commits. An intent needs two commits: the sender's stores it (the
//! cause), and the target's applies it (the effect). Losing only one of them would repeat or drop work.
//!
//! | danger | protection |
//! |---|---|
//! | The sender's shard loses the cause | The delivery waits for the sender's replicas |
//! | The target's shard loses the effect | The intent is deleted only once the target's replicas have it |
//! | The sender remembers an intent that the store has lost | The target's commit requires the sender's last commit |
//! | The target remembers an effect that the store has lost | The target commits even for a duplicate |
//!
//! The first two apply to a Valkey Cluster, where a failover takes only one shard back. The store waits for every
//! replica that is not marked as failed, since any of them may be promoted. On other stores, the target checks for the
//! sender's commit in the same statement or function as its write, so no failover can come between them.
//!
//! In a Valkey Cluster, a slow replica therefore delays work that crosses partitions. After 60 s the nodes stop
//! waiting, and report `replica_lagging`. A failover to that replica can leave workflows stuck. A scan after each start
//! or failover repairs them where it can, but it cannot detect a lost `tell`, because nothing waits for that message.

use super::deferred;
use super::router::{Router, unserved};
use crate::env::Env;
use crate::env::incidents::{Incidents, ReplicaLag};
use crate::env::store_error::engine_error;
use leasehold_backend::{Acknowledged, Prerequisite, Replication, StoreResult};
use leasehold_contract::EngineResult;
use leasehold_core::command::Command;
use leasehold_core::command::limits::ApplyEffects;
use leasehold_core::partition::Partition;
use leasehold_core::record::Intent;
use std::sync::Arc;
use std::time::Duration;

/// The shortest interval between two reports that a replica is lagging.
const REPORT_LAG_EVERY: Duration = Duration::from_secs(60);

/// Delivers the intents of a sender that has this epoch. Returns once they can be deleted.
pub(crate) async fn deliver(
    router: &Router,
    (sender, epoch): (Partition, u64),
    target: Partition,
    intents: &[Arc<Intent>],
) -> EngineResult<()> {
    let env = router.env();
    let cause = last_commit(router, sender, epoch).await?;

    // On a sharded store, the target's commit cannot check for the sender's commit, which is on another shard. Wait for
    // the replicas instead, because a failover keeps a commit that all replicas have.
    if env.backend.is_sharded() {
        let failed = |error| engine_error("deliver", env.backend.tag(), error);
        wait_for_replicas(env, sender).await.map_err(failed)?;
        check_stored(env, cause).await?;
        deferred::deliver(router, sender, target, intents).await?;
        return wait_for_replicas(env, target).await.map_err(failed);
    }

    let delivered = deferred::deliver(&router.caused_by(cause), sender, target, intents).await;
    if delivered.is_err() && is_lost(env, cause).await? {
        // Each retry would fail a commit of the target. Make the sender commit instead: the store rejects that, so the
        // sender discards its memory, including the lost intents.
        commit_nothing(router, sender).await?;
    }
    delivered
}

/// Returns true for a delivery that must commit even if it changes nothing. The target may remember an effect that a
/// failover has lost, and the store then rejects the commit. An empty `ApplyEffects` is [`commit_nothing`].
pub(crate) fn needs_commit(env: &Env, command: &Command) -> bool {
    match command {
        Command::ReceivePosts(_) => true,
        Command::ApplyEffects(apply) if apply.effects.is_empty() => true,
        Command::ApplyEffects(_) | Command::StopLease(_) | Command::RunDeferred(_) => env.backend.is_sharded(),
        _ => false,
    }
}

/// Makes a partition commit without changing a record.
async fn commit_nothing(router: &Router, home: Partition) -> EngineResult<()> {
    router.submit(ApplyEffects { home, effects: Vec::new() }).await
}

/// Returns a commit that is no older than the sender's intents. A store that has this commit has them too.
async fn last_commit(router: &Router, sender: Partition, epoch: u64) -> EngineResult<Acknowledged> {
    let history = router.env().commit_history.of(sender);
    if history.newest(epoch).is_none() {
        // The sender has not committed in this epoch, because it inherited the intents from its previous owner.
        commit_nothing(router, sender).await?;
    }
    history.newest(epoch).ok_or(unserved(sender))
}

/// Returns true if the store no longer has a commit that it once acknowledged.
async fn is_lost(env: &Env, commit: Acknowledged) -> EngineResult<bool> {
    let verdicts = env.backend.find_lost(&[commit]).await;
    Ok(verdicts.map_err(|error| engine_error("deliver", env.backend.tag(), error))?.contains(&true))
}

/// Fails if the store has lost a commit.
async fn check_stored(env: &Env, commit: Acknowledged) -> EngineResult<()> {
    if is_lost(env, commit).await? {
        return Err(engine_error("deliver", env.backend.tag(), Prerequisite::lost()));
    }
    Ok(())
}

/// Waits until the replicas have the partition's commits. If the store gives up waiting, reports the lag and succeeds,
/// so that a broken replica cannot stop all deliveries.
async fn wait_for_replicas(env: &Env, partition: Partition) -> StoreResult<()> {
    let Replication::Unconfirmed(reason) = env.backend.wait_for_replicas(partition).await? else { return Ok(()) };

    // If the lock is taken, another delivery is already reporting the lag.
    let Ok(mut reported_at) = env.lag_reported_at.try_lock() else { return Ok(()) };
    if reported_at.is_none_or(|at| at + REPORT_LAG_EVERY <= env.clock.monotonic()) {
        *reported_at = Some(env.clock.monotonic());
        tracing::warn!(
            reason,
            "starting child executions and delivering messages without waiting for a replica of the store; a failover \
             could lose or repeat them"
        );
        let lag = ReplicaLag { at: env.time.now(), reason };
        Incidents::update(&*env.backend, |incidents| incidents.replica_lag = Some(lag.clone())).await?;
    }
    Ok(())
}
