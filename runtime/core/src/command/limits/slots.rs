//! Decides, in the partition of a [budget or quota policy](crate::record::limits), whether an execution may start.
//!
//! A quota admits an execution by storing a slot and returning the slot's ticket, which the claim then presents (see
//! `admission`). Capacity is held back for waiting executions that rank ahead by priority and age, so new work cannot
//! overtake them.
//!
//! `contenders` counts the waiting executions by priority. In this file's names, to call a waiter is to wake it.

use super::define::checked;
use super::maintenance::apply;
use super::records::LimitRecords;
use crate::error::EngineError;
use crate::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use crate::partition::Partition;
use crate::record::limits::{
    AUDIT_MS, AdmissionState, Budget, Contenders, Effect, LimitId, Quota, QuotaKey, QuotaTerms, Slot, Waiter,
};
use crate::time::TimestampMs;
use std::ops::Range;

/// The prefix of `Refusal::cause` when the policy's total across all keys refused.
const TOTAL: &str = "total ";

/// The reason why a limit keeps an execution from starting.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Refusal {
    /// The limit.
    pub limit: LimitId,
    /// The dimension of a budget, `rate`, `concurrency`, `total rate` or `total concurrency`. A stopped limit has none.
    pub cause: String,
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.limit {
            LimitId::Budget(id) if self.cause.is_empty() => write!(f, "budget {id} is stopped"),
            LimitId::Quota(id) if self.cause.is_empty() => write!(f, "quota policy {id} is stopped"),
            LimitId::Budget(id) => write!(f, "budget {id} is out of {}", self.cause),
            LimitId::Quota(id) => write!(f, "quota policy {id} is at its {} limit", self.cause),
        }
    }
}

impl Refusal {
    /// Returns true if a window of a quota policy is full.
    pub(super) fn is_by_rate(&self) -> bool {
        matches!(self.limit, LimitId::Quota(_)) && self.cause.trim_start_matches(TOTAL) == "rate"
    }

    /// Formats the refusal with the key's name, because users do not know the derived id of a key's quota.
    pub(super) fn for_key(&self, key: Option<QuotaKey>) -> String {
        match key.filter(|_| matches!(self.limit, LimitId::Quota(_))) {
            Some(key) if self.cause.is_empty() || self.cause.starts_with(TOTAL) => {
                Self { limit: LimitId::Quota(key.policy_id), cause: self.cause.clone() }.to_string()
            }
            Some(key) => format!("{key} is at its {} limit", self.cause),
            None => self.to_string(),
        }
    }
}

/// An admission, with the ticket of its slot if it has one, or a refusal.
pub type AdmissionResult = Result<Option<u64>, Refusal>;

/// An execution that a worker wants to claim, with its admission state.
pub type Ask = (ExecutionId, AdmissionState);

/// Returns the refusal of a spent or stopped budget. It changes nothing.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CheckBudget {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
}

impl CheckBudget {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Option<Refusal>, EngineError> {
        let limit = LimitId::Budget(self.id);
        let budget = records.view.named::<Budget>(&limit.key()).filter(|budget| !budget.admits());
        Ok(budget.map(|budget| Refusal { limit, cause: budget.spent().cloned().unwrap_or_default() }))
    }
}

/// Returns a slot with the execution's next valid ticket.
pub(super) fn next_slot(admission: AdmissionState, now: TimestampMs) -> Slot {
    Slot { ticket: admission.turn + 1, at: now, audit_at: now.plus(AUDIT_MS) }
}

/// Counts an admission in a quota and in its total.
fn admit(
    records: &mut LimitRecords<'_, '_>,
    quota_id: QuotaPolicyId,
    id: ExecutionId,
    slot: Slot,
) -> Result<(), EngineError> {
    records.quota(quota_id).enter(slot.at);
    records.seat(quota_id, id, slot);
    if let Some(total) = records.total_over(quota_id)? {
        total.load.enter(slot.at);
    }
    Ok(())
}

/// An execution that wants a new slot.
#[derive(Clone, Copy)]
struct Candidate {
    /// Its position in the queue, by priority and age, if the request has ranks.
    rank: Option<i64>,
    /// True if it was waiting and the quota woke it.
    was_woken: bool,
    /// 1 if its previous lease's slot has not been released yet, otherwise 0. It may reuse that slot.
    returning: u64,
}

impl Candidate {
    /// Records the request, and checks whether capacity remains after the executions ahead of this one.
    ///
    /// Returns `None` if it does, and otherwise the name of the limit that refuses: `rate` or `concurrency`.
    fn ask(self, quota: &mut Quota, contenders: &mut Contenders, now: TimestampMs) -> Option<&'static str> {
        if let Some(rank) = self.rank.filter(|_| self.was_woken) {
            contenders.count_ask(rank);
        }
        // This execution has now answered its wake-up, so the quota no longer holds capacity for it.
        quota.called -= i64::from(self.was_woken);
        quota.called_until = quota.called_until.filter(|_| quota.called > 0);

        // Admit the candidate only if capacity remains after everyone ahead of it. With 3 free slots and 3 waiters
        // ahead, it is refused.
        let ahead = match self.rank {
            Some(rank) => contenders.ahead(quota, rank, self.was_woken, now),
            None if self.was_woken => 0,
            None => quota.head.waiting + quota.expected(now),
        };

        let free = (quota.cap() + self.returning).saturating_sub(quota.active);
        // A rate of 0 means no limit.
        let rate = if quota.terms.rate == 0 { u64::MAX } else { quota.terms.rate };
        let rate_left = rate.saturating_sub(quota.in_window(now));
        let is_refused = free.min(rate_left) <= ahead;
        is_refused.then_some(if rate_left <= free { "rate" } else { "concurrency" })
    }
}

/// Takes a slot for each execution for which a quota policy has room.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TakeSlots {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy, or the quota of `key`.
    pub id: QuotaPolicyId,
    /// The executions, best first.
    pub asks: Vec<Ask>,
    /// The rank of each. Without ranks, a woken waiter goes first and new work goes last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ranks: Option<Vec<i64>>,
    /// The key of the executions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<QuotaKey>,
}

impl TakeSlots {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Vec<AdmissionResult>, EngineError> {
        self.rule_on(records, 0..self.asks.len())
    }

    /// Returns the rank of `asks[at]`.
    pub(super) fn rank(&self, at: usize) -> Option<i64> {
        self.ranks.as_ref()?.get(at).copied()
    }

    /// Admits or refuses each execution in `asks[indexes]`.
    pub(super) fn rule_on(
        &self,
        records: &mut LimitRecords<'_, '_>,
        indexes: Range<usize>,
    ) -> Result<Vec<AdmissionResult>, EngineError> {
        // A stopped key refuses everything. Keep its record until the refused executions have registered as waiters.
        if let Some(key) = &self.key {
            let now = records.now;
            let quota = records.key(self.id, key)?;
            if quota.is_stopped() {
                quota.await_waiters(now)?;
            }
        }

        if records.quota(self.id).is_stopped() {
            return Ok(vec![Err(Refusal { limit: LimitId::Quota(self.id), cause: String::new() }); indexes.len()]);
        }
        if records.quota(self.id).head.created_at.is_none() {
            // An undefined policy limits nothing, so no slot is needed.
            return Ok(vec![Ok(None); indexes.len()]);
        }
        indexes.map(|at| self.take(records, self.asks[at], self.rank(at))).collect()
    }

    /// Returns the cause for which the quota or the total refuses an execution.
    fn refusal(&self, records: &mut LimitRecords<'_, '_>, candidate: Candidate) -> Result<Option<String>, EngineError> {
        let now = records.now;
        let (quota, contenders) = records.contenders(self.id)?;
        let own_cause = candidate.ask(quota, contenders, now);
        // Ask the total even if the key refuses, so capacity held for this execution passes to the next key.
        let total_cause =
            records.total_over(self.id)?.and_then(|total| candidate.ask(&mut total.load, &mut total.contenders, now));

        // If both refuse, report the key's own limit only if the key is really full. A key with capacity has refused
        // only because of its waiters, which wait for the total, so then the total is the cause.
        let Some(cause) = total_cause else { return Ok(own_cause.map(str::to_owned)) };
        if own_cause.is_some() && records.quota(self.id).room(now) == 0 {
            return Ok(own_cause.map(str::to_owned));
        }
        if self.key.is_some() {
            records.quota(self.id).await_waiters(now)?;
        }
        Ok(Some(format!("{TOTAL}{cause}")))
    }

    /// Admits or refuses one execution.
    fn take(
        &self,
        records: &mut LimitRecords<'_, '_>,
        (id, admission): Ask,
        rank: Option<i64>,
    ) -> Result<AdmissionResult, EngineError> {
        let held = records.slots(self.id, id.partition()).1.held.get(&id).copied();
        let mut slot = next_slot(admission, records.now);
        let candidate = Candidate { rank, was_woken: admission.called, returning: u64::from(held.is_some()) };

        // Ticket 0 comes from `check_admission`. A ticket above `turn` has not been presented by a claim yet.
        if let Some(unused) = held.filter(|held| held.ticket == 0 || held.ticket > admission.turn) {
            // An earlier request or `check_admission` took this slot. Reuse it without counting a second admission.
            slot.ticket = slot.ticket.max(unused.ticket);
            slot.at = unused.at;
            records.seat(self.id, id, slot);
        } else if let Some(cause) = self.refusal(records, candidate)? {
            return Ok(Err(Refusal { limit: LimitId::Quota(self.id), cause }));
        } else {
            admit(records, self.id, id, slot)?;
        }

        if let Some(rank) = rank
            && admission.called
            && records.contenders(self.id)?.1.is_mixed()
        {
            // Executions of several priorities are waiting (`is_mixed`), and this one was among them. Remove its waiter
            // now, or it could hold up lower priorities twice: as a waiter and with its slot. This is safe only once it
            // has a slot: if its wake-up is lost, the slot's audit makes it wait again.
            let waiter = Waiter { limit: LimitId::Quota(self.id), rank, execution_id: id, turn: admission.turn };
            apply(records, &Effect::Leave(waiter))?;
        }
        Ok(Ok(Some(slot.ticket)))
    }
}

/// Outcome of `check_admission`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum AdmissionOutcome {
    /// This call took a slot.
    Admitted,
    /// The execution has a slot already.
    AlreadyAdmitted,
    /// The window is full.
    RateExceeded {
        /// The time until capacity is available, plus jitter.
        retry_after_ms: u64,
    },
    /// All slots are in use.
    ConcurrencyExceeded,
}

/// Takes a slot for an external scheduler (`check_admission`). Such a slot has ticket 0.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TakeGuard {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The limits that apply while the policy has no definition.
    pub terms: QuotaTerms,
}

impl TakeGuard {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<AdmissionOutcome, EngineError> {
        let terms = checked(self.terms)?;
        let now = records.now;
        let random = records.random;
        let total = records.total_over(self.id)?.map(|total| &total.load);
        let total_frees_at = total.and_then(|total| total.rate_frees_at(now));
        let is_total_full = total.is_some_and(|total| total.room(now) == 0);
        let (quota, slots) = records.slots(self.id, self.execution_id.partition());
        if quota.head.created_at.is_none() {
            quota.terms = terms;
        }

        Ok(if slots.held.contains_key(&self.execution_id) {
            AdmissionOutcome::AlreadyAdmitted
        } else if let Some(at) = quota.rate_frees_at(now).max(total_frees_at) {
            // Adding 1 makes the jitter range from 0 to `jitter_ms` inclusive.
            let jitter = (random * (quota.terms.jitter_ms as f64 + 1.0)) as u64;
            AdmissionOutcome::RateExceeded { retry_after_ms: at.since(now).saturating_add(jitter) }
        } else if quota.room(now) == 0 || is_total_full {
            AdmissionOutcome::ConcurrencyExceeded
        } else {
            let slot = Slot { ticket: 0, at: now, audit_at: now.plus(quota.window_ms()) };
            admit(records, self.id, self.execution_id, slot)?;
            AdmissionOutcome::Admitted
        })
    }
}
