//! Caches the API keys that a node has read.
//!
//! A key is read only when a caller presents it, so an idle node reads nothing. The result is trusted for 5 s.
//! Concurrent callers share one read, which runs in its own task because any of them may stall or disconnect.
//!
//! Revoking a key therefore takes effect within 5 s. It also closes the key's event feeds, polls and dashboard
//! sessions, and its workers can no longer renew their leases. After an update of a key, existing executions keep their
//! old limits. A schedule keeps them too, until its definition is saved again.
//!
//! If the store is unreachable, a node accepts recently used keys for another minute. After that it returns 503, so
//! that workers wait instead of exiting. A key that scrapes `/metrics` at least every five minutes can keep doing so,
//! because the alerts about the outage depend on it.
//!
//! Anybody can send made-up key ids, so the reads of unknown ids are limited to 20 a second.

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use leasehold_contract::{EngineError, EngineResult, Keystore};
use leasehold_core::access::{ApiKey, ApiKeyId};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::time::TimestampMs;
use leasehold_platform::Clock;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The time for which a read is trusted, counted from its start. It bounds the delay of a revocation.
pub(crate) const TRUST: Duration = Duration::from_secs(5);

/// The time for which a read is trusted if the store does not respond to a newer one.
const GRACE: Duration = Duration::from_secs(60);

/// The longest pause between two scrapes after which a key may still scrape without the store.
const SCRAPE_PAUSE_MAX: Duration = Duration::from_mins(5);

/// The minimum time between two reads of one key.
const RETRY: Duration = Duration::from_secs(1);

/// The minimum time between two reads of a key whose secret does not match, and which may just have been rotated.
const REREAD: Duration = Duration::from_millis(100);

/// The longest wait for a read, if the caller can fall back on an earlier one.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);

/// The time after which a read has failed.
pub(crate) const READ_MAX: Duration = Duration::from_secs(10);

/// The least time between two warnings about a key's old secret.
const OLD_SECRET_EVERY: Duration = Duration::from_mins(10);

/// The maximum number of reads per second for ids that are not known to be keys.
const UNKNOWN_READS_MAX: usize = 20;

/// The messages of [`cannot_verify`] for the rate limit and for an outage of the store.
const CROWDED: &str = "the server is receiving too many unknown API keys; try again in a second";

const STORE_AWAY: &str = "cannot verify the API key because the store is not responding; try again";

/// Returns the error for credentials that cannot be checked now. It is not a denial, because that makes workers exit.
pub(crate) fn cannot_verify(cause: &str) -> EngineError {
    EngineError::Transport { backend: "keys", kind: BackendErrorKind::Transport, message: cause.to_owned() }
}

/// Completes when a read has finished. Any number of callers can await it.
type End = Shared<BoxFuture<'static, ()>>;

/// The latest read of a key, which may still be running.
struct Load {
    began: Duration,
    has_ended: bool,
    end: End,
}

/// The cached state of one key id. All durations are times on the monotonic clock.
#[derive(Default)]
struct Entry {
    /// The result of the last successful read, which is `None` if the key does not exist.
    key: Option<Arc<ApiKey>>,
    /// The time at which that read started.
    read_at: Option<Duration>,
    load: Option<Load>,
    /// The last hour that this node has sent to the store as the key's time of last use.
    noted: Option<TimestampMs>,
    /// The time of the last warning about the key's old secret.
    warned_at: Option<Duration>,
    /// The last scrape that was allowed without the store.
    scraped_at: Option<Duration>,
}

/// A key, or `None` if it does not exist, and the monotonic time at which to check it again.
pub(crate) type Found = (Option<Arc<ApiKey>>, Duration);

impl Entry {
    /// Returns the last read if it is younger than [`TRUST`].
    fn fresh(&self, now: Duration) -> Option<Found> {
        self.read_at.map(|at| (self.key.clone(), at + TRUST)).filter(|(_, until)| now < *until)
    }

    /// Returns the last read if it found the key and is younger than [`GRACE`].
    fn stale(&self, now: Duration) -> Option<Found> {
        let until = self.key.as_ref().and(self.read_at)? + GRACE;
        (now < until).then(|| (self.key.clone(), until.min(now + RETRY)))
    }
}

/// The contents of the cache, behind its lock.
#[derive(Default)]
struct Table {
    entries: HashMap<ApiKeyId, Entry>,
    /// The recent reads for unknown ids, oldest first.
    unknown: VecDeque<(Duration, ApiKeyId)>,
}

impl Table {
    /// Returns true, and counts the read, if the rate limit allows another read of an unknown id.
    fn admit_unknown(&mut self, id: ApiKeyId, now: Duration) -> bool {
        // Remove the entries of ids that turned out not to exist, so that made-up ids cannot fill the table.
        while let Some((at, old)) = self.unknown.pop_front_if(|(at, _)| *at + READ_MAX <= now) {
            let is_idle =
                |entry: &Entry| entry.key.is_none() && entry.load.as_ref().is_none_or(|load| load.began <= at);
            if self.entries.get(&old).is_some_and(is_idle) {
                self.entries.remove(&old);
            }
        }

        // There is room unless the last `UNKNOWN_READS_MAX` reads all started within the past second.
        let oldest = self.unknown.iter().nth_back(UNKNOWN_READS_MAX - 1);
        let has_room = oldest.is_none_or(|(at, _)| *at + Duration::from_secs(1) <= now);
        self.unknown.extend(has_room.then_some((now, id)));
        has_room
    }
}

/// A node's cache of API keys.
pub(crate) struct Keys {
    pub store: Arc<dyn Keystore>,
    clock: Arc<dyn Clock>,
    table: Mutex<Table>,
}

impl Keys {
    pub fn new(store: Arc<dyn Keystore>, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { store, clock, table: Mutex::default() })
    }

    /// Returns a key as it was at most [`TRUST`] ago, or [`GRACE`] ago if the store does not answer.
    pub async fn get(self: &Arc<Self>, id: ApiKeyId) -> EngineResult<Found> {
        // Unless the cache is fresh, choose a read to wait for, and the time at which to stop waiting.
        let (end, until) = {
            let mut table = self.table.lock();
            let now = self.clock.monotonic();
            let entry = table.entries.get(&id);
            if let Some(found) = entry.and_then(|entry| entry.fresh(now)) {
                return Ok(found);
            }

            // Join a running or recent read, or else start one.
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

        // If the read has failed or is still running, fall back on the previous one.
        let now = self.clock.monotonic();
        let found = self.table.lock().entries.get(&id).and_then(|entry| entry.fresh(now).or_else(|| entry.stale(now)));
        found.ok_or_else(|| cannot_verify(STORE_AWAY))
    }

    /// Like [`Self::get`], but if `fits` rejects the cached key, waits for a read that started after this call. The key
    /// may just have been rotated.
    ///
    /// Callers share these reads, which are at least [`REREAD`] apart for each key. So wrong secrets delay no other
    /// key.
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

            // The cached key does not fit. Wait for a running read, for the end of the pause between reads, or for a
            // new read, and then look again.
            let end = {
                let mut table = self.table.lock();
                let now = self.clock.monotonic();
                let Some(entry) = table.entries.get(&id) else { return Ok((None, now)) };
                match &entry.load {
                    // This read is new enough to be final, whether or not the key fits.
                    _ if entry.read_at >= Some(asked) => return Ok((entry.key.clone(), found.1)),
                    Some(load) if !load.has_ended => load.end.clone(),
                    // A read that was new enough has failed.
                    Some(load) if load.began >= asked => return Err(cannot_verify(STORE_AWAY)),
                    Some(load) if now < load.began + REREAD => self.clock.sleep_until(load.began + REREAD).shared(),
                    _ => self.begin_load(&mut table, id, now),
                }
            };
            end.await;
        }
    }

    /// Returns the last known state of a key that was read, or has scraped, within [`SCRAPE_PAUSE_MAX`].
    pub fn of_scraper(&self, id: ApiKeyId) -> Option<Arc<ApiKey>> {
        let table = self.table.lock();
        let entry = table.entries.get(&id)?;
        let until = entry.read_at.max(entry.scraped_at)? + SCRAPE_PAUSE_MAX;
        entry.key.clone().filter(|_| self.clock.monotonic() < until)
    }

    /// Notes that a key has scraped `/metrics` during an outage, which lets it continue to do so.
    pub fn note_scrape(&self, id: ApiKeyId) {
        if let Some(entry) = self.table.lock().entries.get_mut(&id) {
            entry.scraped_at = Some(self.clock.monotonic());
        }
    }

    /// Starts a read of a key in its own task, and returns a future that completes with it.
    fn begin_load(self: &Arc<Self>, table: &mut Table, id: ApiKeyId, now: Duration) -> End {
        let end = tokio::spawn(self.clone().load(id, now)).map(drop).boxed().shared();
        table.entries.entry(id).or_default().load = Some(Load { began: now, has_ended: false, end: end.clone() });
        end
    }

    /// Reads a key from the store into the cache. After a failure, the previous result stays.
    async fn load(self: Arc<Self>, id: ApiKeyId, began: Duration) {
        let read = tokio::select! {
            biased;
            read = self.store.load_api_key(id) => read,
            () = self.clock.sleep_until(began + READ_MAX) => Err(cannot_verify("the store did not respond in time")),
        };

        // Ignore the result if a newer read has replaced this one.
        let mut table = self.table.lock();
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
        if let Some(entry) = self.table.lock().entries.get_mut(&key.id).filter(is_due) {
            entry.warned_at = Some(now);
            tracing::warn!(key = key.name, "an API key is still used with its old secret, which will soon expire");
        }
    }

    /// Stores the hour of a key's last use, at most once an hour and in the background.
    pub fn note_use(&self, key: &ApiKey, now: TimestampMs) {
        let (Some(hour), id) = (key.new_use(now), key.id) else { return };
        if self.table.lock().entries.get_mut(&id).is_some_and(|entry| entry.noted.replace(hour) != Some(hour)) {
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
