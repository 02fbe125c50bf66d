//! Previews a retention rule for `set_retention`: counts the executions or events that the rule would delete now.
//!
//! It changes nothing. A count that stops at [`READ_MAX`] is marked as partial.

use crate::engine::EngineHandle;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineResult, RetentionPreview, SetRetention};
use leasehold_core::retention::{Keep, RetentionRules};
use leasehold_core::search::SearchCursor;

pub(super) const OP: &str = "set_retention";

/// The most executions or entries that a count reads.
const READ_MAX: usize = 100_000;

/// Counts what the rule that the arguments name would delete. `rules` must already contain that rule.
pub(super) async fn count(
    engine: &EngineHandle,
    rules: &RetentionRules,
    args: &SetRetention,
) -> EngineResult<RetentionPreview> {
    let mut preview = RetentionPreview::default();
    // A class is the executions under one rule. Class 0 has the default rule.
    let class = args.lane_id.as_ref().map_or(0, |lane| rules.class_of(lane));
    let keep = if args.events { Some(&rules.events) } else { rules.classes().nth(class) };
    let Some(keep) = keep.filter(|keep| **keep != Keep::FOREVER) else { return Ok(preview) };
    if args.events {
        (preview.events, preview.is_partial) = engine.count_beyond(*keep, READ_MAX).await?;
        return Ok(preview);
    }

    // Walk the finished executions newest first. `newer` counts those that use up `max_count`.
    let now = engine.env.time.now();
    let failures = rules.kept_failures()?;
    let mut newer = 0;
    let age_cutoff = keep.max_age_ms.map(|ms| now.minus(ms));
    // Without a limit by count, the walk can skip the executions that are too young.
    let mut before =
        if keep.max_count.is_none() { age_cutoff.map(|at| SearchCursor::first_at(at.plus(1))) } else { None };
    for _ in 0..READ_MAX / PAGE_MAX {
        // `true` selects the finished executions.
        let read = engine.env.backend.list_newest(true, before.map(|SearchCursor(at, id)| (at, id)), PAGE_MAX);
        let page = engine.env.search.read(read).await.map_err(engine.store_failed(OP))?;
        // Leave out the executions that fall under another rule, have their own retention, or are being deleted.
        let ruled = page.iter().filter(|ended| rules.class_of(&ended.lane_id) == class);
        for ended in ruled.filter(|ended| ended.own_retention_ms().is_none() && !ended.is_being_removed()) {
            let is_too_old = ended.ended_at() <= age_cutoff;
            let is_over_count = keep.max_count.is_some_and(|max| newer >= max);
            // The execution's own policy, or the rule for failures, may keep it for longer.
            let is_kept = ended.kept_until().max(failures.until(rules, ended)) > Some(now);
            preview.executions += u64::from((is_too_old || is_over_count) && !is_kept);
            newer += u64::from(ended.replay_count == 0);
        }
        if page.len() < PAGE_MAX {
            return Ok(preview);
        }
        before = page.last().map(|last| SearchCursor::of(last));
    }
    preview.is_partial = true;
    Ok(preview)
}
