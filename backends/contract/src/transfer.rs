//! Defines [`Transfer`], the calls with which `leasehold migrate --to` copies all data to another store. Such a
//! migration is called a *move* here, and is unrelated to moving a partition between nodes.
//!
//! Both stores of a move carry a [`Mark`], so that unfinished work never runs from both copies. A marked store rejects
//! inbox rows, fails [`prepare`](crate::Lifecycle::prepare), and registers no node except the one that the mark names.
//! Only stores of format 7 or later are marked, so programs that do not know about marks reject them too.

use crate::upgrade::UpgradeBatch;
use crate::{Backend, Expected, Obstacle, StoreError, StoreIdentity, StoreResult};
use async_trait::async_trait;
use leasehold_core::error::EngineError;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use std::fmt;
use std::str::FromStr;
use uuid::Uuid;

/// The error that an application gets from the inbox of a marked store. It needs no escaping in SQL.
pub const INBOX_CLOSED: &str = "this Leasehold store accepts no tasks, because `leasehold migrate --to` is moving it \
    or has moved it. Submit within the database that the server uses, or submit after your commit with an \
    idempotency key";

/// A store that can be the source or the target of a move.
#[async_trait]
pub trait Transfer: Backend {
    /// Acts as [`prepare`](crate::Lifecycle::prepare), but accepts a marked store.
    ///
    /// If this call creates the store, the store gets the identity and the mark of `new` in the same atomic write.
    async fn prepare_for_move(&self, config: &PartitionConfig, new: Option<NewStore<'_>>)
    -> StoreResult<StoreIdentity>;

    /// Reads the store's mark.
    async fn mark(&self) -> StoreResult<Option<Mark>>;

    /// Replaces the mark atomically. Returns false, and changes nothing, if the current mark is not `expected`.
    ///
    /// A concurrent registration or inbox insert either commits before a new mark does, or is rejected.
    async fn swap_mark(&self, expected: Option<&Mark>, new: Option<&Mark>) -> StoreResult<bool>;

    /// Reads about `limit` kept records in any order, including the kinds that ordinary scans cannot list. A record may
    /// come twice.
    async fn scan_all_kept(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<UpgradeBatch>;

    /// Gives partitions any epochs, even lower ones, so that commits can append events under their original ids.
    ///
    /// Their commits then count from 0 again. Skips a partition unless `node` still owns it under the given head.
    async fn set_epochs(&self, node: NodeId, epochs: &[(Expected, u64)]) -> StoreResult<()>;

    /// Lists the replicas that could replace the server which holds the mark.
    async fn replicas(&self) -> StoreResult<Vec<Replica>>;
}

/// The progress of a replica, in bytes of its primary's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    /// Describes it to an operator. The name survives a reconnect, but need not be unique.
    pub name: String,
    /// The position that it has confirmed.
    pub position: u64,
    /// The primary's position. It covers the last [`swap_mark`](Transfer::swap_mark) and all earlier writes.
    pub primary_position: u64,
}

/// The values that the target of a move is created with.
#[derive(Clone, Copy, Debug)]
pub struct NewStore<'a> {
    /// The source's identity. The target keeps its own schema version.
    pub identity: &'a StoreIdentity,
    /// The target's mark.
    pub mark: &'a Mark,
}

/// The state of a marked store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// A source that is being copied. The move can still be abandoned.
    Frozen,
    /// A source whose copy was verified. It is never served again.
    Retired,
    /// A target that is not enabled yet.
    Unfinished,
}

impl Stage {
    const ALL: [Self; 3] = [Self::Frozen, Self::Retired, Self::Unfinished];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Frozen => "frozen",
            Self::Retired => "retired",
            Self::Unfinished => "unfinished",
        }
    }
}

/// Records that a store takes part in a move. Stores keep it as its `Display` text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The state of this store.
    pub stage: Stage,
    /// Pairs one source with one target. A resumed move keeps it.
    pub move_id: Uuid,
    /// The node id of the latest run of the command.
    pub node: NodeId,
    /// Describes the other store, without a password.
    pub peer: String,
}

impl Mark {
    /// Explains why the store cannot be served.
    pub fn obstacle(&self) -> Obstacle {
        let peer = &self.peer;
        match self.stage {
            Stage::Frozen => Obstacle::new(
                format!("This store is being moved to {peer}"),
                "If the move was interrupted, run the same `leasehold migrate --to` again to finish it, or \
                 `leasehold migrate --abandon` to keep using this store",
            ),
            Stage::Retired => Obstacle::new(
                format!("This store was moved to {peer}, and is retired"),
                "Configure the new store. If the move was interrupted, first run the same `leasehold migrate --to` \
                 again",
            ),
            Stage::Unfinished => Obstacle::new(
                format!("This store is an unfinished copy of {peer}"),
                "To finish the move, run `leasehold migrate --to` again with the old store's configuration. If the \
                 move was abandoned, delete this copy",
            ),
        }
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.stage.as_str(), self.move_id, self.node, self.peer)
    }
}

impl FromStr for Mark {
    type Err = StoreError;

    fn from_str(text: &str) -> StoreResult<Self> {
        let mut words = text.splitn(4, ' ');
        let mut parse = || {
            let name = words.next()?;
            Some(Self {
                stage: Stage::ALL.into_iter().find(|stage| stage.as_str() == name)?,
                move_id: words.next()?.parse().ok()?,
                node: NodeId::from_uuid(words.next()?.parse().ok()?),
                peer: words.next()?.to_owned(),
            })
        };
        parse().ok_or_else(|| EngineError::corruption("move", "mark", text).into())
    }
}

/// Fails if the store is marked.
pub async fn require_unmarked(store: &dyn Transfer) -> StoreResult<()> {
    store.mark().await?.map_or(Ok(()), |mark| Err(mark.obstacle().into()))
}
