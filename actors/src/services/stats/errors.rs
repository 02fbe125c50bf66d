//! Implements `list_errors`, which merges the groups of failures of all nodes.
//!
//! Each node counts its failures in memory, in groups of similar errors (`shared/meters/failures.rs`). It reports one
//! *part* of a group for each lane, and this file adds up the parts.
//!
//! Failed undos are grouped separately. `failed` still counts an execution after it has been replayed. Expired leases
//! and errors that a handler catches are not counted.
//!
//! A search for a group's executions can find a different number than its count, which also includes the errors of
//! steps.

use super::{known_since, within};
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::failures::{NAMED_MAX, step_of};
use leasehold_contract::{BulkFilter, ERROR_STEP_MS, EngineError, EngineResult, ErrorGroup, ErrorPage, ListErrors};
use leasehold_core::search::{Filter, IN_GROUP};
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

const HOUR_MS: u64 = 3_600_000;

/// The request to each node. The asking node fixes the time buckets (`steps`) of the trend, so that all nodes' trends
/// line up.
#[derive(Serialize, Deserialize)]
pub(crate) struct Asked {
    args: ListErrors,
    start_at: Rfc3339,
    steps: usize,
}

pub(crate) async fn list_errors(engine: &EngineHandle, args: ListErrors) -> EngineResult<ErrorPage> {
    let limit = within("limit", args.limit.unwrap_or(50).into(), 1..=1000)? as usize;
    let window_ms = within("window_ms", args.window_ms.unwrap_or(HOUR_MS), 1..=24 * HOUR_MS)?;
    let skipped = args.cursor.as_deref().map_or(Ok(0), |cursor| cursor.trim().parse::<usize>());
    let skipped =
        skipped.map_err(|_| EngineError::invalid_input("cursor: must be the `next` value of an earlier page"))?;
    let ListErrors { namespace, lane_id, kind, .. } = args.clone();
    Filter { namespace, lane_id: lane_id.clone(), kind, ..Filter::default() }.check()?;
    if args.category.as_deref() == Some("") {
        return Err(EngineError::invalid_input("category: must not be empty"));
    }

    let now = engine.env.time.now();
    let first = step_of(now.minus(window_ms));
    let start_at = Rfc3339(TimestampMs(0).plus(first * ERROR_STEP_MS));
    let asked = Asked { args, start_at, steps: (step_of(now) - first) as usize + 1 };
    let (others, missing) = remote_calls::gather::<ErrorPage>(engine, remote_calls::LIST_ERRORS, &asked).await;
    let mut page = errors_here(engine, &asked);
    page.missing_nodes = missing;
    for other in others {
        page.known_since_at.0 = page.known_since_at.0.min(other.known_since_at.0);
        page.ungrouped += other.ungrouped;
        page.items.extend(other.items);
    }

    // Merge the parts of each group, newest first. The order is total, so every node gives the same response.
    page.items.sort_by_cached_key(|part| (part.id.clone(), Reverse(part.last_at.0), part.execution_ids.clone()));
    page.items.dedup_by(|part, sum| part.id == sum.id && add(sum, part));
    page.items.sort_by_key(|group| Reverse((group.failed, group.retried)));

    // The cursor is an offset into the sorted list.
    page.total = page.items.len() as u32;
    let end = skipped.saturating_add(limit);
    page.next = (page.items.len() > end).then(|| end.to_string());
    page.items.truncate(end);
    page.items.drain(..skipped.min(page.items.len()));
    for group in &mut page.items {
        group.search = BulkFilter { lane: lane_id.clone(), ..search(group) };
    }
    Ok(page)
}

/// Returns the failures on this node, with a group for each lane.
pub(crate) fn errors_here(engine: &EngineHandle, Asked { args, start_at, steps }: &Asked) -> ErrorPage {
    let mut page = ErrorPage::new(*start_at, known_since(engine));
    engine.env.meters.failures.add_to(&mut page, args, (*steps).max(1));
    page
}

/// Adds a part to a group whose last failure is at least as recent. Always returns true, for `dedup_by`.
fn add(sum: &mut ErrorGroup, part: &ErrorGroup) -> bool {
    sum.failed += part.failed;
    sum.retried += part.retried;
    sum.step_tries += part.step_tries;
    sum.first_at.0 = sum.first_at.0.min(part.first_at.0);
    sum.trend.iter_mut().zip(&part.trend).for_each(|(sum, count)| *sum += count);
    for lane in &part.lanes {
        match sum.lanes.binary_search_by(|known| known.lane_id.cmp(&lane.lane_id)) {
            Ok(at) => {
                sum.lanes[at].failed += lane.failed;
                sum.lanes[at].retried += lane.retried;
            }
            Err(at) => sum.lanes.insert(at, lane.clone()),
        }
    }
    for id in &part.execution_ids {
        if sum.execution_ids.len() < NAMED_MAX && !sum.execution_ids.contains(id) {
            sum.execution_ids.push(*id);
        }
    }
    true
}

/// Returns the search that finds a group's executions.
fn search(group: &ErrorGroup) -> BulkFilter {
    let error = Some(format!("{IN_GROUP}{}", group.id));
    // A search orders open executions by creation, which may be long before the failure, so they get no `since`.
    let (state, error, since) = match group.failed {
        // Only steps have failed, and their workflows are `delayed` until the next try.
        0 if group.retried == group.step_tries => ("delayed", None, None),
        // Attempts have failed, but each was retried.
        0 => ("open", error, None),
        _ => ("failed,expired", error, Some(group.first_at)),
    };
    let namespace = Some(group.namespace.clone());
    let kind = Some(group.kind.clone());
    BulkFilter { state: Some(state.to_owned()), namespace, kind, error, since, ..BulkFilter::default() }
}
