//! Compares the counts in an engine's memory with its store at rest.

use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_contract::{ReadStats, Stats};
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;

/// Returns the difference, or a finding of the watchdog. It waits up to `wait_ms` for the census.
pub async fn check(engine: &dyn Stats, backend: &dyn Backend, wait_ms: u64) -> Result<(), String> {
    let args = ReadStats { limit: Some(1000), wait_ms: Some(wait_ms), ..ReadStats::default() };
    let stats = engine.read_stats(args).await.map_err(|error| error.to_string())?;
    let mut excess = BTreeMap::new();
    for lane in &stats.items {
        excess.extend(lane.states.iter().map(|(state, count)| ((lane.lane_id.clone(), *state), *count as i64)));
    }
    for partition in (0..stats.partitions).map(Partition::flow) {
        let mut after = None;
        loop {
            let page = backend.list_executions(partition, after, PAGE_MAX).await.map_err(|error| error.to_string())?;
            for execution in &page {
                *excess.entry((Some(execution.lane_id.clone()), execution.vector().public_state())).or_default() -= 1;
                after = Some(execution.id.uuid());
            }
            if page.len() < PAGE_MAX {
                break;
            }
        }
    }
    excess.retain(|_, count| *count != 0);
    if stats.exact
        && excess.is_empty()
        && ["not_queued", "no_timer"].iter().all(|reason| !stats.stuck.contains_key(*reason))
    {
        return Ok(());
    }
    Err(format!("stats: exact {}, beyond the store {excess:?}, stuck {:?}", stats.exact, stats.stuck))
}
