//! Implements `put_quota`, which gives a quota exactly the stated limits, whether or not it exists. The engine has only
//! separate operations to create and to update one.
//!
//! A quota's limits apply to each quota key. Its *total* is an optional limit over all keys together.

use super::Client;
use leasehold_contract::{
    CreateQuotaPolicyWithWarnings, Engine, EngineError, EngineResult, QuotaStatus, UpdateQuotaPolicyWithTotal,
};

/// The window of a quota policy that names none.
const WINDOW_SECONDS: u64 = 60;

impl Client {
    /// Creates a quota policy, or gives an existing one these limits. A limit that is left out has its default, so
    /// leaving out the total over all keys removes that total. A quota without any limit is refused, and so is a
    /// total of 0. To block all work, call the engine's `stop_quota_policy`.
    ///
    /// To change only some limits, call the engine's `update_quota_policy_with_total` with an
    /// `UpdateQuotaPolicyWithTotal`.
    ///
    /// If you call this at startup, every restart overwrites the limits that an operator has changed. To keep an
    /// existing quota's limits, call `create_quota_policy_with_warnings` on `client.engine()`. Updating a quota
    /// keeps the overrides of its keys, deleting it deletes them, and stopping it stops all keys.
    ///
    /// A rate counts each start of a handler. A step's retry counts only if the workflow parks during the backoff,
    /// and retries inside an HTTP library never count. An execution counts toward the concurrency limit only while
    /// it runs. After a cancellation or a timeout, it keeps counting until the handler has stopped or its lease has
    /// expired.
    ///
    /// When a quota has capacity again, waiting executions start by priority, and then roughly oldest first.
    /// Executions of a low priority also get a turn once they have waited a long time. The total rate uses the
    /// quota's time window by default. When the total is reached, the keys take equal turns to start work of the
    /// same priority, so one customer's backlog does not block the others.
    pub async fn put_quota(&self, quota: impl Into<CreateQuotaPolicyWithWarnings>) -> EngineResult<QuotaStatus> {
        put(self.engine(), quota.into()).await
    }
}

/// Refuses a 0 that is meant to allow nothing, because the engine reads it as no limit.
fn check(quota: &CreateQuotaPolicyWithWarnings) -> EngineResult<()> {
    let totals = [quota.total_max_concurrent, quota.total_max_requests_per_window];
    let limits_nothing = quota.max_concurrent == 0 && quota.max_requests_per_window == 0 && totals == [None, None];
    if limits_nothing || totals.contains(&Some(0)) {
        return Err(EngineError::invalid_input(
            "a quota's limit must be at least 1; to block all work, run `leasehold quota stop`",
        ));
    }
    Ok(())
}

/// Creates the quota unless it exists, sets its limits, and then removes any total that `quota` leaves out.
async fn put(engine: &dyn Engine, quota: CreateQuotaPolicyWithWarnings) -> EngineResult<QuotaStatus> {
    check(&quota)?;
    let mut limits = UpdateQuotaPolicyWithTotal::new(quota.quota_policy_id);
    limits.window_seconds = Some(quota.window_seconds.unwrap_or(WINDOW_SECONDS));
    limits.max_requests_per_window = Some(quota.max_requests_per_window);
    limits.max_concurrent = Some(quota.max_concurrent);
    limits.jitter_ms = Some(quota.jitter_ms);
    limits.total_max_concurrent = quota.total_max_concurrent;
    limits.total_max_requests_per_window = quota.total_max_requests_per_window;
    limits.total_window_seconds = quota.total_max_requests_per_window.map(|_| quota.total_window_seconds.unwrap_or(0));

    engine.create_quota_policy_with_warnings(quota).await?;
    let mut status = engine.update_quota_policy_with_total(limits.clone()).await?;

    // A total is removed by setting it to 0. An older server refuses these fields, so they are sent only if a total
    // exists.
    let Some(total) = &status.total else { return Ok(status) };
    let lift = |given: Option<u64>, stored: u64| (given.is_none() && stored > 0).then_some(0);
    let mut lifted = UpdateQuotaPolicyWithTotal::new(limits.quota_policy_id);
    lifted.total_max_concurrent = lift(limits.total_max_concurrent, total.max_concurrent);
    lifted.total_max_requests_per_window = lift(limits.total_max_requests_per_window, total.max_requests_per_window);
    if lifted.total_max_concurrent.or(lifted.total_max_requests_per_window).is_some() {
        status.total = engine.update_quota_policy_with_total(lifted).await?.total;
    }
    Ok(status)
}
