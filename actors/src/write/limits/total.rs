//! Maintains a quota policy's *total*, which is its limit across all keys.
//!
//! Each key, such as a customer, has its own quota under the policy. Refused executions wait at their key, and keys
//! wait in the total's queue. When the total has capacity, the first keys in that queue each wake some executions. This
//! file also counts the keys' slots, to initialise or verify the total.
//!
//! A key's place in the total's queue is ordered by [rank](leasehold_core::record::Execution::rank), lowest first, and
//! so by priority [band](leasehold_core::record::band).

use super::maintenance::LimitMaintenance;
use futures::future::join_all;
use leasehold_contract::EngineResult;
use leasehold_core::command::limits::{RecountTotal, TendLimit, TendTotal};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::limits::{KeyRange, LimitId, Quota, Total, WaitingKey};
use leasehold_core::record::{Named, RecordKey, RecordKind, band};
use std::sync::Arc;

/// The number of keys that one command counts.
const PAGE: usize = 256;

impl LimitMaintenance<'_> {
    /// Returns an empty command, in which a maintenance pass collects its results.
    const fn total_step(&self, id: QuotaPolicyId) -> TendTotal {
        TendTotal { home: self.home, id, places: Vec::new(), keys: Vec::new(), absent: 0, emptied: None, counted: None }
    }

    /// Runs one maintenance pass over a policy's total. Returns false if there was nothing to do.
    pub(super) async fn tend_total(&self, policy: &Quota) -> EngineResult<bool> {
        let total = Total::of(policy)?;
        let now = self.env.time.now();
        // A new total must first count its keys. After that, `calls` is the number of waiters that it may wake.
        match total.load.calls(now) {
            _ if total.counting.is_some() => self.count_keys(policy).await?,
            0 => return Ok(false),
            max_wakes => self.serve_keys(policy, max_wakes, total.load.absent(now)).await?,
        }
        Ok(true)
    }

    /// Wakes up to `max_wakes` waiters, divided equally among the first queued keys of the highest priority.
    ///
    /// `absent` is the number of executions that were woken earlier but not claimed in time.
    async fn serve_keys(&self, policy: &Quota, max_wakes: u64, absent: u64) -> EngineResult<()> {
        let mut step = TendTotal { absent, ..self.total_step(policy.id) };
        let queue = RecordKind::WaitingKey.under(policy.id.as_uuid());
        let page = self.scan::<WaitingKey>(queue, None, max_wakes as usize).await?;
        step.emptied = page.is_empty().then_some(policy.head.version);

        let urgent = page.iter().take_while(|place| band(place.rank) == band(page[0].rank));
        step.places = urgent.map(|place| **place).collect();
        let share = max_wakes / step.places.len().max(1) as u64;

        // To prevent starvation, a long-waiting key of a lower priority sometimes replaces the last one.
        let aged = self.aged_key(&step.places, max_wakes).await?;
        if let Some((last, aged)) = step.places.last_mut().zip(aged) {
            *last = aged;
        }

        let turns = step.places.iter().map(|place| self.serve_key(policy, place.quota_id, share, aged == Some(*place)));
        let turns = join_all(turns.collect::<Vec<_>>()).await;

        // Store the progress even if some keys failed, and report their error afterwards.
        let mut result = Ok(());
        for (key, outcome) in turns {
            step.keys.extend(key);
            result = result.and(outcome);
        }
        self.router.submit(step).await.and(result)
    }

    /// Returns a long-waiting key of a lower priority than `urgent`, if such a key is due to be served.
    async fn aged_key(&self, urgent: &[WaitingKey], max_wakes: u64) -> EngineResult<Option<WaitingKey>> {
        let Some(last) = urgent.last() else { return Ok(None) };
        let now = self.env.time.now();
        // Track this under the id of the key range, because the policy's own id is used for its waiters without a key.
        let limit = LimitId::Quota(KeyRange::of(last.policy_id).uuid().into());
        // `earn` counts these wake-ups, and after enough of them returns the rank at which a lower priority starts.
        // `serve`, below, checks that the key found there has waited long enough.
        let Some(rank) = self.env.shares.earn(limit, last.rank, max_wakes as usize, now) else { return Ok(None) };

        let range = RecordKind::WaitingKey.under(last.policy_id.as_uuid());
        let old = self.scan::<WaitingKey>(range, Some(WaitingKey { rank, ..*last }.key()), 1).await?.pop();
        Ok(old.map(|old| *old).filter(|old| self.env.shares.serve(limit, old.rank, now)))
    }

    /// Wakes as many waiters as a key has capacity for, up to `share`. Returns the key's update, unless it is corrupt.
    async fn serve_key(
        &self,
        policy: &Quota,
        id: QuotaPolicyId,
        share: u64,
        is_aged: bool,
    ) -> (Option<TendLimit>, EngineResult<()>) {
        let mut step = TendLimit::new(self.home, LimitId::Quota(id));
        let key = match self.load_key(policy, id).await {
            Ok(key) => key,
            // A failed read still yields an update for the key, unless the key's record is corrupt.
            Err(error) => return ((error.code() != "corruption").then_some(step), Err(error)),
        };

        let now = self.env.time.now();
        step.absent = key.absent(now);
        // A key of a lower priority that is served only against starvation wakes a single waiter.
        let max_wakes = key.calls(now).min(if is_aged { 1 } else { share });
        let result = self.wake(&mut step, key.head.version, max_wakes, is_aged).await;
        (Some(step), result.flatten())
    }

    /// Loads the quota of a key, and applies the policy's current limits to it.
    async fn load_key(&self, policy: &Quota, id: QuotaPolicyId) -> EngineResult<Quota> {
        let (_, stored) = self.load(LimitId::Quota(id)).await?;
        // A key without a record has used nothing yet.
        let mut key = stored.map_or_else(|| Quota::unused(id), Arc::unwrap_or_clone);
        if key.quota_key()?.is_some() {
            key.follow(policy)?;
        }
        Ok(key)
    }

    /// Reads a page of the quotas of a policy's keys. Also returns the cursor of the next page, if there may be one.
    async fn keys(&self, id: QuotaPolicyId, after: RecordKey) -> EngineResult<(Vec<Arc<Quota>>, Option<RecordKey>)> {
        let range = KeyRange::of(id);
        let mut page = self.scan::<Quota>(RecordKind::Quota.into(), Some(after), PAGE).await?;
        page.retain(|key| range.contains(key.id));
        let next = page.get(PAGE - 1).map(|last| last.key());
        Ok((page, next))
    }

    /// Adds the keys that are already in use to a new total. A key that changes meanwhile is counted by that change.
    pub async fn count_keys(&self, policy: &Quota) -> EngineResult<()> {
        let counting = Total::of(policy)?.counting;
        let mut cursor = counting.map(|_| KeyRange::of(policy.id).start(RecordKind::Quota));
        while let Some(after) = cursor {
            let (page, next) = self.keys(policy.id, after).await?;
            let mut step = self.total_step(policy.id);
            for key in page.iter().filter(|key| key.active > 0 || key.head.waiting > 0) {
                step.keys.push(TendLimit::new(self.home, LimitId::Quota(key.id)));
            }
            // The last page tells the total that the count is complete.
            step.counted = counting.filter(|_| next.is_none());
            self.router.submit(step).await?;
            cursor = next;
        }
        Ok(())
    }

    /// Like [`Self::recount`], for the counters of a policy's total.
    pub(super) async fn recount_total(&self, limit: LimitId, mends: bool) -> EngineResult<Option<bool>> {
        let (_, Some(policy)) = self.load(limit).await? else { return Ok(None) };
        let id = policy.id;
        let version = policy.head.version;
        let active = policy.total_part()?.active;
        let mut step = RecountTotal { home: self.home, id, version, waiting: 0, active, mends };

        let mut cursor = Some(KeyRange::of(id).start(RecordKind::Quota));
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
