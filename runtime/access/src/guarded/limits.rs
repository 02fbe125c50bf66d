//! Checks the calls on budgets and quotas for a [confined caller](crate#terms).
//!
//! Several tenants may share a budget, so the keys of their usage reports and reservations are kept apart. No tenant
//! may learn of the budgets and quotas that are not assigned to it, so its lists show only its own.

use super::Checked;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use leasehold_contract::{
    BudgetPage, EngineError, EngineResult, GetBudgetStatus, ListBudgets, ListQuotaPolicies, QuotaPolicyPage,
    ReadQuotaPolicyLimits, RecordSpend, ReportUsage, ReportUsageAdmin, ReserveBudget, SettleBudget, UsageAnswer,
};
use leasehold_core::command::KIND_BYTES_MAX;
use sha2::{Digest, Sha256};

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

    pub(super) async fn report_usage(&self, mut args: ReportUsage) -> EngineResult<UsageAnswer> {
        self.namespace_key(args.dedup_key.as_mut());
        self.engine().report_usage(args).await
    }

    pub(super) async fn report_usage_admin(&self, mut args: ReportUsageAdmin) -> EngineResult<UsageAnswer> {
        self.namespace_key(args.dedup_key.as_mut());
        self.engine().report_usage_admin(args).await
    }

    pub(super) async fn record_spend(&self, mut args: RecordSpend) -> EngineResult<UsageAnswer> {
        self.namespace_key(args.idempotency_key.as_mut());
        self.engine().record_spend(args).await
    }

    pub(super) async fn reserve_budget(&self, mut args: ReserveBudget) -> EngineResult<UsageAnswer> {
        self.namespace_key(Some(&mut args.key));
        self.engine().reserve_budget(args).await
    }

    pub(super) async fn settle_budget(&self, mut args: SettleBudget) -> EngineResult<UsageAnswer> {
        self.namespace_key(Some(&mut args.key));
        self.engine().settle_budget(args).await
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
