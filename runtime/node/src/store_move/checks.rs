//! Decides whether `leasehold migrate --to` may start to move a store, and tells the operator what to do if it may not.
//!
//! The source must have no running servers, worker leases, unread transactional submits or stranded workflows. The
//! target's clock must be at most a second behind the source's. For SQLite, that is the clock of the machine that runs
//! the command.

use super::Move;
use super::scan::SMALL_ROWS;
use leasehold_backend::transfer::{Mark, Stage, Transfer};
use leasehold_backend::{NodeRow, Setting, StoreError, StoreResult};
use leasehold_core::error::EngineError;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::{Execution, Holder};
use leasehold_core::state::OwnershipState;
use leasehold_core::time::TimestampMs;

/// Synchronised clocks still differ a little. That is harmless, because a partition's time never goes back.
const CLOCK_TOLERANCE_MS: u64 = 1000;

/// The oldest format whose executions can be read before the store is upgraded.
const OLDEST_READABLE_FORMAT: u32 = 6;

/// Checks that the target is empty, or is the unfinished copy of this source.
///
/// `source` and `target` are the stores' *marks*, which record the move that a store takes part in, and its stage.
pub(super) fn pair(job: &Move<'_>, source: Option<&Mark>, target: Option<&Mark>) -> StoreResult<()> {
    let unfinished = target.filter(|mark| mark.stage == Stage::Unfinished);
    match (source, unfinished) {
        // Both stores belong to the same interrupted move, which continues.
        (Some(source), Some(target)) if source.stage != Stage::Unfinished && source.move_id == target.move_id => Ok(()),
        // The source was already moved elsewhere, or is itself an unfinished copy.
        (Some(source), _) if source.stage != Stage::Frozen => Err(source.obstacle().into()),
        (_, Some(target)) => Err(StoreError::refused(format!(
            "The target, {}, holds an unfinished copy of {} from another move. If that move was abandoned, delete \
             the copy. Otherwise choose another target.",
            job.target_name, target.peer
        ))),
        (_, None) if job.target_exists => Err(not_empty(job.target_name)),
        (_, None) => Ok(()),
    }
}

pub(super) fn not_empty(target: &str) -> StoreError {
    StoreError::refused(format!(
        "The target, {target}, already holds a Leasehold store, and a move never overwrites one. Choose another \
         file, schema or key prefix, or delete that store if you do not need it."
    ))
}

pub(super) async fn clocks(source: &dyn Transfer, target: &dyn Transfer) -> StoreResult<()> {
    // The source is asked first, so a slow response cannot make the target seem behind.
    let behind_ms = source.now().await?.since(target.now().await?);
    if behind_ms <= CLOCK_TOLERANCE_MS {
        return Ok(());
    }
    Err(StoreError::refused(format!(
        "The target's clock is {behind_ms} ms behind the source's, so timers would fire late. Synchronise the clocks \
         of both machines, for example with NTP."
    )))
}

/// Checks that no node, inbox row or worker still needs the source.
pub(super) async fn idle(source: &dyn Transfer, config: PartitionConfig) -> StoreResult<()> {
    let now = source.now().await?;
    if !source.exclusive()
        && let Some(node) = source.nodes().await?.iter().find(|row| row.lives_at(now))
    {
        return Err(in_use(node, now));
    }

    if let Some(entry) = source.inbox(None, 1).await?.first() {
        return Err(StoreError::refused(format!(
            "The source's inbox holds submits that no server has read yet, such as {}. Stop the applications that \
             submit within their transactions, run the server until it has emptied the inbox, and stop it again.",
            entry.execution.plain()
        )));
    }

    no_stranded_work(source).await?;
    // Executions in such a store cannot be read yet. The move repeats these checks after the upgrade.
    if source.format().await? < OLDEST_READABLE_FORMAT {
        return Ok(());
    }
    no_live_leases(source, config, now).await
}

/// Rejects a source with *stranded* workflows, which wait for a child that a failover has lost.
///
/// Only a sharded store looks for stranded workflows, so they could hang unreported in the target.
async fn no_stranded_work(source: &dyn Transfer) -> StoreResult<()> {
    let Some(store) = source.membership() else { return Ok(()) };
    let Some(bytes) = store.read_setting(Setting::Incidents).await? else { return Ok(()) };
    let incidents: serde_json::Value = serde_json::from_slice(&bytes)
        .map_err(|error| EngineError::corruption("settings", "incidents", &error.to_string()))?;

    if incidents["stranded"].as_array().is_none_or(Vec::is_empty) {
        return Ok(());
    }
    Err(StoreError::refused(
        "A failover has left workflows stranded in the source. Start the server, and follow `leasehold doctor` until \
         the finding work_stranded is gone.",
    ))
}

pub(super) fn in_use(node: &NodeRow, now: TimestampMs) -> StoreError {
    StoreError::refused(format!(
        "The source is in use by node {}. Stop all servers first. If that node was killed, its lease expires in {} s.",
        node.node,
        node.expires_at.since(now).div_ceil(1000)
    ))
}

/// Rejects a source in which a remote worker may still hold a lease.
///
/// The worker's handle for that lease names the kind of store, so the target might reject the task's result.
async fn no_live_leases(source: &dyn Transfer, config: PartitionConfig, now: TimestampMs) -> StoreResult<()> {
    let mut longest = None;
    for partition in config.flows() {
        let mut after = None;
        loop {
            let page = source.scan_active(partition, after, SMALL_ROWS).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.id.uuid());
            longest = page.iter().filter_map(|one| Some((leased_until(one)?, one.id))).chain(longest).max();
        }
    }

    let Some((until, execution)) = longest.filter(|(until, _)| *until > now) else { return Ok(()) };
    Err(StoreError::refused(format!(
        "Workers still hold leases in the source, such as on {}. Start the server, stop all workers gracefully, and \
         then stop the server. If the workers were killed, wait {} s until their leases have expired.",
        execution.plain(),
        until.since(now).div_ceil(1000)
    )))
}

/// Returns the time until which a remote worker may rely on its lease. Embedded workers stop with their node.
fn leased_until(execution: &Execution) -> Option<TimestampMs> {
    let is_leased = execution.vector().ownership_state() == OwnershipState::Leased;
    let lease = execution.lease.as_ref().filter(|lease| is_leased && lease.holder == Holder::Remote)?;

    // A node may confirm a renewal before storing it, so the worker may have been promised up to one more lease
    // duration than the store shows.
    Some(lease.expires_at.plus(lease.ttl_ms)).max(execution.grace_until())
}
