//! Chooses calls on budgets and quota policies.

use super::Chooser;
use crate::arguments;
use crate::call::Call;
use leasehold_contract as c;
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, LeaseEpoch, QuotaPolicyId};
use std::collections::BTreeMap;
use uuid::Uuid;

impl Chooser<'_> {
    /// Chooses a few calls on one budget and one quota policy.
    ///
    /// A program that overrules also claims attached executions. They end within the step, since timers of two partitions
    /// have no order.
    pub(super) fn limiting(&self) -> Vec<Call> {
        let dice = self.dice;
        let uuid = Uuid::from_u128(dice.pick(&[1, 1, 1, 2]));
        let attached = if self.profile.overrules && self.profile.flows > 0 { dice.below(3) } else { 0 };
        let mut spender = ExecutionId::from_parts(0, Uuid::from_u128(dice.pick(&[1, 2, 3])));
        let (mut calls, mut ends) = (vec![self.limit_call(uuid, spender, dice.below(2))], Vec::new());
        if attached > 0 {
            // A create is refused unless both of its limits exist.
            calls.extend([0, 1].map(|roll| self.limit_call(uuid, spender, roll)));
        }
        for _ in 0..attached {
            let mut args = arguments::create(dice, self.now, &self.profile.partitions);
            let key = dice.pick(&["", r#","quota_key":"a""#, r#","quota_key":"ä b""#]);
            let policy = format!(r#"{{"budget_ids":["{uuid}"],"quota_policy_id":"{uuid}","max_replay_count":0{key}}}"#);
            (args.policy_json, args.idempotency_key, args.lane_id) =
                (Some(policy.into()), None, LaneId::new("limited"));
            spender = args.execution_id;
            let claim = c::IssueGrantAndClaim {
                execution_id: spender,
                lane_id: args.lane_id.clone(),
                lease_id: dice.uuid().into(),
                attempt_id: dice.uuid().into(),
                lease_duration_ms: 1000,
            };
            calls.extend([args.into(), claim.into(), self.limit_call(uuid, spender, 8)]);
            ends.push(crate::ending::cancel(spender));
        }
        calls.extend((0..3).map(|_| self.limit_call(uuid, spender, dice.below(30))));
        calls.extend(ends);
        calls
    }

    fn limit_call(&self, uuid: Uuid, execution_id: ExecutionId, roll: u64) -> Call {
        let (dice, budget_id, quota_policy_id) = (self.dice, BudgetId::from(uuid), QuotaPolicyId::from(uuid));
        let amounts = |most| BTreeMap::from([(dice.pick(&["tokens", "tokens", "größe"]).to_owned(), dice.below(most))]);
        let key = dice.pick(&["", "a", "A", "ä b"]).to_owned();
        let stop_work = dice.pick(&[c::StopWork::None, c::StopWork::Suspend, c::StopWork::Fail]);
        let call = match roll {
            0 => c::CreateBudget {
                hard_limits: amounts(6),
                soft_limits: amounts(3),
                reset_interval_ms: dice.pick(&[0, 0, 5, 9000]),
                stop_work,
                ..c::CreateBudget::new(budget_id)
            }
            .into(),
            1 => c::CreateQuotaPolicy {
                window_seconds: Some(dice.below(9)),
                max_requests_per_window: dice.below(3),
                max_concurrent: dice.below(3),
                ..c::CreateQuotaPolicy::new(quota_policy_id)
            }
            .into(),
            2 => c::UpdateBudget { hard_limits: amounts(9), ..c::UpdateBudget::new(budget_id) }.into(),
            3 => c::DeleteBudget { budget_id }.into(),
            4 => c::GetBudgetStatus { budget_id }.into(),
            5 => c::ReadBudgetUsageAndLimits { budget_id }.into(),
            6 => c::ListBudgets { cursor: None, limit: Some(dice.pick(&[0, 1, 9])) }.into(),
            7 => c::ResetBudget { budget_id }.into(),
            8 => c::ReportUsage::new(budget_id, execution_id, LeaseEpoch(1), amounts(5)).into(),
            9 => c::ReportUsageAdmin { budget_id, dimensions: amounts(5), dedup_key: Some(key) }.into(),
            10 => c::RecordSpend::new(budget_id, execution_id, amounts(5)).into(),
            11 => c::ReleaseBudget { budget_id, execution_id }.into(),
            12 => c::ReserveBudget { ttl_ms: Some(4000), ..c::ReserveBudget::new(budget_id, key, amounts(5)) }.into(),
            13 => c::SettleBudget::new(budget_id, key, amounts(9)).into(),
            14 => c::ReconcileBudgetCounters { cursor: None, limit: None, dry_run: true }.into(),
            15 => c::UpdateQuotaPolicy {
                max_concurrent: Some(dice.below(3)),
                ..c::UpdateQuotaPolicy::new(quota_policy_id)
            }
            .into(),
            16 => c::DeleteQuotaPolicy { quota_policy_id }.into(),
            17 => c::ReadQuotaPolicyLimits { quota_policy_id }.into(),
            18 => c::ListQuotaPolicies::default().into(),
            19 => c::CheckAdmission {
                quota_policy_id,
                execution_id,
                window_seconds: None,
                max_requests_per_window: None,
                max_concurrent: None,
                jitter_ms: None,
            }
            .into(),
            20 => c::ReleaseAdmission { quota_policy_id, execution_id, rollback: dice.one_in(2) }.into(),
            21 => c::StopBudget::new(budget_id).into(),
            22 => c::ResumeBudget::new(budget_id).into(),
            23 => c::StopQuotaPolicy::new(quota_policy_id).into(),
            24 => c::ResumeQuotaPolicy::new(quota_policy_id).into(),
            25 => {
                let mut args = c::SetQuotaKey::new(quota_policy_id, key);
                (args.max_concurrent, args.window_seconds) =
                    (Some(dice.below(3)), dice.pick(&[None, Some(0), Some(5)]));
                args.into()
            }
            26 => c::UnsetQuotaKey::new(quota_policy_id, key).into(),
            27 => c::ReadQuotaKey::new(quota_policy_id, key).into(),
            28 => c::ListQuotaKeys::new(quota_policy_id).into(),
            _ => c::ReconcileQuotaCounters { cursor: None, limit: None, dry_run: true }.into(),
        };
        if dice.one_in(3) {
            extended(call, dice.pick(&[None, None, Some("*/7 * * * * *"), Some("0 0 30 2 *")]))
        } else {
            call
        }
    }
}

/// Adds a calendar or a total to a call that takes one.
fn extended(call: Call, reset_cron: Option<&str>) -> Call {
    match call {
        Call::CreateBudget(mut args) => {
            args.reset_cron = reset_cron.map(str::to_owned);
            args.into()
        }
        Call::UpdateBudget(mut args) => {
            args.reset_cron = reset_cron.map(str::to_owned);
            args.into()
        }
        Call::CreateQuotaPolicy(mut args) => {
            args.total_max_requests_per_window = reset_cron.map(|_| 2);
            args.into()
        }
        Call::UpdateQuotaPolicy(mut args) => {
            args.total_max_concurrent = args.max_concurrent.take();
            args.into()
        }
        other => other,
    }
}
