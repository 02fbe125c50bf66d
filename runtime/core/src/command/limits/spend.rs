//! Checks amounts against a [budget](crate::record::limits) and counts them, in one atomic step.
//!
//! A call reports usage, reserves an amount, or settles a reservation with the amount that was really spent. A counted
//! call with a key leaves a receipt for a day, which makes retries idempotent. A ledger records what one execution
//! spent, so that it can be refunded.
//!
//! A report or reservation that would exceed a hard limit is rejected whole. A settlement cannot be rejected, because
//! the money is already spent. With a limit of 100 and a usage of 90, settling 30 raises the usage to 100 and records
//! 20 as refused. It also *closes* the budget, which blocks new starts until those 20 would fit.
//!
//! A budget's `generation` grows when it is deleted, which invalidates its receipts, reservations and ledgers. A reset
//! only raises `reset_count`. Ledgers store that count as their `Period`, so that older spending is not refunded.
//!
//! If the budget does not exist, the outcome depends on the call:
//!
//! * A reservation is refused. An execution is told to try again, so that it resumes once the budget is created.
//! * A reservation from a deleted budget succeeds, because deleting a budget lifts its limits.
//! * Reports and settlements always count, because that money is already spent.
//!
//! A report that would exceed the hard limit of one dimension counts no amount at all. A settlement is not a breach if
//! it is within the reserved amount.
//!
//! A stop order ends the lease of an execution that has breached the budget (see `stop.rs`).

use super::breach::HardBreach;
use super::define::check_dimensions;
use super::records::{DAY_MS, LimitRecords, ledger_expiry, replace};
use super::reservations;
use super::spending::{Counted, SpendBudget, Spending, UsageOutcome};
use crate::error::{EngineError, Entity};
use crate::ids::ExecutionId;
use crate::log::Notice;
use crate::record::Extensions;
use crate::record::limits::{About, Amounts, Budget, Ledger, LimitId, Period, Receipt, Reservation, add};
use crate::text;
use crate::time::TimestampMs;

/// The lifetime of a reservation if the caller gives none.
const DEFAULT_RESERVATION_MS: u64 = 600_000;

// The prefixes of receipt names. They are stored, so they must not change. `track_refusal` builds a fourth one.
const REPORT_RECEIPT: &str = "r";
const SETTLEMENT_RECEIPT: &str = "s";
const BREACH_RECEIPT: &str = "b";

/// The suggested retry delay for a reservation that is refused only because of other reservations.
const RETRY_MS: u64 = 1000;

/// The suggested retry delay for a reservation from a budget that does not exist.
const MISSING_RETRY_MS: u64 = 5000;

/// Warns about calls that are probably mistakes, such as an unknown budget or a dimension without a limit.
///
/// `waits` is true if the response tells the caller to try again later.
fn warnings(budget: &Budget, amounts: &Amounts, waits: bool) -> Vec<String> {
    let id = budget.id;
    let terms = &budget.terms;
    if budget.head.created_at.is_none() {
        let effect = if waits { "the reservation waits; create it, or correct its name" } else { "it limits nothing" };
        return vec![format!("budget {id} does not exist, so {effect}")];
    }
    let is_unlimited =
        |name: &&String| !terms.hard_limits.contains_key(*name) && !terms.soft_limits.contains_key(*name);
    let unlimited = amounts.keys().filter(is_unlimited).map(|name| format!("budget {id} has no limit on {name}"));
    unlimited.chain(budget.is_stopped().then(|| format!("budget {id} is stopped"))).collect()
}

impl SpendBudget {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Box<Counted>, EngineError> {
        let counted = self.apply(records)?;
        let warnings = warnings(records.budget(self.id), &self.amounts, counted.retry_at.is_some());
        Ok(Box::new(Counted { warnings, ..counted }))
    }

    /// Decides the call: skips a retry, looks for a hard breach, and then reserves, counts or refuses the amounts.
    fn apply(&self, records: &mut LimitRecords<'_, '_>) -> Result<Counted, EngineError> {
        let id = self.id;
        let now = records.now;
        let settles = self.spending == Spending::Settle;
        let uses_reservation = settles || matches!(self.spending, Spending::Reserve(_));
        // The key names a reservation, so it must not be empty. A report's key may be.
        if uses_reservation { text::name("key", &self.key) } else { text::label("key", &self.key) }?;
        if matches!(self.spending, Spending::Reserve(Some(ttl_ms)) if !(1..=DAY_MS).contains(&ttl_ms)) {
            return Err(EngineError::invalid_input(format!("ttl_ms: must be from 1 to {DAY_MS}")));
        }

        if let Some(refusal) = self.refuse_if_missing(records)? {
            return Ok(refusal);
        }

        if !settles
            && let Some(execution_id) = self.execution_id
            && let Some(epoch) = self.lease_epoch
        {
            // Release the reservations of the execution's earlier leases, whose `EndReservations` may not have arrived
            // yet.
            reservations::end(records, id, execution_id, &|lease| lease.is_some_and(|earlier| earlier < epoch))?;
        }

        // A settlement leaves a receipt. A reservation looks for that same receipt, so that a key which is already
        // settled is not reserved again.
        let receipt_kind = if uses_reservation { SETTLEMENT_RECEIPT } else { REPORT_RECEIPT };
        let key = About::Reservation(self.key.clone()).key(LimitId::Budget(id));
        let stored = if uses_reservation { records.view.named::<Reservation>(&key) } else { None };
        // A reservation from before the budget was deleted holds nothing.
        let held = stored.as_ref().filter(|held| held.generation == records.budget(id).generation);

        // A retry counts nothing.
        if self.has_receipt(records, receipt_kind) {
            // The first response to a settlement may have been lost, so report its breach again.
            let breached = settles && self.has_receipt(records, BREACH_RECEIPT);
            let breach = if breached { self.find_breach(records, &Amounts::new()) } else { None };
            let Some(mut breach) = breach else { return Ok(UsageOutcome::AlreadyApplied.into()) };
            // Without an epoch, the stop order could end a later lease.
            breach.stop.take_if(|_| self.lease_epoch.is_none());
            return Ok(breach_response(breach, now));
        }
        if !settles && held.is_some_and(|held| held.expires_at > now) {
            return Ok(UsageOutcome::AlreadyApplied.into());
        }

        // The stored reservation is being settled or is stale. Release it first, so it does not count twice.
        if let Some(stored) = &stored {
            reservations::remove(records, stored)?;
        }
        check_dimensions(records.budget(id), &self.amounts)?;
        // A settlement within the amounts that it had reserved is not a breach.
        let breach = self.find_breach(records, &held.map_or_default(|held| held.amounts.clone()));
        if let Some(breach) = &breach {
            self.breach(records, breach)?;
        }

        // Keep the budget's record for as long as a ledger from this call can exist, even if the budget is undefined.
        let kept_until = ledger_expiry(now);
        let budget = records.budget(id);
        budget.kept_until = budget.kept_until.max(kept_until);

        match (self.spending, breach) {
            (Spending::Reserve(_), Some(breach)) => Ok(breach_response(breach, now)),
            (Spending::Reserve(ttl_ms), None) => self.reserve(records, ttl_ms).map(|()| UsageOutcome::Ok.into()),
            (Spending::Report | Spending::Record, Some(breach)) => {
                self.track_refusal(records, true)?;
                Ok(breach_response(breach, now))
            }
            // A report that fits, or any settlement. A settlement with a breach counts up to the hard limit.
            (_, breach) => {
                let outcome = self.count(records)?;
                self.set_receipt(records, receipt_kind, true);
                if breach.is_some() {
                    self.set_receipt(records, BREACH_RECEIPT, true);
                }
                if !settles {
                    self.track_refusal(records, false)?;
                }
                if let (Spending::Record, Some(execution_id)) = (self.spending, self.execution_id) {
                    self.add_to_ledger(records, execution_id, kept_until)?;
                }
                Ok(breach.map_or_else(|| outcome.into(), |breach| breach_response(breach, now)))
            }
        }
    }

    /// Refuses a reservation from a budget that does not exist.
    fn refuse_if_missing(&self, records: &mut LimitRecords<'_, '_>) -> Result<Option<Counted>, EngineError> {
        let retry_at = Some(records.now.plus(MISSING_RETRY_MS));
        let budget = records.budget(self.id);
        if !matches!(self.spending, Spending::Reserve(_)) || budget.head.created_at.is_some() {
            return Ok(None);
        }
        if self.execution_id.is_none() {
            return Err(EngineError::not_found(Entity::Budget));
        }

        // Deleting a budget lifts its limits.
        let was_deleted = budget.generation > 0;
        if was_deleted {
            return Ok(None);
        }

        // The refusal takes the form of a breach of the first dimension, with a limit of 0.
        let Some(dimension) = self.amounts.keys().next().cloned() else { return Ok(None) };
        let breach = UsageOutcome::HardBreach { dimension, current_usage: 0, hard_limit: 0 };
        Ok(Some(Counted { retry_at, ..breach.into() }))
    }

    /// Returns true if the key has a receipt of this kind.
    fn has_receipt(&self, records: &mut LimitRecords<'_, '_>, kind: &str) -> bool {
        let key = About::Receipt(format!("{kind}{}", self.key)).key(LimitId::Budget(self.id));
        let now = records.now;
        let generation = records.budget(self.id).generation;
        let receipt = if self.key.is_empty() { None } else { records.view.named::<Receipt>(&key) };
        receipt.is_some_and(|receipt| receipt.generation == generation && receipt.expires_at > now)
    }

    /// Stores or deletes the key's receipt of this kind. A call without a key has no receipts.
    fn set_receipt(&self, records: &mut LimitRecords<'_, '_>, kind: &str, exists: bool) {
        if !self.key.is_empty() {
            let budget_id = self.id;
            let name = format!("{kind}{}", self.key);
            let generation = records.budget(budget_id).generation;
            let expires_at = records.now.plus(DAY_MS);
            let key = About::Receipt(name.clone()).key(LimitId::Budget(budget_id));
            replace(records.view, key, exists.then_some(Receipt { budget_id, name, generation, expires_at }));
        }
    }

    /// Adds a refused report to the budget's refused amounts, once per key. Subtracts it again when a retry is
    /// accepted.
    fn track_refusal(&self, records: &mut LimitRecords<'_, '_>, is_refused: bool) -> Result<(), EngineError> {
        if !is_refused && records.budget(self.id).refused()?.is_empty() {
            return Ok(());
        }
        // A reset clears the refused amounts, so the receipt's prefix includes the reset count.
        let kind = format!("f{}:", records.budget(self.id).reset_count);
        if self.has_receipt(records, &kind) == is_refused {
            return Ok(());
        }

        self.set_receipt(records, &kind, is_refused);
        let by: fn(u64, u64) -> u64 = if is_refused { u64::saturating_add } else { u64::saturating_sub };
        records.budget(self.id).change_refused(&self.amounts, by)
    }

    fn reserve(&self, records: &mut LimitRecords<'_, '_>, ttl_ms: Option<u64>) -> Result<(), EngineError> {
        let mut amounts = self.amounts.clone();
        amounts.retain(|_, amount| *amount > 0);
        let owner = self.execution_id.filter(|_| !amounts.is_empty());
        let reservation = Reservation {
            budget_id: self.id,
            name: self.key.clone(),
            generation: records.budget(self.id).generation,
            expires_at: records.now.plus(ttl_ms.unwrap_or(DEFAULT_RESERVATION_MS)),
            amounts,
            extensions: Extensions::default(),
        };
        reservations::insert(records, self.home, reservation, owner.map(|id| (id, self.lease_epoch)))
    }

    /// Adds the amounts to the ledger of an execution. A ledger from before the last reset starts anew.
    fn add_to_ledger(
        &self,
        records: &mut LimitRecords<'_, '_>,
        name: ExecutionId,
        expires_at: TimestampMs,
    ) -> Result<(), EngineError> {
        let key = About::Ledger(name).key(LimitId::Budget(self.id));
        let earlier = records.view.named::<Ledger>(&key);
        let budget = records.budget(self.id);
        let (mut amounts, mut extensions) = match earlier {
            Some(ledger) if budget.includes(&ledger)? => (ledger.amounts.clone(), ledger.extensions.clone()),
            _ => (Amounts::new(), Extensions::default()),
        };

        add(&mut amounts, &self.amounts);
        extensions.keep(budget.extensions.get::<Period>()?.as_ref())?;
        let budget_id = self.id;
        let generation = budget.generation;
        replace(records.view, key, Some(Ledger { budget_id, name, generation, expires_at, amounts, extensions }));
        Ok(())
    }

    /// Adds the amounts to the usage as far as they fit, and records a soft breach.
    fn count(&self, records: &mut LimitRecords<'_, '_>) -> Result<UsageOutcome, EngineError> {
        let mut outcome = UsageOutcome::Ok;
        let mut excess = Amounts::new();
        for (dimension, amount) in &self.amounts {
            let budget_id = self.id;
            let budget = records.budget(self.id);
            let before = budget.used(dimension);
            // `used` excludes reservations and `taken` includes them. `base` picks the one that limits this call.
            let base = self.base(budget, dimension);
            let hard_limit = budget.terms.hard_limits.get(dimension);
            let fitting = hard_limit.map_or(*amount, |limit| limit.saturating_sub(base).min(*amount));
            let usage = before.saturating_add(fitting);
            budget.usage.insert(dimension.clone(), usage);
            // A settlement may fit only by using capacity that others have reserved. Its excess is then 0, which still
            // closes the budget until usage and reservations together are within the limit.
            if fitting < *amount || !budget.fits(dimension, budget.taken(dimension), 0) {
                excess.insert(dimension.clone(), amount - fitting);
            }

            // The response names only the first dimension above its soft limit. An event is logged for each dimension
            // that this call takes past that limit.
            let Some(&limit) = budget.terms.soft_limits.get(dimension).filter(|limit| usage > **limit) else {
                continue;
            };
            let dimension = dimension.clone();
            if outcome == UsageOutcome::Ok {
                budget.soft_breach_count += 1;
                outcome =
                    UsageOutcome::SoftBreach { dimension: dimension.clone(), current_usage: usage, soft_limit: limit };
            }
            if before <= limit {
                records
                    .view
                    .notify(records.now, Notice::BudgetBreached { budget_id, dimension, hard: false, usage, limit });
            }
        }

        if !excess.is_empty() {
            let budget = records.budget(self.id);
            budget.change_refused(&excess, u64::saturating_add)?;
            budget.close(&excess)?;
        }
        Ok(outcome)
    }
}

/// Builds the response to a hard breach. It suggests a retry only if waiting can help and the lease continues.
fn breach_response(breach: HardBreach, now: TimestampMs) -> Counted {
    let HardBreach { dimension, taken: current_usage, limit: hard_limit, stop, may_wait, .. } = breach;
    let retry_at = (may_wait && stop.is_none()).then(|| now.plus(RETRY_MS));
    Counted { stop, retry_at, ..UsageOutcome::HardBreach { dimension, current_usage, hard_limit }.into() }
}
