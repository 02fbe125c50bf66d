//! Keeps the claims of a node in order on their way to quota policies.
//!
//! Partitions claim side by side, so their requests would race for a quota's last room. Each claim that may meet a
//! quota therefore gets a [`Place`] when it is matched. Its request waits for an earlier claim in two cases:
//!
//! * That claim ranks better and has not yet named its quotas.
//! * That claim has a higher priority, and the same quota has not yet answered it.
//!
//! Requests that become free together leave as one command. No claim waits for a later one, so there is no cycle.

use leasehold_backend::Clock;
use leasehold_contract::EngineResult;
use leasehold_core::command::limits::Ruling;
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::record::{Execution, band};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};

/// The longest wait for earlier claims. A partition that hangs must not stop the others.
const PATIENCE: Duration = Duration::from_secs(1);

pub(crate) type Rulings = Vec<(ExecutionId, EngineResult<Ruling>)>;

/// The executions of one claim that need one quota.
pub(crate) struct Request {
    pub executions: Vec<Arc<Execution>>,
    pub port: oneshot::Sender<Word>,
}

/// The end of a request's wait.
pub(crate) enum Word {
    /// It is to be sent, together with these others.
    Send(Vec<Request>),
    /// Another request has taken it along.
    Ruled(Rulings),
}

/// The number of a claim, and a quota that it has named.
type Key = (u64, Option<QuotaPolicyId>);

struct Entry {
    best: i64,
    /// A request that has not left, with its worst rank.
    unsent: Option<(i64, Request)>,
}

#[derive(Default)]
struct Entries {
    entered: u64,
    by_key: BTreeMap<Key, Entry>,
}

impl Entries {
    /// Takes the requests that need not wait, by quota.
    fn take_free(&mut self) -> BTreeMap<QuotaPolicyId, Vec<Request>> {
        let mut free = BTreeMap::<_, Vec<_>>::new();
        // The best rank of the earlier claims without a request, and by quota that of held and of sent requests.
        let (mut silent, mut earlier) = (i64::MAX, BTreeMap::new());
        for ((_, quota), entry) in &mut self.by_key {
            let Some(quota) = quota else {
                silent = silent.min(entry.best);
                continue;
            };
            let (held, sent) = earlier.entry(*quota).or_insert((i64::MAX, i64::MAX));
            match entry.unsent {
                None => *sent = entry.best.min(*sent),
                Some((worst, _)) if silent.min(*held) < worst || band(*sent) < band(worst) => {
                    *held = entry.best.min(*held);
                }
                Some(_) => free.entry(*quota).or_default().extend(entry.unsent.take().map(|(_, request)| request)),
            }
        }
        free
    }
}

/// The claims of a node that may still ask a quota.
#[derive(Default)]
pub(crate) struct Line {
    entries: Mutex<Entries>,
    shortened: Notify,
}

impl Line {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a claim whose best execution has this rank.
    pub fn enter(self: &Arc<Self>, best: i64) -> Place {
        let mut entries = self.lock();
        entries.entered += 1;
        let key = (entries.entered, None);
        entries.by_key.insert(key, Entry { best, unsent: None });
        Place { line: self.clone(), key }
    }

    /// Removes entries, and lets the requests go that waited for them.
    fn shorten(&self, remove: impl FnOnce(&mut BTreeMap<Key, Entry>)) {
        let mut entries = self.lock();
        remove(&mut entries.by_key);
        let free = entries.take_free();
        drop(entries);
        for mut requests in free.into_values() {
            // A request whose partition has ended cannot take the others along.
            while let Some(Request { port, .. }) = requests.pop()
                && let Err(Word::Send(others)) = port.send(Word::Send(std::mem::take(&mut requests)))
            {
                requests = others;
            }
        }
        self.shortened.notify_waiters();
    }
}

/// The place of a claim in the line of its node. Dropping it leaves the line.
pub struct Place {
    line: Arc<Line>,
    key: Key,
}

impl Place {
    /// Returns true if no earlier claim is in the line.
    pub(crate) fn is_first(&self) -> bool {
        self.line.lock().by_key.range(..self.key).next().is_none()
    }

    /// Returns true if no claim has entered since.
    pub(crate) fn is_last(&self) -> bool {
        self.line.lock().entered == self.key.0
    }

    /// Adds a request of this claim. It leaves once this place is dropped, at the earliest.
    pub(crate) fn request(&self, quota: QuotaPolicyId, request: Request) -> Self {
        let ranks = || request.executions.iter().map(|execution| execution.rank());
        let (best, worst) = (ranks().min().unwrap_or(i64::MAX), ranks().max().unwrap_or(i64::MIN));
        let key = (self.key.0, Some(quota));
        self.line.lock().by_key.insert(key, Entry { best, unsent: Some((worst, request)) });
        Self { line: self.line.clone(), key }
    }

    /// Awaits something that depends on earlier claims. After [`PATIENCE`] those that hang lose their places.
    pub(crate) async fn wait<T>(&self, clock: &dyn Clock, outcome: impl Future<Output = T>) -> T {
        let give_up = async {
            loop {
                clock.sleep(PATIENCE).await;
                self.line.shorten(|all| all.retain(|key, entry| key.0 >= self.key.0 || entry.unsent.is_some()));
            }
        };
        tokio::select! {
            biased;
            outcome = outcome => outcome,
            never = give_up => never,
        }
    }

    /// Waits until no earlier claim of a higher priority than this rank is in the line.
    pub(crate) async fn follow(&self, clock: &dyn Clock, rank: i64) {
        let is_behind = || self.line.lock().by_key.range(..self.key).any(|(_, entry)| band(entry.best) < band(rank));
        let first = async {
            loop {
                let shortened = self.line.shortened.notified();
                if !is_behind() {
                    return;
                }
                shortened.await;
            }
        };
        self.wait(clock, first).await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.line.shorten(|all| drop(all.remove(&self.key)));
    }
}

impl std::fmt::Debug for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Place").field(&self.key).finish()
    }
}
