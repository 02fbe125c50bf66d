//! Tracks whether the servers have enough memory for creates.
//!
//! When a server rejects a commit because its memory is full, the node stops accepting new executions, so that running
//! work can still finish. After each heartbeat it then checks whether memory has been freed.

use crate::connection::{Channel, Connections};
use crate::values::field;
use leasehold_backend::{Capacity, StoreError, StoreResult};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Creates are accepted again once this percentage of the memory is free.
const FREE_PERCENT: u64 = 3;

/// Remembers that a server has rejected a commit because its memory is full.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    full: AtomicBool,
}

impl Memory {
    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Relaxed)
    }

    pub(crate) fn set_full(&self) {
        if !self.full.swap(true, Relaxed) {
            tracing::warn!("the store's memory is full; new submissions are rejected until memory is freed");
        }
    }

    fn set_room(&self) {
        if self.full.swap(false, Relaxed) {
            tracing::info!("the store has free memory again");
        }
    }
}

/// Checks whether full memory has been freed. A failure is only logged, and the next heartbeat checks again.
pub(crate) async fn recheck(connections: &Connections, memory: &Memory) {
    if !memory.is_full() {
        return;
    }
    match capacities(connections).await {
        Ok(servers) if servers.iter().all(|one| has_room(one.used_bytes, one.max_bytes)) => memory.set_room(),
        Ok(_) => {}
        Err(error) => tracing::warn!(
            %error,
            "could not check whether the store's memory is still full; submissions are rejected until a later check \
             finds free memory"
        ),
    }
}

/// Reads the memory of each primary that has a limit.
pub(crate) async fn capacities(connections: &Connections) -> StoreResult<Vec<Capacity>> {
    let info = redis::cmd("INFO").arg("memory").clone();
    let mut found = Vec::new();
    for primary in &connections.topology().primaries {
        let failed = |cause: &str| StoreError::busy(format!("{}: {cause}", primary.address));
        let values = primary.send(Channel::Ownership, [&info]).await.map_err(|error| failed(error.text()))?;
        let text = values.first().and_then(crate::values::text).ok_or_else(|| failed("the server rejected INFO"))?;
        let number = |name| field(&text, name).and_then(|value| value.parse::<u64>().ok());
        if let (Some(used), Some(most @ 1..)) = (number("used_memory"), number("maxmemory")) {
            found.push(Capacity::new(primary.address.clone(), used, most));
        }
    }
    Ok(found)
}

/// Returns true if creates are accepted with `used` of `most` bytes in use. A `most` of 0 means no limit.
pub(crate) const fn has_room(used: u64, most: u64) -> bool {
    most == 0 || used < most - most / 100 * FREE_PERCENT
}
