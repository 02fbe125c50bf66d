//! Implements the operations on quota policies. The [parent module](super) explains terms, keys, totals and alarms.
//!
//! Each operation sends one command to the policy's partition. Two kinds of change need further commands:
//!
//! * A new total must count the work that the policy's keys are already running (`load_after_counting_keys`).
//! * Keys have their own records, so those with waiting executions are told when the policy changes (`refresh_keys`).

use super::keys::{REFRESH_PAGES, refresh_keys};
pub(crate) use super::keys::{list_quota_keys, read_quota_key, set_quota_key, unset_quota_key};
use super::names;
use super::pages::{LimitKind, check_partition_exists};
use super::quota_record::{load, partition_of};
use super::warnings::{quota_differences, quota_zeros, total_differences, total_zeros};
use crate::engine::EngineHandle;
use crate::write::limits::maintenance::LimitMaintenance;
use leasehold_contract::{
    AdmissionOutcome, CheckAdmission, CountersReconciled, CreateQuotaPolicy, DeleteQuotaPolicy, EngineError,
    EngineResult, LimitAnswer, LimitOutcome, ListQuotaPolicies, QuotaLimits, QuotaPolicyPage, QuotaStatus, QuotaTotal,
    ReadQuotaPolicyLimits, ReconcileQuotaCounters, ReleaseAdmission, ResumeQuotaPolicy, StopQuotaPolicy,
    UpdateQuotaPolicy,
};
use leasehold_core::command::limits::{AdjustQuota, ApplyEffects, DefineQuota, StopLimit, TakeGuard};
use leasehold_core::error::Entity;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::limits::{Effect, LimitId, OwnTerms, Quota, QuotaTerms, Total};
use std::sync::Arc;

const QUOTAS: LimitKind<Quota> =
    LimitKind { limit: |id| LimitId::Quota(id.into()), head: |quota| (quota.id.as_uuid(), quota.head) };

/// The length of a rate limit's window if the caller gives none.
const WINDOW_SECONDS_DEFAULT: u64 = 60;

/// Describes a policy with its total. Returns `None` if it has no definition.
fn describe(engine: &EngineHandle, quota: &Quota) -> EngineResult<Option<QuotaStatus>> {
    let now = engine.env.time.now();
    let Some(mut status) = QuotaStatus::of(quota, now) else { return Ok(None) };
    status.total = QuotaTotal::of(quota, now)?;
    Ok(Some(status))
}

/// Adds the work that the keys are already running to a new total, and returns the updated policy. If this fails, the
/// policy's alarm finishes the count.
async fn load_after_counting_keys(engine: &EngineHandle, id: QuotaPolicyId) -> EngineResult<Arc<Quota>> {
    let upkeep = LimitMaintenance { env: &engine.env, router: &engine.router, home: partition_of(engine, id) };
    upkeep.count_keys(&*load(engine, id).await?).await?;
    load(engine, id).await
}

/// Describes a policy that must exist.
fn status(engine: &EngineHandle, quota: &Quota) -> EngineResult<QuotaStatus> {
    describe(engine, quota)?.ok_or(EngineError::not_found(Entity::QuotaPolicy))
}

/// Returns true if executions are waiting for this key.
const fn has_waiters(key: &Quota) -> bool {
    key.head.waiting > 0
}

fn terms(args: &CreateQuotaPolicy) -> QuotaTerms {
    QuotaTerms {
        window_seconds: args.window_seconds.unwrap_or(WINDOW_SECONDS_DEFAULT),
        rate: args.max_requests_per_window,
        cap: args.max_concurrent,
        jitter_ms: args.jitter_ms,
    }
}

/// Creates a policy with an optional total and name. An existing policy keeps its terms, and each difference is a
/// warning.
pub(crate) async fn create_quota_policy(engine: &EngineHandle, args: CreateQuotaPolicy) -> EngineResult<LimitAnswer> {
    let name = names::check(LimitId::Quota(args.quota_policy_id), args.name.as_deref())?;
    let total = OwnTerms {
        window_seconds: args.total_window_seconds,
        rate: args.total_max_requests_per_window,
        cap: args.total_max_concurrent,
    };
    let id = args.quota_policy_id;
    let given = terms(&args);

    let has_total = total.cap.max(total.rate).max(total.window_seconds) > Some(0);
    let home = partition_of(engine, id);
    let define = DefineQuota { home, id, terms: given, name, total: has_total.then_some(total) };
    let outcome = engine.router.submit(define).await?;
    if has_total {
        load_after_counting_keys(engine, id).await?;
    }

    let mut answer = LimitAnswer::from(outcome);
    // An omitted field is 0, which means no limit. So warn only if the policy limits nothing at all.
    if (given.rate, given.cap) == (0, 0) && !has_total {
        answer.warnings = quota_zeros(Some(0), Some(0));
    }
    answer.warnings.extend(total_zeros(total));
    if answer.outcome == LimitOutcome::AlreadySatisfied {
        let stored = load(engine, id).await?;
        answer.warnings.extend(quota_differences(stored.terms, given));
        answer.warnings.extend(total_differences(Total::of(&stored)?.terms, total));
    }
    Ok(answer)
}

pub(crate) async fn update_quota_policy(engine: &EngineHandle, args: UpdateQuotaPolicy) -> EngineResult<QuotaStatus> {
    let UpdateQuotaPolicy { quota_policy_id: id, window_seconds, jitter_ms, .. } = args;
    let home = partition_of(engine, id);
    let rate = args.max_requests_per_window;
    let cap = args.max_concurrent;
    let total = OwnTerms {
        window_seconds: args.total_window_seconds,
        rate: args.total_max_requests_per_window,
        cap: args.total_max_concurrent,
    };
    let total = (total != OwnTerms::default()).then_some(total);

    let adjusted = engine.router.submit(AdjustQuota { home, id, window_seconds, rate, cap, jitter_ms, total }).await?;
    let quota: Arc<Quota> = if total.is_some() { load_after_counting_keys(engine, id).await? } else { adjusted.into() };

    // A higher limit may let waiting executions start.
    refresh_keys(engine, id, REFRESH_PAGES, has_waiters).await;
    let mut status = status(engine, &quota)?;
    status.warnings = quota_zeros(rate, cap);
    status.warnings.extend(total_zeros(total.unwrap_or_default()));
    Ok(status)
}

/// Stops or resumes a policy. A stopped policy admits no work.
async fn set_stopped(engine: &EngineHandle, id: QuotaPolicyId, stops: bool) -> EngineResult<QuotaStatus> {
    engine.router.submit(StopLimit { home: partition_of(engine, id), limit: LimitId::Quota(id), stops }).await?;
    refresh_keys(engine, id, REFRESH_PAGES, has_waiters).await;
    status(engine, &*load(engine, id).await?)
}

pub(crate) async fn stop_quota_policy(engine: &EngineHandle, args: StopQuotaPolicy) -> EngineResult<QuotaStatus> {
    set_stopped(engine, args.quota_policy_id, true).await
}

pub(crate) async fn resume_quota_policy(engine: &EngineHandle, args: ResumeQuotaPolicy) -> EngineResult<QuotaStatus> {
    set_stopped(engine, args.quota_policy_id, false).await
}

pub(crate) async fn delete_quota_policy(engine: &EngineHandle, args: DeleteQuotaPolicy) -> EngineResult<LimitOutcome> {
    let id = args.quota_policy_id;
    let outcome = engine.delete_limit(LimitId::Quota(id)).await?;
    // Visit all keys, because one that only overrides the terms has no alarm that would remove it later.
    refresh_keys(engine, id, usize::MAX, |key| has_waiters(key) || key.has_own_terms()).await;
    Ok(outcome)
}

pub(crate) async fn read_quota_policy_limits(
    engine: &EngineHandle,
    args: ReadQuotaPolicyLimits,
) -> EngineResult<QuotaLimits> {
    let quota = load(engine, args.quota_policy_id).await?;
    let mut read = QuotaLimits::default();
    read.policy = describe(engine, &quota)?;
    Ok(read)
}

pub(crate) async fn list_quota_policies(
    engine: &EngineHandle,
    args: ListQuotaPolicies,
) -> EngineResult<QuotaPolicyPage> {
    // The records of keys are stored among those of the policies, and are skipped.
    let (records, next) =
        QUOTAS.page(engine, args.cursor.map(|id| id.as_uuid()), args.limit, Quota::beyond_keys).await?;
    let mut page = QuotaPolicyPage::default();
    for quota in records {
        page.items.extend(describe(engine, &quota)?);
    }
    page.next = next.map(Into::into);
    Ok(page)
}

/// Takes a slot for an external scheduler, which returns it with `release_admission`.
pub(crate) async fn check_admission(engine: &EngineHandle, args: CheckAdmission) -> EngineResult<AdmissionOutcome> {
    let id = args.quota_policy_id;
    let execution_id = args.execution_id;
    check_partition_exists(engine, execution_id)?;
    let terms = QuotaTerms {
        window_seconds: args.window_seconds.unwrap_or(WINDOW_SECONDS_DEFAULT),
        rate: args.max_requests_per_window.unwrap_or(0),
        cap: args.max_concurrent.unwrap_or(0),
        jitter_ms: args.jitter_ms.unwrap_or(0),
    };
    engine.router.submit(TakeGuard { home: partition_of(engine, id), id, execution_id, terms }).await
}

pub(crate) async fn release_admission(engine: &EngineHandle, args: ReleaseAdmission) -> EngineResult<LimitOutcome> {
    let ReleaseAdmission { quota_policy_id: id, execution_id, rollback } = args;
    // A slot from `check_admission` has the ticket 0. A rollback also removes it from the rate limit's window.
    let effect = if rollback { Effect::RollBack(id, execution_id) } else { Effect::Release(id, execution_id, 0) };
    engine.router.submit(ApplyEffects { home: partition_of(engine, id), effects: vec![effect] }).await?;
    Ok(LimitOutcome::Released)
}

pub(crate) async fn reconcile_quota_counters(
    engine: &EngineHandle,
    args: ReconcileQuotaCounters,
) -> EngineResult<CountersReconciled> {
    QUOTAS.reconcile(engine, args.cursor, args.limit, args.dry_run).await
}
