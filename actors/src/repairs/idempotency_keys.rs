//! Frees the expired idempotency keys of formats 1 and 2, as a phase of the retention sweep.
//!
//! An execution of those formats does not record its key, so retention cannot delete the key with it. The sweep
//! therefore reads all keys once, one partition after another, and gives each a cleanup marker: a note that tells
//! retention to check whether the key can be freed.

use super::predates_format_3;
use crate::engine::EngineHandle;
use crate::shared::retention::Plan;
use leasehold_contract::EngineResult;
use leasehold_core::command::DismissReminders;
use leasehold_core::partition::Partition;
use leasehold_core::retention::{CleanupMarker, Keep, Reminded, RetentionRules};
use std::sync::Arc;

/// Returns true if the rules delete anything, and a partition may still have such keys.
pub(crate) fn are_left(engine: &EngineHandle, plan: &Plan, rules: &RetentionRules) -> bool {
    predates_format_3(&engine.env)
        && rules.classes().any(|keep| *keep != Keep::FOREVER)
        && plan.progress.keys_walked < engine.partition_count()
}

/// Handles up to `limit` keys, advances the plan, and returns their number. `op` names the operation in errors.
pub(crate) async fn free_page(
    engine: &EngineHandle,
    plan: &mut Plan,
    op: &'static str,
    limit: usize,
) -> EngineResult<usize> {
    let partition = Partition::flow(plan.progress.keys_walked);
    let page = engine.env.backend.scan_idempotency(partition, plan.key_cursor.as_deref(), limit).await;
    let (keys, cursor) = page.map_err(engine.store_failed(op))?;

    // `DismissReminders` handles cleanup markers, and frees their keys. It is unrelated to the reminders of actors.
    let reminders =
        keys.iter().map(|known| Arc::new(CleanupMarker::at_once(Reminded::Key(known.key.clone())))).collect();
    engine.router.submit(DismissReminders { partition, reminders }).await?;

    // After a partition's last page, continue with the next partition.
    plan.progress.keys_walked += u16::from(cursor.is_none());
    plan.key_cursor = cursor;
    Ok(keys.len())
}
