//! Limits the commands in flight, because actor mailboxes are unbounded.
//!
//! Lease holders and signals have reserved permits, so that a flood of creates cannot fail running work.
//! Renewals need no permit. A create first takes a permit of its namespace, so that one tenant cannot crowd
//! out the others.
//!
//! A command's `Class` selects the pool: `Holder` for lease holders and signals, `Free` for commands that need no
//! permit, and `Outside` for all others.

use dashmap::DashMap;
use leasehold_backend::Clock;
use leasehold_core::command::Command;
use leasehold_core::error::EngineError;
use leasehold_core::ids::Namespace;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The permits that a command holds. They are released when this is dropped.
#[derive(Debug)]
pub struct Permit(Vec<OwnedSemaphorePermit>);

impl Permit {
    /// Combines two permits into one.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }
}

pub use leasehold_operations::Class;

/// Returns the class of a command, from the table of operations.
pub fn class(command: &Command) -> Class {
    command.class()
}

/// A semaphore, with the name and the size that its overload error reports.
#[derive(Debug)]
struct Pool {
    name: &'static str,
    left: Arc<Semaphore>,
    max: usize,
}

impl Pool {
    fn new(name: &'static str, max: usize) -> Self {
        Self { name, left: Arc::new(Semaphore::new(max)), max }
    }

    /// Takes `count` permits, waiting up to `wait` for them.
    async fn take(&self, count: usize, wait: Duration, clock: &dyn Clock) -> Result<OwnedSemaphorePermit, EngineError> {
        // A request for more than the pool's size could never succeed.
        let count = u32::try_from(count.min(self.max)).unwrap_or(u32::MAX);
        if let Ok(permit) = self.left.clone().try_acquire_many_owned(count) {
            return Ok(permit);
        }
        // Unboxed, the state of the wait would be part of every command's future.
        Box::pin(self.wait_for(count, wait, clock)).await
    }

    async fn wait_for(
        &self,
        count: u32,
        wait: Duration,
        clock: &dyn Clock,
    ) -> Result<OwnedSemaphorePermit, EngineError> {
        let exhausted = || EngineError::ResourceExhausted {
            pool: self.name,
            max: self.max as u64,
            retry_after_ms: Some(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX)),
        };
        tokio::select! {
            biased;
            permit = self.left.clone().acquire_many_owned(count) => permit.map_err(|_| exhausted()),
            () = clock.sleep(wait) => Err(exhausted()),
        }
    }
}

/// The limit of a whole node, shared by its partitions.
#[derive(Clone, Debug)]
pub struct NodePermits(Arc<Pool>);

impl NodePermits {
    /// Creates a pool of `max` permits.
    pub fn new(max: usize) -> Self {
        Self(Arc::new(Pool::new("node", max)))
    }
}

/// The limits of one partition.
#[derive(Debug)]
pub struct Permits {
    /// For ordinary commands ([`Class::Outside`]), which also need a permit of the node.
    ordinary: Pool,
    /// Reserved for lease holders and signals, which bypass the node's limit.
    holders: Pool,
    node: NodePermits,
    wait: Duration,
}

impl Permits {
    /// Creates the pools of a partition. A caller waits up to `wait` for each pool.
    pub fn new(ordinary: usize, holders: usize, node: NodePermits, wait: Duration) -> Self {
        let ordinary = Pool::new("partition", ordinary);
        Self { ordinary, holders: Pool::new("partition_holders", holders), node, wait }
    }

    /// Acquires `count` permits of a class. Returns `None` if the class needs no permit.
    ///
    /// # Errors
    ///
    /// `resource_exhausted` if the wait times out, with the pool's name and a retry delay.
    pub async fn acquire(&self, class: Class, count: usize, clock: &dyn Clock) -> Result<Option<Permit>, EngineError> {
        match class {
            Class::Free => Ok(None),
            Class::Holder => Ok(Some(Permit(vec![self.holders.take(count, self.wait, clock).await?]))),
            Class::Outside => {
                let node = self.node.0.take(count, self.wait, clock).await?;
                let own = self.ordinary.take(count, self.wait, clock).await?;
                Ok(Some(Permit(vec![node, own])))
            }
        }
    }
}

/// Limits the concurrent creates of each namespace on a node.
#[derive(Debug)]
pub struct NamespacePermits {
    pools: DashMap<Namespace, Arc<Pool>>,
    max: usize,
    wait: Duration,
}

impl NamespacePermits {
    /// Allows `max` concurrent creates in each namespace. A caller waits up to `wait` for a permit.
    pub fn new(max: usize, wait: Duration) -> Self {
        Self { pools: DashMap::new(), max, wait }
    }

    /// Acquires a permit for each `CreateExecution` and `SendMessages` among the commands.
    ///
    /// # Errors
    ///
    /// `resource_exhausted` of the pool `namespace`.
    pub async fn acquire<'c>(
        &self,
        commands: impl Iterator<Item = &'c Command>,
        clock: &dyn Clock,
    ) -> Result<Option<Permit>, EngineError> {
        let mut counts: BTreeMap<&Namespace, usize> = BTreeMap::new();
        for command in commands {
            let namespace = match command {
                Command::CreateExecution(args) => &args.namespace,
                Command::SendMessages(args) => &args.address.namespace,
                _ => continue,
            };
            *counts.entry(namespace).or_default() += 1;
        }
        if counts.is_empty() {
            return Ok(None);
        }

        let mut taken = Vec::with_capacity(counts.len());
        for (namespace, count) in counts {
            taken.push(self.pool(namespace).take(count, self.wait, clock).await?);
        }
        Ok(Some(Permit(taken)))
    }

    fn pool(&self, namespace: &Namespace) -> Arc<Pool> {
        if let Some(pool) = self.pools.get(namespace) {
            return Arc::clone(&pool);
        }

        if self.pools.len() >= POOLS_KEPT {
            // Evict idle pools. They are identical to new ones, so nothing is lost.
            self.pools.retain(|_, pool| Arc::strong_count(pool) > 1 || pool.left.available_permits() < pool.max);
        }

        let fresh = || Arc::new(Pool::new("namespace", self.max));
        Arc::clone(&self.pools.entry(namespace.clone()).or_insert_with(fresh))
    }
}

/// The number of namespace pools at which idle ones are evicted.
const POOLS_KEPT: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_backend::ManualClock;
    use leasehold_core::time::TimestampMs;

    fn permits() -> NamespacePermits {
        NamespacePermits::new(1, Duration::from_secs(1))
    }

    fn namespace(number: usize) -> Namespace {
        Namespace::try_new(format!("tenant-{number}")).unwrap()
    }

    async fn take(permits: &NamespacePermits, number: usize) -> OwnedSemaphorePermit {
        let clock = ManualClock::new(TimestampMs(0));
        permits.pool(&namespace(number)).take(1, permits.wait, &clock).await.unwrap()
    }

    #[tokio::test]
    async fn namespaces_that_create_nothing_are_forgotten() {
        let permits = permits();
        for number in 0..3 * POOLS_KEPT {
            drop(take(&permits, number).await);
            assert!(permits.pools.len() <= POOLS_KEPT);
        }
    }

    #[tokio::test]
    async fn a_namespace_that_creates_is_remembered_whoever_comes() {
        let permits = permits();
        let held = take(&permits, 0).await;
        for number in 1..3 * POOLS_KEPT {
            drop(take(&permits, number).await);
        }
        assert_eq!(permits.pool(&namespace(0)).left.available_permits(), 0);
        drop(held);
        assert_eq!(permits.pool(&namespace(0)).left.available_permits(), 1);
    }
}
