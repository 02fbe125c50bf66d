//! Keeps the API keys that a node has read.
//!
//! A key is read when it is used, so an idle node reads nothing. All users of a key share one read.
//! That read is a task of its own, because a caller may stall or leave.
//!
//! If the store is unreachable, a node accepts recently used keys for another minute. After that it returns 503, so
//! that workers wait instead of exiting. Only a key that keeps scraping the metrics may go on with that, because the
//! alerts about the outage depend on it.

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use leasehold_contract::{EngineError, EngineResult, Keystore};
use leasehold_core::access::{ApiKey, ApiKeyId};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::time::TimestampMs;
use leasehold_platform::Clock;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The time for which a read counts, from its start. It bounds the delay of a revocation.
pub(crate) const TRUST: Duration = Duration::from_secs(5);

/// The same while the store does not answer.
const GRACE: Duration = Duration::from_secs(60);

/// The longest pause between two scrapes after which a key may still scrape without the store.
const SCRAPE_PAUSE_MAX: Duration = Duration::from_mins(5);

/// The least time between two reads of one key.
const RETRY: Duration = Duration::from_secs(1);

/// The same for a secret that does not fit its key.
const REREAD: Duration = Duration::from_millis(100);

/// The longest wait for a read while the last one still counts.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);

/// The time after which a read has failed.
pub(crate) const READ_MAX: Duration = Duration::from_secs(10);

/// The least time between two warnings about a key's old secret.
const OLD_SECRET_EVERY: Duration = Duration::from_mins(10);

/// The most reads in a second for ids that are not known as keys.
const UNKNOWN_READS_MAX: usize = 20;

const CROWDED: &str = "the server is receiving too many unknown API keys; try again in a second";

const STORE_AWAY: &str = "cannot verify the API key because the store is not responding; try again";

/// Returns the error for credentials that cannot be checked now. It is no denial, because workers exit on those.
pub(crate) fn cannot_verify(cause: &str) -> EngineError {
    EngineError::Transport { backend: "keys", kind: BackendErrorKind::Transport, message: cause.to_owned() }
}

/// The end of a read.
type End = Shared<BoxFuture<'static, ()>>;

struct Load {
    began: Duration,
    has_ended: bool,
    end: End,
}

#[derive(Default)]
struct Entry {
    /// The answer of the last read that succeeded, and the start of that read.
    key: Option<Arc<ApiKey>>,
    read_at: Option<Duration>,
    load: Option<Load>,
    /// The last hour of use that this node has reported.
    noted: Option<TimestampMs>,
    /// The time of the last warning about the key's old secret.
    warned_at: Option<Duration>,
    /// The last scrape that was allowed without the store.
    scraped_at: Option<Duration>,
}

/// A key or its absence, and the time at which to ask again.
pub(crate) type Found = (Option<Arc<ApiKey>>, Duration);

impl Entry {
    fn fresh(&self, now: Duration) -> Option<Found> {
        self.read_at.map(|at| (self.key.clone(), at + TRUST)).filter(|(_, until)| now < *until)
    }

    fn stale(&self, now: Duration) -> Option<Found> {
        let until = self.key.as_ref().and(self.read_at)? + GRACE;
        (now < until).then(|| (self.key.clone(), until.min(now + RETRY)))
    }
}

#[derive(Default)]
struct Table {
    entries: HashMap<ApiKeyId, Entry>,
    /// The recent reads for unknown ids, oldest first.
    unknown: VecDeque<(Duration, ApiKeyId)>,
}

impl Table {
    /// Counts a read for an unknown id, if one is left. Forgets the ids that such reads did not find.
    fn admit_unknown(&mut self, id: ApiKeyId, now: Duration) -> bool {
        while let Some((at, old)) = self.unknown.pop_front_if(|(at, _)| *at + READ_MAX <= now) {
            let is_idle =
                |entry: &Entry| entry.key.is_none() && entry.load.as_ref().is_none_or(|load| load.began <= at);
            if self.entries.get(&old).is_some_and(is_idle) {
                self.entries.remove(&old);
            }
        }
        let oldest = self.unknown.iter().nth_back(UNKNOWN_READS_MAX - 1);
        let has_room = oldest.is_none_or(|(at, _)| *at + Duration::from_secs(1) <= now);
        self.unknown.extend(has_room.then_some((now, id)));
        has_room
    }
}

/// The keys of a node.
pub(crate) struct Keys {
    pub store: Arc<dyn Keystore>,
    clock: Arc<dyn Clock>,
    table: Mutex<Table>,
}

impl Keys {
    pub fn new(store: Arc<dyn Keystore>, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { store, clock, table: Mutex::default() })
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a key as it was at most [`TRUST`] ago, or [`GRACE`] ago if the store does not answer.
    pub async fn get(self: &Arc<Self>, id: ApiKeyId) -> EngineResult<Found> {
        let (end, until) = {
            let (mut table, now) = (self.table(), self.clock.monotonic());
            let entry = table.entries.get(&id);
            if let Some(found) = entry.and_then(|entry| entry.fresh(now)) {
                return Ok(found);
            }
            let patience = if entry.and_then(|entry| entry.stale(now)).is_some() { PATIENCE } else { READ_MAX };
            let is_recent = |load: &&Load| now < load.began + if load.has_ended { RETRY } else { READ_MAX };
            if let Some(load) = entry.and_then(|entry| entry.load.as_ref()).filter(is_recent) {
                (load.end.clone(), load.began + patience)
            } else if entry.is_some_and(|entry| entry.key.is_some()) || table.admit_unknown(id, now) {
                (self.begin_load(&mut table, id, now), now + patience)
            } else {
                return Err(cannot_verify(CROWDED));
            }
        };
        tokio::select! {
            biased;
            () = end => {}
            () = self.clock.sleep_until(until) => {}
        }
        let now = self.clock.monotonic();
        let found = self.table().entries.get(&id).and_then(|entry| entry.fresh(now).or_else(|| entry.stale(now)));
        found.ok_or_else(|| cannot_verify(STORE_AWAY))
    }

    /// Returns a key like [`Self::get`], but reads it again unless it `fits`, because it may just have been rotated.
    ///
    /// Its callers wait for the key's next turn and share that read, so a wrong secret delays no other key.
    pub async fn get_matching(
        self: &Arc<Self>,
        id: ApiKeyId,
        fits: &(dyn Fn(&ApiKey) -> bool + Sync),
    ) -> EngineResult<Found> {
        let asked = self.clock.monotonic();
        loop {
            let found = self.get(id).await?;
            if found.0.as_deref().is_none_or(fits) {
                return Ok(found);
            }
            let end = {
                let (mut table, now) = (self.table(), self.clock.monotonic());
                let Some(entry) = table.entries.get(&id) else { return Ok((None, now)) };
                match &entry.load {
                    _ if entry.read_at >= Some(asked) => return Ok((entry.key.clone(), found.1)),
                    Some(load) if !load.has_ended => load.end.clone(),
                    Some(load) if load.began >= asked => return Err(cannot_verify(STORE_AWAY)),
                    Some(load) if now < load.began + REREAD => self.clock.sleep_until(load.began + REREAD).shared(),
                    _ => self.begin_load(&mut table, id, now),
                }
            };
            end.await;
        }
    }

    /// Returns the last known state of a key that was read or has scraped recently.
    pub fn of_scraper(&self, id: ApiKeyId) -> Option<Arc<ApiKey>> {
        let table = self.table();
        let entry = table.entries.get(&id)?;
        let until = entry.read_at.max(entry.scraped_at)? + SCRAPE_PAUSE_MAX;
        entry.key.clone().filter(|_| self.clock.monotonic() < until)
    }

    pub fn note_scrape(&self, id: ApiKeyId) {
        if let Some(entry) = self.table().entries.get_mut(&id) {
            entry.scraped_at = Some(self.clock.monotonic());
        }
    }

    fn begin_load(self: &Arc<Self>, table: &mut Table, id: ApiKeyId, now: Duration) -> End {
        let end = tokio::spawn(self.clone().load(id, now)).map(drop).boxed().shared();
        table.entries.entry(id).or_default().load = Some(Load { began: now, has_ended: false, end: end.clone() });
        end
    }

    async fn load(self: Arc<Self>, id: ApiKeyId, began: Duration) {
        let read = tokio::select! {
            biased;
            read = self.store.load_api_key(id) => read,
            () = self.clock.sleep_until(began + READ_MAX) => Err(cannot_verify("the store did not respond in time")),
        };
        let mut table = self.table();
        let Some(entry) = table.entries.get_mut(&id) else { return };
        let Some(load) = entry.load.as_mut().filter(|load| load.began == began) else { return };
        load.has_ended = true;
        match read {
            Ok(key) => (entry.key, entry.read_at) = (key, Some(began)),
            Err(error) => tracing::debug!(%error, key_id = %id, "failed to read an API key from the store"),
        }
    }

    /// Reports that somebody has sent the secret from before a rotation.
    pub fn note_old_secret(&self, key: &ApiKey) {
        self.store.note_old_secret_use(key.id);

        let now = self.clock.monotonic();
        let is_due = |entry: &&mut Entry| entry.warned_at.is_none_or(|at| at + OLD_SECRET_EVERY <= now);
        if let Some(entry) = self.table().entries.get_mut(&key.id).filter(is_due) {
            entry.warned_at = Some(now);
            tracing::warn!(key = key.name, "an API key is still used with its old secret, which will soon expire");
        }
    }

    /// Stores the hour of a use, once, and without delaying the caller.
    pub fn note_use(&self, key: &ApiKey, now: TimestampMs) {
        let (Some(hour), id) = (key.new_use(now), key.id) else { return };
        if self.table().entries.get_mut(&id).is_some_and(|entry| entry.noted.replace(hour) != Some(hour)) {
            let store = self.store.clone();
            tokio::spawn(async move {
                if let Err(error) = store.note_api_key_use(id).await {
                    tracing::warn!(
                        %error,
                        key_id = %id,
                        "failed to record when an API key was last used; the key still works, but its last-used time \
                         may be out of date"
                    );
                }
            });
        }
    }
}
