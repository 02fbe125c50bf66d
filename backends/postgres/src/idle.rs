//! Holds the idle connections of a group of pools, which lend them to each other while the server refuses new ones.
//!
//! Commits, ownership changes and reads each have their own pool. At the server's connection limit, a pool that has
//! lost its connection could otherwise not work at all.

use crate::connection::Connection;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use tokio::sync::Notify;

/// The idle connections of all pools that lend to each other.
struct Group {
    lists: Vec<Mutex<Vec<Connection>>>,
    /// Wakes the borrowers whenever a connection becomes idle.
    returned: Notify,
}

/// The idle connections of one pool, newest last.
pub(crate) struct Idle {
    group: Arc<Group>,
    /// The position of this pool's list in the group.
    index: usize,
    /// A reference counter, which has one clone for each connection that the pool is using.
    users: Arc<()>,
}

impl Idle {
    /// Returns the lists of `N` pools that lend to each other.
    pub(crate) fn group<const N: usize>() -> [Self; N] {
        let group = Arc::new(Group { lists: (0..N).map(|_| Mutex::default()).collect(), returned: Notify::new() });
        std::array::from_fn(|index| Self { group: Arc::clone(&group), index, users: Arc::default() })
    }

    /// Returns true if the group has other pools.
    pub(crate) fn can_borrow(&self) -> bool {
        self.group.lists.len() > 1
    }

    pub(crate) fn own(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.list(self.index)
    }

    fn list(&self, index: usize) -> MutexGuard<'_, Vec<Connection>> {
        self.group.lists[index].lock()
    }

    pub(crate) fn push(&self, connection: Connection) {
        self.own().push(connection);
        self.group.returned.notify_waiters();
    }

    /// Counts a connection as in use by this pool, until the result is dropped.
    pub(crate) fn begin_use(&self) -> Arc<()> {
        Arc::clone(&self.users)
    }

    /// Waits for an idle connection, and takes it. Those of another `generation` are skipped, because they may lead to
    /// a former primary.
    ///
    /// Only a pool that has no connection at all takes one from another. So reads cannot starve commits.
    pub(crate) async fn borrow(&self, generation: u64) -> Connection {
        let take = |index| self.list(index).pop_if(|connection| connection.generation == generation);
        loop {
            // This comes before the search, so that no connection is missed that returns in between.
            let returned = self.group.returned.notified();

            // A count of 1 means that this pool is using no connection.
            let lenders = if Arc::strong_count(&self.users) == 1 { self.group.lists.len() } else { 0 };
            if let Some(connection) = take(self.index).or_else(|| (0..lenders).find_map(take)) {
                return connection;
            }
            returned.await;
        }
    }
}
