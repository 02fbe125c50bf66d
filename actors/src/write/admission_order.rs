//! The data structure behind the [admission queue](super::admission_queue): decides which quota requests may be sent.
//!
//! A quota's last slots must go to the most urgent executions. So a request waits for earlier claims whose executions
//! have a better (lower) [rank](leasehold_core::record::Execution::rank), which is their position by priority and age.
//! A blocked request is registered with one entry that blocks it, and is checked again only when that entry is sent or
//! removed. This avoids rescanning the whole admission queue.
//!
//! A claim enters the queue before it knows which quota policies it needs. It later adds one request for each policy,
//! which asks that policy to let some executions start. Priorities are compared by
//! [band](leasehold_core::record::band). `R` is the request, which this file only stores and returns.

use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::band;
use std::collections::{BTreeMap, BTreeSet};

/// A claim's sequence number, with the policy of one of its requests. `None` is the entry of the claim itself.
pub(super) type Key = (u64, Option<QuotaPolicyId>);

/// A claim that does not know its quotas yet, or one request of a claim.
pub(super) struct Entry<R> {
    /// The best (lowest) rank among the entry's executions.
    pub best: i64,
    /// The request while it has not been sent, with the worst rank among its executions.
    pub unsent: Option<(i64, R)>,
}

/// The entries of the queue, with indexes that find an entry's blocker quickly.
pub(super) struct Order<R> {
    /// The number of the last claim.
    pub entered: u64,
    /// All entries, in the order in which their claims entered.
    by_key: BTreeMap<Key, Entry<R>>,
    /// The best ranks of the entries that have sent nothing, by policy and claim.
    open: BTreeMap<(Option<QuotaPolicyId>, u64), i64>,
    /// The requests in flight, by policy, priority band and claim.
    sent: BTreeSet<(Option<QuotaPolicyId>, i64, u64)>,
    /// The requests that each entry blocks.
    blocked_by: BTreeMap<Key, Vec<Key>>,
}

impl<R> Default for Order<R> {
    fn default() -> Self {
        Self {
            entered: 0,
            by_key: BTreeMap::new(),
            open: BTreeMap::new(),
            sent: BTreeSet::new(),
            blocked_by: BTreeMap::new(),
        }
    }
}

impl<R> Order<R> {
    /// Iterates over the entries ahead of `key`.
    pub fn before(&self, key: Key) -> impl Iterator<Item = (&Key, &Entry<R>)> {
        self.by_key.range(..key)
    }

    /// Adds a claim or a request. A request waits at least until the entry of its own claim is removed.
    pub fn insert(&mut self, key: Key, entry: Entry<R>) {
        if entry.unsent.is_some() {
            self.blocked_by.entry((key.0, None)).or_default().push(key);
        }
        self.open.insert((key.1, key.0), entry.best);
        self.by_key.insert(key, entry);
    }

    /// Returns an entry that blocks a request, whose least urgent execution has the rank `worst`.
    ///
    /// It prefers the latest blocker. That one usually finishes last, so the request needs fewer further checks.
    fn blocker(&self, (claim, policy): Key, worst: i64) -> Option<Key> {
        // Finds an earlier entry of this policy that has a better rank and has sent nothing yet. With `None`, it finds
        // an earlier claim whose quotas are still unknown.
        let open = |policy| {
            let mut earlier = self.open.range((policy, 0)..(policy, claim));
            earlier.rfind(|(_, best)| **best < worst).map(|((_, other), _)| (*other, policy))
        };
        // Finds an earlier request to the same policy that has a higher priority and still awaits its response.
        let sent = || {
            let mut urgent = self.sent.range((policy, i64::MIN, 0)..(policy, band(worst), 0));
            urgent.rfind(|(.., other)| *other < claim).map(|(.., other)| (*other, policy))
        };
        #[cfg(test)]
        tests::LOOKS.set(tests::LOOKS.get() + 1);
        open(None).or_else(sent).or_else(|| open(policy))
    }

    /// Removes entries. Returns the requests that are now unblocked, in one list for each policy.
    pub fn remove(&mut self, keys: &[Key]) -> Vec<Vec<R>> {
        // The requests whose blocker is gone. Each is either sent, or registered with another blocker.
        let mut woken = BTreeSet::new();
        for key in keys {
            if let Some(entry) = self.by_key.remove(key) {
                self.open.remove(&(key.1, key.0));
                self.sent.remove(&(key.1, band(entry.best), key.0));
            }
            woken.extend(self.blocked_by.remove(key).into_iter().flatten());
        }

        let mut free = BTreeMap::<_, Vec<_>>::new();
        let mut sent = Vec::new();
        while let Some(key) = woken.pop_first() {
            let Some(&Entry { best, unsent: Some((worst, _)) }) = self.by_key.get(&key) else { continue };
            if let Some(blocker) = self.blocker(key, worst) {
                self.blocked_by.entry(blocker).or_default().push(key);
                continue;
            }

            let request = self.by_key.get_mut(&key).and_then(|entry| entry.unsent.take());
            free.entry(key.1).or_default().extend(request.map(|(_, request)| request));
            self.open.remove(&(key.1, key.0));
            sent.push((key.1, band(best), key.0));
            woken.extend(self.blocked_by.remove(&key).into_iter().flatten());
        }

        // Mark them as in flight only now, so that they do not block each other. Their shared command sorts by rank.
        self.sent.extend(sent);
        free.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::record::last_of_band;
    use std::cell::Cell;

    thread_local! {
        pub(super) static LOOKS: Cell<u64> = const { Cell::new(0) };
    }

    const POLICY: Option<QuotaPolicyId> = Some(QuotaPolicyId::from_uuid(uuid::Uuid::nil()));

    /// Adds a claim's request for the policy. Returns the claims whose requests are released.
    fn ask(order: &mut Order<u64>, claim: u64, rank: i64) -> Vec<u64> {
        order.insert((claim, POLICY), Entry { best: rank, unsent: Some((rank, claim)) });
        order.remove(&[(claim, None)]).concat()
    }

    #[test]
    fn a_line_behind_a_slow_claim_leaves_together_after_two_looks_at_each_request() {
        let mut order = Order::default();
        let claims = 0..1000_u32;
        for claim in claims.clone() {
            order.insert((claim.into(), None), Entry { best: claim.into(), unsent: None });
        }
        assert!(claims.clone().skip(1).all(|claim| ask(&mut order, claim.into(), claim.into()).is_empty()));
        assert_eq!(ask(&mut order, 0, 0).len(), 1000);
        assert!(claims.clone().all(|claim| order.remove(&[(claim.into(), POLICY)]).is_empty()));
        assert!(LOOKS.get() <= 2000, "{}", LOOKS.get());
        assert_eq!(order.by_key.len() + order.open.len() + order.sent.len() + order.blocked_by.len(), 0);
    }

    #[test]
    fn a_request_waits_for_all_answers_to_a_higher_priority_and_for_none_to_its_own() {
        let mut order = Order::default();
        let left = [(0, 0), (1, 1), (2, last_of_band(0) + 1)].map(|(claim, rank)| ask(&mut order, claim, rank));
        assert_eq!(left, [vec![0], vec![1], vec![]]);
        assert_eq!([1, 0].map(|claim| order.remove(&[(claim, POLICY)]).concat()), [vec![], vec![2]]);
    }
}
