//! Implements `list_kinds`, which reports recent statistics for each namespace, task kind and lane.
//!
//! Each node keeps its own counts in memory, in *steps* of five minutes (`shared/meters/kinds.rs`). This file sums the
//! steps of the requested window, and then the results of all nodes.

use super::{known_since, within};
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::MINUTE_MS;
use crate::shared::meters::kinds::STEP_MINUTES;
use leasehold_contract::{EngineResult, KindPage, KindStats, ListKinds};
use leasehold_core::search::Filter;
use leasehold_core::time::TimestampMs;

/// The name of the call between nodes.
pub(crate) const CALL: &str = "list_kinds";

const HOUR_MS: u64 = 60 * MINUTE_MS;
const STEP_MS: u64 = STEP_MINUTES * MINUTE_MS;

pub(crate) async fn list_kinds(engine: &EngineHandle, args: ListKinds) -> EngineResult<KindPage> {
    within("window_ms", args.window_ms.unwrap_or(HOUR_MS), 1..=HOUR_MS)?;
    let ListKinds { namespace, lane_id, kind, .. } = args.clone();
    Filter { namespace, lane_id, kind, ..Filter::default() }.check()?;

    // Add the other nodes' counts to this node's. The page is partial if a node did not answer.
    let (others, missing) = remote_calls::gather::<KindPage>(engine, CALL, &args).await;
    let mut page = here(engine, &args);
    page.is_partial |= !missing.is_empty();
    for other in others {
        page.window_ms = page.window_ms.max(other.window_ms);
        page.is_partial |= other.is_partial;
        page.items.extend(other.items);
    }
    sum(&mut page.items);
    Ok(page)
}

/// Returns the counts of this node.
pub(crate) fn here(engine: &EngineHandle, args: &ListKinds) -> KindPage {
    let env = &engine.env;
    let mut page = KindPage::default();

    // Steps are numbered by a clock that never jumps. The window is widened to the start of its first step, but cannot
    // begin before this node's counts do.
    let now_ms = env.meters.steady(env.clock.monotonic()).since(TimestampMs(0));
    let first = now_ms.saturating_sub(args.window_ms.unwrap_or(HOUR_MS)) / STEP_MS;
    page.window_ms = (now_ms - first * STEP_MS).min(env.time.now().since(known_since(engine).0));

    let is_wanted = |row: &&KindStats| {
        args.namespace.as_ref().is_none_or(|name| *name == row.namespace)
            && args.lane_id.as_ref().is_none_or(|lane| *lane == row.lane_id)
            && args.kind.as_ref().is_none_or(|kind| *kind == row.kind)
    };

    let steps = env.meters.drained().by_kind.clone();
    for (_, step) in steps.0.range(first..) {
        page.is_partial |= step.is_partial;
        page.items.extend(step.rows.values().filter(is_wanted).cloned());
    }
    sum(&mut page.items);
    page
}

/// Sorts the rows, and merges those with the same names.
fn sum(rows: &mut Vec<KindStats>) {
    fn names(row: &KindStats) -> [&str; 3] {
        [row.namespace.as_str(), &row.kind, row.lane_id.as_str()]
    }
    rows.sort_by(|one, other| names(one).cmp(&names(other)));
    rows.dedup_by(|part, sum| {
        let is_same = names(part) == names(sum);
        if is_same {
            sum.merge(part);
        }
        is_same
    });
}
