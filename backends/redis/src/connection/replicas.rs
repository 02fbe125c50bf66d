//! Tracks how far each replica of a Cluster's primary has got, and for how long it has been behind.
//!
//! A node waits for the replicas before it passes a commit's effects on to another partition, because a failover could
//! still lose that commit (see `replication.rs`). A replica that stays behind must not block this for ever, so after
//! [`LAG_MAX`] nobody waits for it.

use super::link::Link;
use crate::values::{field, text};
use leasehold_backend::{Replication, StoreResult, SystemClock};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::Mutex;

/// A replica that is behind for this long is overdue.
pub(super) const LAG_MAX: Duration = Duration::from_secs(60);

/// The interval at which an overdue replica is polled.
const RECHECK_EVERY: Duration = Duration::from_secs(5);
/// The time limit of each poll of an overdue replica.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// A position in a replication stream.
pub(super) struct Position {
    /// The replication id. Offsets can only be compared within one stream.
    pub stream: String,
    pub offset: u64,
}

impl Position {
    /// Reads the position of a replica or a primary from its reply to `INFO replication`.
    pub fn parse(info: &str) -> Option<Self> {
        let offset = field(info, "slave_repl_offset").or_else(|| field(info, "master_repl_offset"))?;
        Some(Self { stream: field(info, "master_replid")?.to_owned(), offset: offset.parse().ok()? })
    }
}

/// The connection to one replica, and what is known of its lag.
pub(super) struct Replica {
    link: Link,
    lag: Lag,
    polled_at: Duration,
}

/// The findings of a replica's earlier polls.
#[derive(Clone, Copy)]
enum Lag {
    None,
    /// It has not reached the offset `missed`, which was wanted at the time `since`.
    Behind {
        missed: u64,
        since: Duration,
    },
    /// It has been behind for [`LAG_MAX`]. It stays overdue until it reaches `missed`, the offset that the last poll
    /// wanted.
    Overdue {
        missed: u64,
    },
}

/// The result of polling a replica.
pub(super) enum Progress {
    CaughtUp,
    Behind,
    /// It has been behind for [`LAG_MAX`].
    Overdue,
}

impl Replica {
    pub const fn new(link: Link) -> Self {
        Self { link, lag: Lag::None, polled_at: Duration::ZERO }
    }

    /// Polls the replica, and compares its position with `wanted`. An overdue replica is polled only occasionally.
    pub async fn progress(&mut self, wanted: &Position, now: Duration) -> Progress {
        self.lag = match self.lag {
            // The replica counts as behind until a poll shows that it has caught up.
            Lag::None => Lag::Behind { missed: wanted.offset, since: now },
            Lag::Behind { missed, since } if now >= since + LAG_MAX => Lag::Overdue { missed },
            unchanged => unchanged,
        };
        let is_overdue = matches!(self.lag, Lag::Overdue { .. });
        if is_overdue && now < self.polled_at + RECHECK_EVERY {
            return Progress::Overdue;
        }

        self.polled_at = now;
        let timeout = if is_overdue { RECHECK_TIMEOUT } else { LAG_MAX };
        // An unreachable replica is behind, because the Cluster may still promote it.
        let position = tokio::time::timeout(timeout, self.position()).await.ok().flatten();
        let has_reached =
            |offset| position.as_ref().is_some_and(|at| at.stream == wanted.stream && at.offset >= offset);

        let (lag, progress) = match self.lag {
            _ if has_reached(wanted.offset) => (Lag::None, Progress::CaughtUp),
            // It has reached what the previous poll wanted, so it is making progress. Wait for it again, with a new
            // `LAG_MAX`.
            Lag::Overdue { missed } if has_reached(missed) => (Lag::None, Progress::Behind),
            Lag::Overdue { .. } => (Lag::Overdue { missed: wanted.offset }, Progress::Overdue),
            behind => (behind, Progress::Behind),
        };
        self.lag = lag;
        progress
    }

    async fn position(&self) -> Option<Position> {
        let values = self.link.send(redis::pipe().cmd("INFO").arg("replication")).await.ok()?;
        Position::parse(&text(values.first()?)?)
    }
}

/// The replicas of one primary, by host and port.
pub(super) type Replicas = BTreeMap<(String, u16), Replica>;

/// The result of one [round](super::replication) of waiting, and the slots for which it holds.
pub(super) type Round = StoreResult<(Replication, Vec<RangeInclusive<u16>>)>;

/// The state that a round keeps locked while it runs.
#[derive(Default)]
pub(super) struct State {
    pub replicas: Replicas,
    /// The last finished round, with its number.
    pub last: Option<(u64, Round)>,
}

/// Follows the replicas of one primary.
pub(super) struct ReplicaWatch {
    /// The connection to the primary, on which a round reads its offset and its list of replicas.
    pub link: Link,
    pub clock: SystemClock,
    /// The number of the next round that starts.
    pub next_round: AtomicU64,
    pub state: Mutex<State>,
}

impl ReplicaWatch {
    pub fn new(link: Link) -> Self {
        Self { link, clock: SystemClock::default(), next_round: AtomicU64::new(0), state: Mutex::default() }
    }

    /// Closes its connections. A running round fails at its next poll.
    pub fn close(&self) {
        self.link.close_now();
        if let Ok(mut state) = self.state.try_lock() {
            state.replicas.clear();
        }
    }
}
