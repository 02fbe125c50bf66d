//! Writes [packed claims](super::packs) to their executions' rows: after a second, and in a takeover.
//!
//! Until then, a partition's recent claims share one row of `claims`, and their rows in `executions` still look ready.
//!
//! Unpacking changes the result of no read, so it needs no ownership check, and may run late or twice. It holds the
//! pack's lock, which a commit also needs to write one of those rows.
//!
//! After unpacking, the node forgets the pack and relies on its being empty. A failover that loses the statement would
//! break that assumption. So the statement also advances a commit count in the table `heads`, which every commit
//! checks. If the statement is lost, that count is behind, and all of the node's commits fail.

use super::OwnershipCache;
use super::head::COMMITTERS;
use super::packs::{OwnershipTerm, Pack, Packs};
use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lookup::{pack_of, row_of};
use crate::pool::Pool;
use leasehold_backend::sql::{Column, Counters};
use leasehold_backend::{Clock, StoreResult};
use leasehold_core::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::RwLock;

/// The longest time for which a claim stays out of its row.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The least time between two statements. Each also takes the packs that would become too old before the next.
const PAUSE: Duration = Duration::from_millis(250);

/// Writes each *member*, an execution that a pack lists, to its row if it can lock that row. It then empties each pack
/// whose members were all written. `{lock}` is the locking clause, and `{rest}` is the statement's final query.
const UNPACK: &str = concat!(
    "WITH seen AS MATERIALIZED (SELECT p.partition, n.seq, n.is_filled FROM unnest({partitions}) AS p (partition) \
        LEFT JOIN LATERAL ",
    pack_of!("c.seq, c.ids <> '{}' AS is_filled", "p.partition"),
    " AS n ON true), \
    packs AS MATERIALIZED (SELECT c.* FROM seen AS s, LATERAL (SELECT * FROM @claims \
        WHERE partition = s.partition AND seq = s.seq AND s.is_filled LIMIT 1 {lock}) AS c), \
    members AS MATERIALIZED (SELECT c.partition, m.*, \
            (SELECT true FROM @executions WHERE partition = c.partition AND id = m.id {lock}) AS is_locked \
        FROM packs AS c, unnest(c.ids, c.expiries, c.workers, c.records) AS m (id, expiry, worker, record) WHERE ",
    row_of!("executions", "o.record <> m.record", "c.partition", "m.id"),
    "), moved AS (UPDATE @executions AS e SET lifecycle_phase = 'active', public_state = 'active', queue = 'active', \
            rank = NULL, score = m.expiry, lease_expires_at = m.expiry, worker_instance = m.worker, record = m.record \
        FROM members AS m WHERE m.is_locked AND e.partition = ANY (ARRAY[m.partition]) AND e.id = m.id RETURNING 1), \
    emptied AS (UPDATE @claims AS e SET seq = e.seq + 1, ids = '{}', expiries = '{}', workers = '{}', records = '{}' \
        FROM packs AS c WHERE e.partition = ANY (ARRAY[c.partition]) AND e.seq = c.seq \
            AND c.partition NOT IN (SELECT partition FROM members WHERE is_locked IS NULL) RETURNING e.partition) \
    {rest}"
);

/// Returns the template that empties the packs of an array of partitions, once the commits of their former owners
/// have ended. A partition without a pack gets an empty one.
pub(crate) fn in_takeover(partitions: &str) -> String {
    template(partitions, "FOR UPDATE", "INSERT INTO @claims (partition) SELECT partition FROM seen WHERE seq IS NULL")
}

fn template(partitions: &str, lock: &str, rest: &str) -> String {
    UNPACK.replace("{partitions}", partitions).replace("{lock}", lock).replace("{rest}", rest)
}

/// Starts the task that unpacks old claims. It ends when no packed execution is running, or when the store closes.
pub(super) fn start(store: &PostgresBackend) {
    // The final query returns the task's new commit count, the partitions whose packs it could not empty, and the
    // number of written rows.
    let rest = "UPDATE @heads SET seq = seq + 1 WHERE node = ? AND committer = ? AND seq >= ? \
        RETURNING seq, ARRAY(SELECT partition FROM seen WHERE is_filled EXCEPT SELECT partition FROM emptied), \
            (SELECT count(*) FROM moved) + (SELECT count(*) FROM emptied)";
    let task = ByAge {
        packs: Arc::clone(&store.packs),
        ownership_cache: Arc::clone(&store.ownership_cache),
        counters: Arc::clone(&store.counters),
        upkeep: Arc::clone(&store.upkeep),
        // With `SKIP LOCKED` it never waits for a row that a commit has locked, so the two cannot deadlock.
        text: store.texts().get_or_build(rest, 0, || template("?::int4[]", "FOR UPDATE SKIP LOCKED", rest)),
    };
    tokio::spawn(task.run(Arc::downgrade(&store.pools.readers), Arc::clone(&store.pools.dialer.clock)));
}

/// The background task that unpacks the packs whose oldest running claim has reached [`AGE_MAX`].
struct ByAge {
    packs: Arc<Packs>,
    ownership_cache: Arc<OwnershipCache>,
    counters: Arc<Counters>,
    /// Held in shared mode during each statement, so that a commit that has timed out on its locks can wait for it.
    upkeep: Arc<RwLock<()>>,
    text: Arc<str>,
}

impl ByAge {
    /// Sleeps until the oldest claim is due, unpacks, and repeats. It holds the pool weakly, so it ends with the store.
    async fn run(self, pool: Weak<Pool>, clock: Arc<dyn Clock>) {
        let mut next_round_at = Duration::ZERO;
        while let Some(since) = self.oldest() {
            clock.sleep_until(next_round_at.max(since + AGE_MAX)).await;
            let Some(pool) = pool.upgrade().filter(|pool| !pool.is_closed()) else { return };
            next_round_at = clock.monotonic() + PAUSE;

            let mut due = BTreeMap::<_, Vec<_>>::new();
            let is_due = |pack: &Pack| pack.since().is_some_and(|since| since + AGE_MAX < next_round_at);
            for (term, pack) in self.packs.known().packs.iter().filter(|(_, pack)| is_due(pack)) {
                due.entry(term.node).or_default().push((*term, Arc::clone(pack)));
            }

            for (node, due) in due {
                if let Err(error) = self.unpack(node, &due, &pool).await {
                    tracing::debug!(%error, "could not unpack batched claims; will retry");
                }
            }
        }
    }

    /// Returns the time of the oldest packed claim that is still running. If there is none, this task ends, and the
    /// next pack starts another.
    fn oldest(&self) -> Option<Duration> {
        let mut known = self.packs.known();
        let oldest = known.packs.values().filter_map(|pack| pack.since()).min();
        known.is_watched = oldest.is_some();
        oldest
    }

    /// Unpacks the packs of one node, and forgets them. A pack that was skipped because of a lock stays for the next
    /// round.
    async fn unpack(&self, node: NodeId, due: &[(OwnershipTerm, Arc<Pack>)], pool: &Pool) -> StoreResult<()> {
        let partitions: BTreeSet<_> = due.iter().map(|(term, _)| term.partition).collect();
        let binds = || {
            let mut binds = Binds::default();
            binds.partitions(partitions.iter().copied());
            binds.uuid(node.as_uuid());
            // In `heads`, the row after those of the committers belongs to this task.
            binds.small_int(COMMITTERS as i32);
            binds.int(self.ownership_cache.reached(node)[COMMITTERS]);
            binds
        };

        let mut passed_over = BTreeSet::new();
        let _upkeep = self.upkeep.read().await;
        // If no row comes back, the stored count is behind what this node has written. The node can then commit no
        // more, so its packs are forgotten too.
        if let Some(row) = pool.repeatable(&self.text, binds).await?.first() {
            let column = Column::of(row, "heads", &node);
            self.ownership_cache.note_reached(node, COMMITTERS, column.int(0, "seq")?);
            passed_over = row.partitions(&column, 1, "partition")?;
            Counters::add(&self.counters.rows_written, column.count(2, "rows")?);
        }

        let mut known = self.packs.known();
        for (term, pack) in due.iter().filter(|(term, _)| !passed_over.contains(&term.partition)) {
            // A commit may have written another pack since.
            if known.packs.get(term).is_some_and(|now| Arc::ptr_eq(now, pack)) {
                known.packs.remove(term);
            }
        }
        Ok(())
    }
}
