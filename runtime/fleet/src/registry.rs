//! Tracks the fleets of an engine, for draining and health checks.
//!
//! This list exists only in memory, and is unrelated to the engine's stored registry of workers.

use crate::handle::FleetHandle;
use crate::pool::Pool;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};

/// The fleets of one engine. The references are weak to avoid a cycle, because each fleet holds its engine.
#[derive(Default)]
pub struct Fleets {
    known: Mutex<Vec<Weak<Pool>>>,
}

impl Fleets {
    /// Registers a fleet.
    pub fn add(&self, fleet: &FleetHandle) {
        let mut known = self.known.lock();
        known.retain(|fleet| living(fleet).is_some());
        known.push(Arc::downgrade(&fleet.pool));
    }

    /// Returns the fleets that have not stopped.
    pub fn living(&self) -> Vec<FleetHandle> {
        let known = self.known.lock();
        known.iter().filter_map(living).collect()
    }
}

fn living(pool: &Weak<Pool>) -> Option<FleetHandle> {
    pool.upgrade().filter(|pool| !pool.is_over()).map(|pool| FleetHandle { pool })
}
