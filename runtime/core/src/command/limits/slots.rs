//! Decides in the partition of a limit if an execution may start.

use super::books::Books;
use super::define::checked;
use super::upkeep::apply;
use crate::error::EngineError;
use crate::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use crate::partition::Partition;
use crate::record::limits::{
    AUDIT_MS, Budget, Contenders, Effect, Gate, LimitId, Quota, QuotaKey, QuotaTerms, Slot, Waiter,
};
use crate::time::TimestampMs;
use std::ops::Range;

/// Begins the cause of a refusal by the total of a quota policy.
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

    /// Describes it for an execution with this key. People do not know the id of a key's quota.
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
pub type Ruling = Result<Option<u64>, Refusal>;

/// An execution that a worker wants.
pub type Ask = (ExecutionId, Gate);

/// Returns the refusal of a spent or stopped budget. It changes nothing.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CheckBudget {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
}

impl CheckBudget {
    pub(super) fn rule(&self, books: &mut Books<'_, '_>) -> Result<Option<Refusal>, EngineError> {
        let limit = LimitId::Budget(self.id);
        let budget = books.view.named::<Budget>(&limit.key()).filter(|budget| !budget.admits());
        Ok(budget.map(|budget| Refusal { limit, cause: budget.spent().cloned().unwrap_or_default() }))
    }
}

/// Returns a slot for the next turn of an execution.
pub(super) fn next_slot(gate: Gate, now: TimestampMs) -> Slot {
    Slot { ticket: gate.turn + 1, at: now, audit_at: now.plus(AUDIT_MS) }
}

/// Counts an admission in a quota and in its total.
fn admit(books: &mut Books<'_, '_>, quota_id: QuotaPolicyId, id: ExecutionId, slot: Slot) -> Result<(), EngineError> {
    books.quota(quota_id).enter(slot.at);
    books.seat(quota_id, id, slot);
    if let Some(total) = books.total_over(quota_id)? {
        total.load.enter(slot.at);
    }
    Ok(())
}

/// An execution that wants a new slot.
#[derive(Clone, Copy)]
struct Asker {
    rank: Option<i64>,
    is_called: bool,
    /// 1 if the slot of its last lease is still on its way back.
    returning: u64,
}

impl Asker {
    /// Counts it as having asked. Returns the limit that has no room for it beside those who go first.
    fn ask(self, quota: &mut Quota, contenders: &mut Contenders, now: TimestampMs) -> Option<&'static str> {
        if let Some(rank) = self.rank.filter(|_| self.is_called) {
            contenders.count_ask(rank);
        }
        quota.called -= i64::from(self.is_called);
        quota.called_until = quota.called_until.filter(|_| quota.called > 0);
        let ahead = match self.rank {
            Some(rank) => contenders.ahead(quota, rank, self.is_called, now),
            None if self.is_called => 0,
            None => quota.head.waiting + quota.expected(now),
        };
        let free = (quota.cap() + self.returning).saturating_sub(quota.active);
        let rate = if quota.terms.rate == 0 { u64::MAX } else { quota.terms.rate };
        let left = rate.saturating_sub(quota.in_window(now));
        (free.min(left) <= ahead).then_some(if left <= free { "rate" } else { "concurrency" })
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
    /// The rank of each, from format 4 on. Without one, a woken waiter passes all others and new work none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ranks: Option<Vec<i64>>,
    /// The key of the executions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<QuotaKey>,
}

impl TakeSlots {
    pub(super) fn rule(&self, books: &mut Books<'_, '_>) -> Result<Vec<Ruling>, EngineError> {
        self.rule_on(books, 0..self.asks.len())
    }

    /// Returns the rank of the execution at a place.
    pub(super) fn rank(&self, at: usize) -> Option<i64> {
        self.ranks.as_ref()?.get(at).copied()
    }

    /// Rules on the executions at some places.
    pub(super) fn rule_on(&self, books: &mut Books<'_, '_>, places: Range<usize>) -> Result<Vec<Ruling>, EngineError> {
        if let Some(key) = &self.key {
            let (now, quota) = (books.now, books.key(self.id, key)?);
            if quota.is_stopped() {
                quota.await_waiters(now)?;
            }
        }
        if books.quota(self.id).is_stopped() {
            return Ok(vec![Err(Refusal { limit: LimitId::Quota(self.id), cause: String::new() }); places.len()]);
        }
        if books.quota(self.id).head.created_at.is_none() {
            return Ok(vec![Ok(None); places.len()]);
        }
        places.map(|at| self.take(books, self.asks[at], self.rank(at))).collect()
    }

    /// Returns the cause for which the quota or the total refuses an execution.
    fn refusal(&self, books: &mut Books<'_, '_>, asker: Asker) -> Result<Option<String>, EngineError> {
        let (now, (quota, contenders)) = (books.now, books.contenders(self.id)?);
        let own = asker.ask(quota, contenders, now);
        // The total also counts an ask that the key refuses. The room that it kept for it then goes to the next key.
        let of_total =
            books.total_over(self.id)?.and_then(|total| asker.ask(&mut total.load, &mut total.contenders, now));
        // A key with room refuses for the sake of its waiters, which in turn wait for the total.
        let Some(cause) = of_total.filter(|_| own.is_none() || books.quota(self.id).room(now) > 0) else {
            return Ok(own.map(str::to_owned));
        };
        if self.key.is_some() {
            books.quota(self.id).await_waiters(now)?;
        }
        Ok(Some(format!("{TOTAL}{cause}")))
    }

    fn take(&self, books: &mut Books<'_, '_>, (id, gate): Ask, rank: Option<i64>) -> Result<Ruling, EngineError> {
        let held = books.slots(self.id, id.partition()).1.held.get(&id).copied();
        let mut slot = next_slot(gate, books.now);
        let asker = Asker { rank, is_called: gate.called, returning: u64::from(held.is_some()) };
        if let Some(unused) = held.filter(|held| held.ticket == 0 || held.ticket > gate.turn) {
            (slot.ticket, slot.at) = (slot.ticket.max(unused.ticket), unused.at);
            books.seat(self.id, id, slot);
        } else if let Some(cause) = self.refusal(books, asker)? {
            return Ok(Err(Refusal { limit: LimitId::Quota(self.id), cause }));
        } else {
            admit(books, self.id, id, slot)?;
        }
        if let Some(rank) = rank.filter(|_| gate.called)
            && books.contenders(self.id)?.1.is_mixed()
        {
            // It may ask before its leaving is stored, and would then hold up lower priorities twice. Its waking may
            // still be lost. So it leaves only with a slot, whose audit makes it a waiter again.
            let waiter = Waiter { limit: LimitId::Quota(self.id), rank, execution_id: id, turn: gate.turn };
            apply(books, &Effect::Leave(waiter))?;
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
        /// The time until it has room, plus jitter.
        retry_after_ms: u64,
    },
    /// All slots are in use.
    ConcurrencyExceeded,
}

/// Takes a slot for an outside scheduler.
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
    pub(super) fn rule(&self, books: &mut Books<'_, '_>) -> Result<AdmissionOutcome, EngineError> {
        let (terms, now, random) = (checked(self.terms)?, books.now, books.random);
        let total = books.total_over(self.id)?.map(|total| &total.load);
        let total_frees_at = total.and_then(|total| total.rate_frees_at(now));
        let is_total_full = total.is_some_and(|total| total.room(now) == 0);
        let (quota, slots) = books.slots(self.id, self.execution_id.partition());
        if quota.head.created_at.is_none() {
            quota.terms = terms;
        }
        Ok(if slots.held.contains_key(&self.execution_id) {
            AdmissionOutcome::AlreadyAdmitted
        } else if let Some(at) = quota.rate_frees_at(now).max(total_frees_at) {
            let jitter = (random * (quota.terms.jitter_ms as f64 + 1.0)) as u64;
            AdmissionOutcome::RateExceeded { retry_after_ms: at.since(now).saturating_add(jitter) }
        } else if quota.room(now) == 0 || is_total_full {
            AdmissionOutcome::ConcurrencyExceeded
        } else {
            let slot = Slot { ticket: 0, at: now, audit_at: now.plus(quota.window_ms()) };
            admit(books, self.id, self.execution_id, slot)?;
            AdmissionOutcome::Admitted
        })
    }
}
