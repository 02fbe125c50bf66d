//! Implements `reconcile_execution_index`, which checks the store's indexes against its records, and repairs them.
//!
//! The store's own audit comes first, and then the check of the tag index. Both share one cursor, an `AuditCursor`.
//!
//! A repair of the store's indexes is not a command, because a damaged index can keep the partition's actor from
//! loading. The store applies the repair only if the record is unchanged, and the actor then reloads.

pub(crate) use super::flows::recount::reconcile_flow_counters;
pub(crate) use super::schedules::reconcile_schedules;
pub(crate) use super::steps::check::check_journals;

use super::repairs;
use super::tag_index::check as tags;
use crate::cluster::protocol::Reload;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use crate::write::messages::PartitionMsg;
use crate::write::router::Router;
use leasehold_backend::{AuditCursor, FlawKind};
use leasehold_contract::{EngineError, EngineResult, IndexFlaw, IndexFlawKind, IndexReconciled, ReconcileIndex};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use std::collections::BTreeSet;

const OP: &str = "reconcile_execution_index";
const LIMIT_DEFAULT: u32 = 2_000;
const LIMIT_MAX: u32 = 10_000;

/// A call ends once it has found this many flaws, because each repair is a separate write.
const FLAWS_MAX: usize = 100;

/// Even an empty page counts as this many records toward the limit, which bounds the reads of one call.
const PAGE_COST: u32 = 8;

pub(crate) async fn reconcile_execution_index(
    engine: &EngineHandle,
    args: ReconcileIndex,
) -> EngineResult<IndexReconciled> {
    let mut left = args.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&left) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LIMIT_MAX}, but is {left}")));
    }
    let place = args.cursor.as_deref().map_or_else(|| Some(AuditCursor::default()), place_of);
    let mut place = place.ok_or_else(|| EngineError::invalid_input("cursor: must be the `next` of an earlier call"))?;

    let mut outcome = IndexReconciled::default();
    let mut reloads = Reloads { router: &engine.router, partitions: BTreeSet::new() };
    while left > 0 && outcome.flaws.len() < FLAWS_MAX {
        let processed = outcome.processed;
        let next = if tags::covers(&place) {
            tags::page(engine, &place, args.dry_run, &mut outcome).await?
        } else {
            let next = audit_page(engine, &place, args.dry_run, &mut outcome, &mut reloads).await?;
            next.or_else(|| Some(tags::start()))
        };
        left = left.saturating_sub(PAGE_COST.max(outcome.processed - processed));
        let Some(next) = next else { return Ok(outcome) };
        place = next;
    }

    let numbers = [place.partition, place.pass.into()].into_iter().chain(place.after.into_iter().map(i32::from));
    outcome.next = Some(numbers.map(|number| number.to_string()).collect::<Vec<_>>().join("."));
    Ok(outcome)
}

/// Checks one page of the store's own indexes, and returns the next place.
async fn audit_page(
    engine: &EngineHandle,
    place: &AuditCursor,
    dry_run: bool,
    outcome: &mut IndexReconciled,
    reloads: &mut Reloads<'_>,
) -> EngineResult<Option<AuditCursor>> {
    let backend = &engine.env.backend;
    let page = backend.audit(place).await.map_err(engine.store_failed(OP))?;
    outcome.processed += page.checked as u32;

    for flaw in page.flaws {
        let kind = match flaw.kind {
            FlawKind::Misindexed => IndexFlawKind::Misindexed,
            FlawKind::Orphan => IndexFlawKind::Orphan,
            FlawKind::Unreadable => IndexFlawKind::Unreadable,
        };
        let mut mended = false;
        if !dry_run && flaw.kind != FlawKind::Unreadable {
            reloads.partitions.insert(flaw.partition);
            mended = backend.mend(&flaw).await.map_err(engine.store_failed(OP))?;
        }
        let id = flaw.execution.map(|id| ExecutionId::from_parts(flaw.partition.index, id));
        let place = format!("{} {}", flaw.partition, flaw.table);
        repairs::report(outcome, IndexFlaw::new(kind, place, id, mended));
    }
    Ok(page.next)
}

/// Parses a cursor: the partition, the pass and the bytes of the last key, separated by dots.
fn place_of(cursor: &str) -> Option<AuditCursor> {
    let mut numbers = cursor.split('.');
    Some(AuditCursor {
        partition: numbers.next()?.parse().ok()?,
        pass: numbers.next()?.parse().ok()?,
        after: numbers.map(|byte| byte.parse().ok()).collect::<Option<_>>()?,
    })
}

/// Reloads partitions when a call ends, even if it fails or its caller leaves.
struct Reloads<'a> {
    router: &'a Router,
    partitions: BTreeSet<Partition>,
}

impl Drop for Reloads<'_> {
    fn drop(&mut self) {
        for &partition in &self.partitions {
            if let Some(peer) = self.router.peer_of(partition) {
                self.router.env().tasks.spawn(Role::Request, async move {
                    if let Err(error) = peer.ask(&Reload { partition }).await {
                        tracing::warn!(
                            %partition,
                            %error,
                            "could not ask the owner of a repaired partition to reload it; the repair may not take \
                             effect until that node restarts"
                        );
                    }
                });
            } else if self.router.handle(partition).and_then(|actor| actor.send(PartitionMsg::Reload)).is_err() {
                tracing::debug!(%partition, "a repaired partition is not running, so it needs no reload");
            }
        }
    }
}
