//! Background maintenance of limits (budgets and quota policies): wakes waiters, frees leaked slots, checks counters.
//!
//! Waiters are the executions that a limit has refused. A pass runs when one of the limit's stored [alarms](super) is
//! due. It reads the limit from the store, sends commands to the partitions of the executions, and then stores its
//! results with one `TendLimit` command.
//!
//! A quota reserves one of its concurrency *slots* for an execution before that is claimed. The slot leaks if the claim
//! never happens, so an *audit* asks the execution's partition whether the slot is in use. Slots are stored in pages,
//! one for each partition of executions.
//!
//! A policy can have a quota for each key, such as a customer. The slots of keys below their limit are then *pooled* in
//! the policy's pages, which saves writes. It can also have a [total](super::total).

use crate::env::Env;
use crate::env::store_error::engine_error;
use crate::write::router::Router;
use futures::future::join_all;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::EngineResult;
use leasehold_core::command::limits::{ApplyEffects, AuditSlots, ExpireRecords, RecountLimit, TendLimit, WakeWaiters};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{
    AT_ONCE, About, Alarm, Amounts, Budget, Effect, KeyRange, LimitId, PooledSlots, Quota, Reservation, Slot, Slots,
    Waiter,
};
use leasehold_core::record::{Kinded, Named, Record, RecordKey, RecordKind, RecordRange};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The maximum number of alarms in one pass.
const ALARMS: usize = 128;

/// Maintains the limits in the partition `home`.
pub(crate) struct LimitMaintenance<'a> {
    pub env: &'a Env,
    pub router: &'a Router,
    pub home: Partition,
}

impl LimitMaintenance<'_> {
    /// Reads up to `limit` records of this partition from the store, starting after the key `after`.
    pub(super) async fn scan<T: Kinded>(
        &self,
        range: RecordRange,
        after: Option<RecordKey>,
        limit: usize,
    ) -> EngineResult<Vec<Arc<T>>> {
        let page = self.env.backend.scan_kept(self.home, range, after.as_ref(), limit).await;
        let page = page.map_err(|error| engine_error("load", self.env.backend.tag(), error))?;
        Ok(page.iter().filter_map(Record::named).collect())
    }

    /// Visits all records of one kind under an id.
    pub(super) async fn each<T: Kinded>(&self, id: Uuid, mut visit: impl FnMut(Arc<T>)) -> EngineResult<()> {
        let mut after = None;
        loop {
            let page = self.scan::<T>(T::KEPT.under(id), after, PAGE_MAX).await?;
            after = page.get(PAGE_MAX - 1).map(|last| last.key());
            page.into_iter().for_each(&mut visit);
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Returns the ids of the stored quotas. Stops early once it has more than `most`.
    pub async fn quota_ids(&self, most: usize) -> EngineResult<Vec<Uuid>> {
        let mut ids = Vec::new();
        let mut after = None;
        loop {
            let page = self.scan::<Quota>(RecordKind::Quota.into(), after, PAGE_MAX).await?;
            ids.extend(page.iter().map(|quota| quota.id.as_uuid()));
            after = page.get(PAGE_MAX - 1).map(|last| last.key());
            if after.is_none() || ids.len() > most {
                return Ok(ids);
            }
        }
    }

    /// Reads the slots that a policy holds in its own records for keys that are below their limit.
    async fn pooled(&self, id: QuotaPolicyId) -> EngineResult<Vec<Arc<PooledSlots>>> {
        let mut pages = Vec::<Arc<PooledSlots>>::new();
        self.each(KeyRange::of(id).uuid(), |page| pages.push(page)).await?;
        pages.retain(|page| page.policy_id == id);
        Ok(pages)
    }

    /// Loads a limit. At most one of the two results is `Some`.
    pub(super) async fn load(&self, limit: LimitId) -> EngineResult<(Option<Arc<Budget>>, Option<Arc<Quota>>)> {
        let loaded = self.env.backend.load(self.home, &[limit.key()], &[]).await;
        let mut loaded = loaded.map_err(|error| engine_error("load", self.env.backend.tag(), error))?;
        let record = loaded.records.pop().flatten();
        Ok((record.as_ref().and_then(Record::named), record.as_ref().and_then(Record::named)))
    }

    /// Handles one page of the alarms that are due by `until`. Returns the time at which to run again.
    pub async fn run_once(&self, until: TimestampMs) -> EngineResult<Option<TimestampMs>> {
        let mut alarms = self.scan::<Alarm>(RecordKind::LimitAlarm.into(), None, ALARMS).await?;
        let first = alarms.first().map(|alarm| alarm.at);
        alarms.retain(|alarm| alarm.at <= until);
        if alarms.is_empty() {
            return Ok(first);
        }

        // Maintain each limit whose own alarm is due. `ExpireRecords` then deletes the records, such as reservations,
        // that the other alarms are about.
        let limits: Vec<_> =
            alarms.iter().filter(|alarm| alarm.about == About::Limit).map(|alarm| alarm.limit).collect();
        let tended = join_all(limits.into_iter().map(|limit| self.maintain(limit, until))).await;
        self.router.submit(ExpireRecords { home: self.home, alarms }).await?;
        tended.into_iter().collect::<EngineResult<()>>()?;
        // More alarms may be due, so run again immediately.
        Ok(Some(AT_ONCE))
    }

    /// Wakes the waiters for which a limit has capacity, and audits its slots if that is due by `until`.
    pub async fn maintain(&self, limit: LimitId, until: TimestampMs) -> EngineResult<()> {
        let (budget, quota) = self.load(limit).await?;
        let due_for_audit = quota.as_ref().filter(|quota| quota.audit_at.is_some_and(|at| at <= until));

        // Errors in `result` are returned only after the rest of the pass has been stored.
        let mut result = Ok(());
        if let Some(policy) = quota.as_ref().filter(|quota| quota.stores_total()) {
            match Box::pin(self.tend_total(policy)).await {
                // The total had work and has stored its own pass, so only an audit that is due is a reason to continue.
                Ok(true) if due_for_audit.is_none() => return Ok(()),
                tended => result = tended.map(drop),
            }
        }

        // `head` has the limit's version and its count of waiters. `calls` returns the number of waiters to wake now.
        // `absent` counts the executions that were woken earlier but not claimed in time.
        let now = self.env.time.now();
        let (head, max_wakes, absent) = match (&budget, &quota) {
            (Some(budget), _) => (budget.head, budget.calls(now)?, 0),
            // These waiters are woken through the total's queue.
            (_, Some(quota)) if quota.is_under_total() => (quota.head, 0, 0),
            (_, Some(quota)) => (quota.head, quota.calls(now), quota.absent(now)),
            _ => return Ok(()),
        };

        let mut tend = TendLimit { absent, ..TendLimit::new(self.home, limit) };
        result = self.wake(&mut tend, head.version, max_wakes, false).await?.and(result);
        if let Some(quota) = due_for_audit {
            // `doubts` counts audit requests. Passing it on lets the rule detect one that arrived during this audit.
            tend.audited = Some((quota.doubts, self.audit(quota, now, &mut tend.effects).await?));
        }
        self.router.submit(tend).await.and(result)
    }

    /// Wakes the first `max_wakes` waiters of a limit that was read at `version`, and records them in `tend`.
    ///
    /// With `first_is_aged`, the first waiter may overtake work of a higher priority. The outer error is a failed read.
    /// The inner error means that one partition failed: the others have woken their waiters, so `tend` is still valid.
    pub(super) async fn wake(
        &self,
        tend: &mut TendLimit,
        version: u64,
        max_wakes: u64,
        first_is_aged: bool,
    ) -> EngineResult<EngineResult<()>> {
        let mut result = Ok(());
        if max_wakes == 0 {
            return Ok(result);
        }

        let limit = tend.limit;
        let now = self.env.time.now();
        let range = RecordKind::LimitWaiter.under(limit.uuid());
        let mut waiters = self.scan::<Waiter>(range, None, max_wakes as usize).await?;
        // A short page means that no other waiter existed at this version of the limit.
        tend.emptied = (waiters.len() < max_wakes as usize).then_some(version);

        // To prevent starvation, a long-waiting execution of a lower priority sometimes replaces the last waiter. A
        // budget does not need this, because it eventually wakes all waiters. Nor does a page that empties the queue.
        let mut aged = waiters.first().filter(|_| first_is_aged).map(|first| first.execution_id);
        let can_starve = matches!(limit, LimitId::Quota(_)) && tend.emptied.is_none();
        // Both calls on `shares` update it. `earn` counts these wake-ups, and after enough of them returns the rank at
        // which a lower priority starts. `serve` records whose turn it was, and checks that it has waited long enough.
        if can_starve
            && let Some(last) = waiters.last_mut()
            && let Some(rank) = self.env.shares.earn(limit, last.rank, max_wakes as usize, now)
            && let Some(old) = self.scan::<Waiter>(range, Some(Waiter { rank, ..**last }.key()), 1).await?.pop()
            && self.env.shares.serve(limit, old.rank, now)
        {
            aged = Some(old.execution_id);
            *last = old;
        }

        // Send one command to each partition that holds some of the waiters.
        let mut homes = BTreeMap::<Partition, Vec<Waiter>>::new();
        for waiter in waiters {
            homes.entry(waiter.execution_id.home()).or_default().push(*waiter);
        }
        let wakes =
            homes.clone().into_iter().map(|(home, waiters)| self.router.submit(WakeWaiters { home, waiters, aged }));
        let answers = join_all(wakes).await;

        for (waiters, answer) in homes.into_values().zip(answers) {
            match answer {
                Ok(woken) => {
                    tend.woken += woken;
                    tend.effects.extend(waiters.into_iter().map(Effect::Leave));
                }
                Err(error) => {
                    result = Err(error);
                    tend.emptied = None;
                }
            }
        }
        Ok(result)
    }

    /// Checks the slots that are due for an audit, and adds effects that free those whose execution is not running.
    ///
    /// Returns the time of the next audit.
    async fn audit(&self, quota: &Quota, now: TimestampMs, effects: &mut Vec<Effect>) -> EngineResult<TimestampMs> {
        let id = quota.id;
        let mut audits = Vec::new();
        let mut next = TimestampMs(i64::MAX);
        let mut visit = |partition: u16, slots: Vec<(ExecutionId, Slot)>| {
            let (due, later): (Vec<_>, Vec<_>) = slots.into_iter().partition(|(_, slot)| slot.audit_at <= now);
            next = later.iter().map(|(_, slot)| slot.audit_at).fold(next, TimestampMs::min);
            let home = Partition::flow(partition);
            // The chunks bound the size of each command.
            audits.extend(due.chunks(256).map(|slots| AuditSlots { home, id, slots: slots.to_vec() }));
        };

        let own = |page: Arc<Slots>| visit(page.partition, page.held.iter().map(|(id, slot)| (*id, *slot)).collect());
        self.each(id.as_uuid(), own).await?;

        let mut keys = BTreeMap::new();
        if !quota.pooled_partitions()?.is_empty() {
            for page in self.pooled(id).await? {
                visit(page.partition, page.held.iter().map(|held| (held.execution_id, held.slot)).collect());
                keys.extend(page.held.iter().map(|held| ((held.execution_id, held.slot.at), held.quota_id)));
            }
        }

        // Pooled slots are audited under the policy's id, but each must be freed under the id of its key.
        let for_key = |mut effect: Effect| {
            if let Effect::Revoke(owner, execution_id, slot, _) = &mut effect {
                *owner = keys.get(&(*execution_id, slot.at)).copied().unwrap_or(id);
            }
            effect
        };
        for answer in join_all(audits.into_iter().map(|audit| self.router.submit(audit))).await {
            match answer {
                Ok(freed) => effects.extend(freed.into_iter().map(for_key)),
                // One partition without an owner must not stop the maintenance of all others.
                Err(error) if error.is_retryable() => next = now,
                Err(error) => return Err(error),
            }
        }
        Ok(next)
    }

    /// Compares a limit's counters with its records, and repairs them if `mends` is true.
    ///
    /// Returns whether a counter was wrong, or `None` if the limit changed during the count.
    pub async fn recount(&self, limit: LimitId, mends: bool) -> EngineResult<Option<bool>> {
        let mut waiting = 0;
        let mut active = 0;
        let mut reserved = Amounts::new();
        let mut is_mislisted = false;
        // The effects that repair the policy's list of pooled slot pages.
        let mut doubts = Vec::new();
        let mut has_total = false;

        // Count a budget's reservations or a quota's slots, and then the waiters.
        let head = match self.load(limit).await? {
            (Some(budget), _) => {
                let visit = |held: Arc<Reservation>| {
                    // Count only the reservations of the budget's current generation.
                    for (dimension, amount) in held.amounts.iter().filter(|_| held.generation == budget.generation) {
                        let sum = reserved.entry(dimension.clone()).or_default();
                        *sum = sum.saturating_add(*amount);
                    }
                };
                self.each(limit.uuid(), visit).await?;
                budget.head
            }
            (_, Some(quota)) => {
                self.each(limit.uuid(), |page: Arc<Slots>| active += page.held.len() as u64).await?;
                has_total = quota.stores_total();
                // Only a policy has such a list. The quota of a single key does not.
                is_mislisted = !quota.is_of_key() && self.is_mislisted(&quota, &mut doubts).await?;
                quota.head
            }
            _ => return Ok(Some(false)),
        };
        self.each(limit.uuid(), |_: Arc<Waiter>| waiting += 1).await?;

        // The limit's partition compares these sums with its counters, unless the limit has changed meanwhile.
        let home = self.home;
        let version = head.version;
        let wrong = self.router.submit(RecountLimit { home, limit, version, waiting, active, reserved, mends }).await?;
        if mends && wrong.is_some() && !doubts.is_empty() {
            self.router.submit(ApplyEffects { home, effects: doubts }).await?;
        }

        let of_total = if has_total { self.recount_total(limit, mends).await? } else { Some(false) };
        Ok(wrong.zip(of_total).map(|(own, of_total)| own || of_total || is_mislisted))
    }

    /// Returns true if a policy's list of pooled slot pages differs from the stored pages.
    ///
    /// For each unlisted page, adds an audit request (`Effect::Doubt`) to `doubts`. Applying it opens the page, and
    /// `LimitRecords::close` puts every open page that has slots on the list.
    async fn is_mislisted(&self, policy: &Quota, doubts: &mut Vec<Effect>) -> EngineResult<bool> {
        let listed = policy.pooled_partitions()?;
        let pages = self.pooled(policy.id).await?;
        let unlisted = pages.iter().filter(|page| !listed.contains(&page.partition));
        let slots = unlisted.filter_map(|page| page.held.first());
        doubts.extend(slots.map(|held| Effect::Doubt(held.quota_id, held.execution_id)));
        Ok(pages.iter().map(|page| page.partition).ne(listed))
    }
}
