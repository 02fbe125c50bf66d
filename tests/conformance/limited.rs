//! Makes one budget and one quota policy for a case, and uses them.

use crate::case::Case;
use leasehold_contract::{AdmissionOutcome, BudgetStatus, LimitOutcome, QuotaKeyStatus, QuotaStatus, UsageOutcome};
use leasehold_core::ids::ExecutionId;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

/// The id of both.
pub const ID: Uuid = Uuid::from_u128(77);

/// Reads arguments from their JSON. Those with the id of a budget or a quota policy get [`ID`].
pub fn with<A: DeserializeOwned>(mut fields: Value) -> A {
    for name in ["budget_id", "quota_policy_id"] {
        fields.as_object_mut().unwrap().entry(name).or_insert(json!(ID));
    }
    serde_json::from_value(fields).unwrap()
}

/// Returns arguments without optional fields.
pub fn plain<A: DeserializeOwned>() -> A {
    with(json!({}))
}

/// Creates the budget with limits on `tokens`.
pub async fn budget(case: &Case, hard: u64, soft: u64) {
    let args = with(json!({"hard_limits": {"tokens": hard}, "soft_limits": {"tokens": soft}}));
    assert_eq!(case.engine.create_budget(args).await.unwrap().outcome, LimitOutcome::Created);
}

/// Creates a budget and a quota policy with this id, which limit nothing.
pub async fn unlimited(case: &Case, id: Uuid) -> Uuid {
    case.engine.create_budget(with(json!({"budget_id": id}))).await.unwrap();
    case.engine.create_quota_policy(with(json!({"quota_policy_id": id}))).await.unwrap();
    id
}

pub async fn status(case: &Case) -> BudgetStatus {
    case.engine.get_budget_status(plain()).await.unwrap()
}

/// Returns the used and the reserved tokens.
pub async fn tokens(case: &Case) -> [u64; 2] {
    let status = status(case).await;
    [status.usage, status.reserved].map(|amounts| amounts.get("tokens").copied().unwrap_or(0))
}

pub async fn report(case: &Case, tokens: u64, key: &str) -> UsageOutcome {
    case.engine
        .report_usage_admin(with(json!({"dimensions": {"tokens": tokens}, "dedup_key": key})))
        .await
        .unwrap()
        .outcome
}

/// Records tokens, and twice as many cents.
pub async fn spend(case: &Case, id: ExecutionId, tokens: u64, key: &str) -> UsageOutcome {
    let args =
        json!({"execution_id": id, "dimensions": {"tokens": tokens, "cents": 2 * tokens}, "idempotency_key": key});
    case.engine.record_spend(with(args)).await.unwrap().outcome
}

/// Returns the arguments of a reservation or a settlement.
pub fn keyed<A: DeserializeOwned>(tokens: u64, key: &str) -> A {
    with(json!({"dimensions": {"tokens": tokens}, "key": key}))
}

/// Returns arguments about an execution.
pub fn about<A: DeserializeOwned>(id: ExecutionId) -> A {
    with(json!({"execution_id": id}))
}

pub fn soft(current_usage: u64, soft_limit: u64) -> UsageOutcome {
    UsageOutcome::SoftBreach { dimension: "tokens".to_owned(), current_usage, soft_limit }
}

pub fn hard(current_usage: u64, hard_limit: u64) -> UsageOutcome {
    UsageOutcome::HardBreach { dimension: "tokens".to_owned(), current_usage, hard_limit }
}

/// Creates the quota policy with a window of a minute.
pub async fn quota(case: &Case, rate: u64, cap: u64) {
    let args = with(json!({"window_seconds": 60, "max_requests_per_window": rate, "max_concurrent": cap}));
    assert_eq!(case.engine.create_quota_policy(args).await.unwrap().outcome, LimitOutcome::Created);
}

pub async fn load(case: &Case) -> QuotaStatus {
    case.engine.read_quota_policy_limits(plain()).await.unwrap().policy.unwrap()
}

pub async fn admit(case: &Case, id: ExecutionId) -> AdmissionOutcome {
    case.engine.check_admission(about(id)).await.unwrap()
}

/// Returns arguments about one key of the quota policy.
pub fn of_key<A: DeserializeOwned>(key: &str) -> A {
    with(json!({"key": key}))
}

/// Gives a key a concurrency of its own.
pub async fn own_cap(case: &Case, key: &str, cap: u64) -> QuotaKeyStatus {
    case.engine.set_quota_key(with(json!({"key": key, "max_concurrent": cap}))).await.unwrap()
}

/// Creates an execution of a key and claims it. Returns false if its limit makes it wait.
pub async fn starts(case: &Case, key: &str) -> bool {
    let policy = json!({"quota_policy_id": ID, "quota_key": key}).to_string();
    let id = case.created(|args| args.policy_json = Some(policy.into())).await;
    let claimed = case.engine.issue_grant_and_claim(case.seize(id)).await;
    claimed.inspect_err(|error| assert_eq!(error.code(), "execution_not_eligible")).is_ok()
}
