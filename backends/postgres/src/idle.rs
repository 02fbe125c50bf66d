//! Holds the idle connections of pools that lend them to each other while the server refuses new ones.

use crate::connection::Connection;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

struct Group {
    lists: Vec<Mutex<Vec<Connection>>>,
    returned: Notify,
}

/// The idle connections of one pool, newest last.
pub(crate) struct Idle {
    group: Arc<Group>,
    index: usize,
    /// Has a clone for each connection that the pool is using.
    users: Arc<()>,
}

impl Idle {
    /// Returns the lists of `N` pools that lend to each other.
    pub(crate) fn group<const N: usize>() -> [Self; N] {
        let group = Arc::new(Group { lists: (0..N).map(|_| Mutex::default()).collect(), returned: Notify::new() });
        std::array::from_fn(|index| Self { group: Arc::clone(&group), index, users: Arc::default() })
    }

    pub(crate) fn can_borrow(&self) -> bool {
        self.group.lists.len() > 1
    }

    pub(crate) fn own(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.list(self.index)
    }

    fn list(&self, index: usize) -> MutexGuard<'_, Vec<Connection>> {
        self.group.lists[index].lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn push(&self, connection: Connection) {
        self.own().push(connection);
        self.group.returned.notify_waiters();
    }

    /// Counts a connection as in use by this pool, until the result is dropped.
    pub(crate) fn begin_use(&self) -> Arc<()> {
        Arc::clone(&self.users)
    }

    /// Waits for an idle connection of this generation, and takes it.
    ///
    /// Only a pool that has no connection at all takes one from another. So reads cannot starve commits.
    pub(crate) async fn borrow(&self, generation: u64) -> Connection {
        let take = |index| self.list(index).pop_if(|connection| connection.generation == generation);
        loop {
            // This comes before the search, so that no connection is missed that returns in between.
            let returned = self.group.returned.notified();

            let lenders = if Arc::strong_count(&self.users) == 1 { self.group.lists.len() } else { 0 };
            if let Some(connection) = take(self.index).or_else(|| (0..lenders).find_map(take)) {
                return connection;
            }
            returned.await;
        }
    }
}
