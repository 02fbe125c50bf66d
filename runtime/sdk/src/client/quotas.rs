//! Sets the limits of a quota policy, whether it exists or not.

use leasehold_contract::{CreateQuotaPolicyWithWarnings, Engine, EngineResult, QuotaStatus, UpdateQuotaPolicy};

/// The window of a quota policy that names none.
const WINDOW_SECONDS: u64 = 60;

both_clients!(
    impl Clients {
        /// Creates a quota policy, or gives an existing one these limits. A limit that is left out has its default.
        pub async fn put_quota(&self, quota: impl Into<CreateQuotaPolicyWithWarnings>) -> EngineResult<QuotaStatus> {
            put(super::Target::engine(&*self.target), quota.into()).await
        }
    }
);

async fn put(engine: &dyn Engine, quota: CreateQuotaPolicyWithWarnings) -> EngineResult<QuotaStatus> {
    let mut limits = UpdateQuotaPolicy::new(quota.quota_policy_id);
    limits.window_seconds = Some(quota.window_seconds.unwrap_or(WINDOW_SECONDS));
    limits.max_requests_per_window = Some(quota.max_requests_per_window);
    limits.max_concurrent = Some(quota.max_concurrent);
    limits.jitter_ms = Some(quota.jitter_ms);
    engine.create_quota_policy_with_warnings(quota).await?;
    engine.update_quota_policy(limits).await
}
