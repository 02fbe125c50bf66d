//! Finds out which optional sections the store uses, so that the side bar can leave out the others.
//!
//! Every page has the side bar, so the checks are cached and shared between viewers with the same permissions. A
//! section that was found in use is not checked again for up to an hour. If a check fails or takes too long, the
//! section is shown.

use crate::pages::actors::live;
use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{ListActors, ListBudgets, ListBulks, ListQuotaPolicies, ListSchedules};
use parking_lot::Mutex;
use std::time::Duration;

const OPTIONAL: [Section; 6] =
    [Section::Flows, Section::Actors, Section::Schedules, Section::Approvals, Section::Limits, Section::Bulk];

/// The cache lifetime for the list of used sections. So Approvals also stays in the side bar after the last vote.
const USED_MS: u64 = 3_600_000;

/// The interval between checks that scan every partition.
const SCAN_INTERVAL_MS: u64 = 60_000;

/// The longest time that a page waits for a check.
const CHECK_TIME_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    Used,
    Unused,
    Unknown,
}

/// Returns the sections to leave out. The caller needs the `read` scope.
pub(crate) async fn unused_sections(cx: &Cx) -> Vec<Section> {
    // The cache holds a shared list of the sections that are known to be in use. It starts empty, and each page adds
    // the sections that it finds in use.
    let empty = async { Ok(Mutex::new(Vec::<Section>::new())) };
    let Ok(shared) = cx.cached_across_changes("used sections", USED_MS, empty).await else { return Vec::new() };
    let used = || shared.lock();
    let to_check: Vec<_> = OPTIONAL.into_iter().filter(|section| !used().contains(section)).collect();
    let checks: Vec<_> = to_check.iter().map(|section| Box::pin(cached_usage(cx, *section))).collect();

    let mut unused = Vec::new();
    for (section, usage) in to_check.into_iter().zip(join_all(checks).await) {
        match usage {
            Usage::Used => used().push(section),
            Usage::Unused => unused.push(section),
            Usage::Unknown => {}
        }
    }
    unused
}

async fn cached_usage(cx: &Cx, section: Section) -> Usage {
    // `Unknown` is cached like the other outcomes, so that a struggling store is not asked again by every page.
    let check = async {
        Ok(match tokio::time::timeout(CHECK_TIME_MAX, Box::pin(usage(cx, section))).await {
            Ok(Ok(usage)) => usage,
            Ok(Err(_)) | Err(_) => Usage::Unknown,
        })
    };

    let key = format!("{section:?}");
    let cached = match section {
        Section::Actors | Section::Schedules | Section::Limits => {
            cx.cached_across_changes(&key, SCAN_INTERVAL_MS, check).await
        }
        // The side bar reads the approvals anyway, for its badge.
        Section::Approvals => return usage(cx, section).await.unwrap_or(Usage::Unknown),
        _ => cx.cached(&key, SHARED_MS, check).await,
    };
    cached.map_or(Usage::Unknown, |usage| *usage)
}

/// Asks for one item of a section. The guard limits each list to the namespace of a confined caller.
async fn usage(cx: &Cx, section: Section) -> EngineResult<Usage> {
    let is_used = match section {
        // Proving that one namespace has no flows can read every flow in the store.
        Section::Flows if cx.is_confined() => return Ok(Usage::Unknown),
        Section::Flows => !cx.engine.list_recent_flows(None, 1).await?.flows.is_empty(),
        Section::Actors => {
            let mut args = ListActors::default();
            args.limit = Some(1);
            let page = cx.engine.list_actors(args).await?;
            !page.items.is_empty() || page.next.is_some() || !live::kinds(cx).await?.items.is_empty()
        }
        Section::Schedules => {
            let mut args = ListSchedules::default();
            args.limit = Some(1);
            !cx.engine.list_schedules(args).await?.items.is_empty()
        }
        Section::Approvals => cx.approvals().await?.total > 0,
        Section::Limits => has_limits(cx).await?,
        Section::Bulk => !cx.engine.list_bulks(ListBulks::default()).await?.items.is_empty(),
        _ => true,
    };
    Ok(if is_used { Usage::Used } else { Usage::Unused })
}

async fn has_limits(cx: &Cx) -> EngineResult<bool> {
    let budgets = cx.engine.list_budgets(ListBudgets { cursor: None, limit: Some(1) }).await?;
    if !budgets.items.is_empty() || budgets.next.is_some() {
        return Ok(true);
    }
    let quotas = cx.engine.list_quota_policies(ListQuotaPolicies { cursor: None, limit: Some(1) }).await?;
    Ok(!quotas.items.is_empty() || quotas.next.is_some())
}
