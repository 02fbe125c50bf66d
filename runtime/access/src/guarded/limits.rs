//! Keeps tenants' reports and reservations in a budget apart, and lists only a confined caller's own limits.
//!
//! A *tenant*, or *confined* caller, is restricted to one namespace. Several tenants may share a budget, and none may
//! learn of the budgets and quotas that are not assigned to it.

use super::Checked;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use leasehold_contract as c;
use leasehold_contract::{
    BudgetPage, EngineError, EngineResult, GetBudgetStatus, ListBudgets, ListQuotaPolicies, QuotaPolicyPage,
    ReadQuotaPolicyLimits,
};
use leasehold_core::command::KIND_BYTES_MAX;
use sha2::{Digest, Sha256};

/// Implements an operation that charges a budget, and its `_with_warnings` form. The closure selects the idempotency
/// key or reservation key in the arguments.
macro_rules! spending {
    ($($name:ident($args:ident) $warning:ident($wrapped:ident) |$given:ident| $key:expr;)*) => {$(
        pub(super) async fn $name(&self, mut $given: c::$args) -> EngineResult<c::UsageOutcome> {
            self.namespace_key($key);
            self.engine().$name($given).await
        }

        pub(super) async fn $warning(&self, args: c::$wrapped) -> EngineResult<c::UsageAnswer> {
            let mut $given = c::$args::from(args);
            self.namespace_key($key);
            self.engine().$warning($given.into()).await
        }
    )*};
}

impl Checked {
    /// Replaces the key of a report or a reservation with one that no other namespace can send.
    ///
    /// All users of a budget share one space of keys, so a tenant could otherwise settle another worker's reservation.
    fn namespace_key(&self, key: Option<&mut String>) {
        // Leave invalid keys unchanged. The engine treats an empty key as absent, and rejects the others.
        let is_key = |key: &&mut String| (1..=KIND_BYTES_MAX).contains(&key.len()) && !key.contains('\0');
        if let (Some(own), Some(key)) = (self.caller.confinement(), key.filter(is_key)) {
            *key = format!("{own}:{}", URL_SAFE_NO_PAD.encode(Sha256::digest(key.as_bytes())));
        }
    }

    spending! {
        report_usage(ReportUsage) report_usage_with_warnings(ReportUsageWithWarnings) |args| args.dedup_key.as_mut();
        report_usage_admin(ReportUsageAdmin) report_usage_admin_with_warnings(ReportUsageAdminWithWarnings)
            |args| args.dedup_key.as_mut();
        record_spend(RecordSpend) record_spend_with_warnings(RecordSpendWithWarnings)
            |args| args.idempotency_key.as_mut();
        reserve_budget(ReserveBudget) reserve_budget_with_warnings(ReserveBudgetWithWarnings)
            |args| Some(&mut args.key);
        settle_budget(SettleBudget) settle_budget_with_warnings(SettleBudgetWithWarnings) |args| Some(&mut args.key);
    }

    /// Lists the budgets. A confined caller gets a page that is built from its own budgets, without any that were
    /// deleted.
    pub(super) async fn list_budgets(&self, args: ListBudgets) -> EngineResult<BudgetPage> {
        if self.caller.confinement().is_none() {
            return self.engine().list_budgets(args).await;
        }
        let mut page = BudgetPage::default();
        let limit = super::lists::page_length(args.limit, 100)?;
        for &budget_id in self.caller.permissions().budget_ids.iter().filter(|id| Some(**id) > args.cursor) {
            if page.items.len() == limit {
                page.next = page.items.last().map(|last| last.budget_id);
                break;
            }
            match self.engine().get_budget_status(GetBudgetStatus { budget_id }).await {
                Err(EngineError::NotFound { .. }) => {}
                status => page.items.push(status?),
            }
        }
        Ok(page)
    }

    /// Lists the quota policies. A confined caller has at most one.
    pub(super) async fn list_quota_policies(&self, args: ListQuotaPolicies) -> EngineResult<QuotaPolicyPage> {
        if self.caller.confinement().is_none() {
            return self.engine().list_quota_policies(args).await;
        }
        // The limit is only validated, because one item fits into any page.
        super::lists::page_length(args.limit, 100)?;
        let mut page = QuotaPolicyPage::default();
        if let Some(quota_policy_id) = self.caller.permissions().quota_policy_id.filter(|id| Some(*id) > args.cursor) {
            let read = self.engine().read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id }).await?;
            page.items.extend(read.policy);
        }
        Ok(page)
    }
}
