//! Gives the keys in the queue of a total their turns, and counts the slots of all its keys.

use super::upkeep::Upkeep;
use futures::future::join_all;
use leasehold_contract::EngineResult;
use leasehold_core::command::limits::{RecountTotal, TendLimit, TendTotal};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::limits::{KeyRange, LimitId, Quota, Total, WaitingKey};
use leasehold_core::record::{KeptKind, Named, RecordKey, band};
use std::sync::Arc;

/// The keys that one command counts.
const PAGE: usize = 256;

impl Upkeep<'_> {
    const fn total_step(&self, id: QuotaPolicyId) -> TendTotal {
        TendTotal { home: self.home, id, places: Vec::new(), keys: Vec::new(), absent: 0, emptied: None, counted: None }
    }

    /// Does the upkeep of a policy's total. Returns false if none was due.
    pub(super) async fn tend_total(&self, policy: &Quota) -> EngineResult<bool> {
        let total = Total::of(policy)?;
        let now = self.env.time.now();
        match total.load.calls(now) {
            _ if total.counting.is_some() => self.count_keys(policy).await?,
            0 => return Ok(false),
            calls => self.give_turns(policy, calls, total.load.absent(now)).await?,
        }
        Ok(true)
    }

    /// Wakes at most `calls` waiters, in equal numbers from the first keys of the highest priority.
    async fn give_turns(&self, policy: &Quota, calls: u64, absent: u64) -> EngineResult<()> {
        let mut step = TendTotal { absent, ..self.total_step(policy.id) };
        let page =
            self.scan::<WaitingKey>(KeptKind::WaitingKey.under(policy.id.as_uuid()), None, calls as usize).await?;
        step.emptied = page.is_empty().then_some(policy.head.version);
        let urgent = page.iter().take_while(|place| band(place.rank) == band(page[0].rank));
        step.places = urgent.map(|place| **place).collect();
        let share = calls / step.places.len().max(1) as u64;
        let aged = self.aged_key(&step.places, calls).await?;
        if let Some((last, aged)) = step.places.last_mut().zip(aged) {
            *last = aged;
        }
        let turns = step.places.iter().map(|place| self.give_turn(policy, place.quota_id, share, aged == Some(*place)));
        let turns = join_all(turns.collect::<Vec<_>>()).await;
        let mut reached = Ok(());
        for (key, outcome) in turns {
            step.keys.extend(key);
            reached = reached.and(outcome);
        }
        self.router.submit(step).await.and(reached)
    }

    /// Returns an old key of a lower priority, if these keys have earned it a turn.
    async fn aged_key(&self, urgent: &[WaitingKey], calls: u64) -> EngineResult<Option<WaitingKey>> {
        let Some(last) = urgent.last() else { return Ok(None) };
        let now = self.env.time.now();
        // The id of the policy names the share among its own waiters.
        let limit = LimitId::Quota(KeyRange::of(last.policy_id).uuid().into());
        let Some(rank) = self.env.shares.earn(limit, last.rank, calls as usize, now) else { return Ok(None) };
        let range = KeptKind::WaitingKey.under(last.policy_id.as_uuid());
        let old = self.scan::<WaitingKey>(range, Some(WaitingKey { rank, ..*last }.key()), 1).await?.pop();
        Ok(old.map(|old| *old).filter(|old| self.env.shares.serve(limit, old.rank, now)))
    }

    /// Wakes as many waiters of a key as it has room for, up to its share. A damaged key gets no step.
    async fn give_turn(
        &self,
        policy: &Quota,
        id: QuotaPolicyId,
        share: u64,
        is_aged: bool,
    ) -> (Option<TendLimit>, EngineResult<()>) {
        let mut step = TendLimit::new(self.home, LimitId::Quota(id));
        let key = match self.load_key(policy, id).await {
            Ok(key) => key,
            Err(error) => return ((error.code() != "corruption").then_some(step), Err(error)),
        };
        let now = self.env.time.now();
        step.absent = key.absent(now);
        let calls = key.calls(now).min(if is_aged { 1 } else { share });
        let reached = self.wake(&mut step, key.head.version, calls, is_aged).await;
        (Some(step), reached.flatten())
    }

    /// Reads the quota of a key, under the present terms of its policy.
    async fn load_key(&self, policy: &Quota, id: QuotaPolicyId) -> EngineResult<Quota> {
        let (_, stored) = self.load(LimitId::Quota(id)).await?;
        let mut key = stored.map_or_else(|| Quota::unused(id), Arc::unwrap_or_clone);
        if key.quota_key()?.is_some() {
            key.follow(policy)?;
        }
        Ok(key)
    }

    /// Reads a page of the records of a policy's keys, and the name to go on from.
    async fn keys(&self, id: QuotaPolicyId, after: RecordKey) -> EngineResult<(Vec<Arc<Quota>>, Option<RecordKey>)> {
        let range = KeyRange::of(id);
        let mut page = self.scan::<Quota>(KeptKind::Quota.into(), Some(after), PAGE).await?;
        page.retain(|key| range.contains(key.id));
        let next = page.get(PAGE - 1).map(|last| last.key());
        Ok((page, next))
    }

    /// Has a new total count the keys that were in use before it. A key that changes meanwhile counts itself.
    pub async fn count_keys(&self, policy: &Quota) -> EngineResult<()> {
        let counting = Total::of(policy)?.counting;
        let mut cursor = counting.map(|_| KeyRange::of(policy.id).start(KeptKind::Quota));
        while let Some(after) = cursor {
            let (page, next) = self.keys(policy.id, after).await?;
            let mut step = self.total_step(policy.id);
            for key in page.iter().filter(|key| key.active > 0 || key.head.waiting > 0) {
                step.keys.push(TendLimit::new(self.home, LimitId::Quota(key.id)));
            }
            step.counted = counting.filter(|_| next.is_none());
            self.router.submit(step).await?;
            cursor = next;
        }
        Ok(())
    }

    /// Returns if a counter of a policy's total was wrong, or `None` if the policy changed meanwhile.
    pub(super) async fn recount_total(&self, limit: LimitId, mends: bool) -> EngineResult<Option<bool>> {
        let (_, Some(policy)) = self.load(limit).await? else { return Ok(None) };
        let (id, version, active) = (policy.id, policy.head.version, policy.total_part()?.active);
        let mut step = RecountTotal { home: self.home, id, version, waiting: 0, active, mends };
        let mut cursor = Some(KeyRange::of(id).start(KeptKind::Quota));
        while let Some(after) = cursor {
            let (page, next) = self.keys(id, after).await?;
            for key in page {
                step.active += key.total_part()?.active;
            }
            cursor = next;
        }
        self.each(id.as_uuid(), |_: Arc<WaitingKey>| step.waiting += 1).await?;
        self.router.submit(step).await
    }
}
