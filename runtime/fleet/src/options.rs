//! Defines the settings with which a fleet starts. `FleetOptions` says how it claims and runs tasks. `FleetProfile` has
//! what a worker's builder adds, such as the task kinds that it has handlers for.

use leasehold_contract::{
    CREDITS_MAX, EngineResult, PollTasks, STEPS_CAPABILITY, TIMEOUTS_CAPABILITY, TaskDeclaration,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use leasehold_core::steps::STEPS_2_CAPABILITY;
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of slots of a fleet.
pub const SLOTS_MAX: u32 = 65_536;

/// The identity, lanes and limits of a fleet.
#[derive(Clone, Debug)]
pub struct FleetOptions {
    /// The logical worker.
    pub worker_id: WorkerId,
    /// This instance of it.
    pub worker_instance_id: WorkerInstanceId,
    /// The lanes to claim from: at least 1 and at most 64.
    pub lanes: Vec<LaneId>,
    /// The fleet's capabilities.
    pub capabilities: CapabilitySet,
    /// Maximum concurrent executions, from 1 to [`SLOTS_MAX`].
    pub slots: u32,
    /// Duration of each lease, at least 100 ms. A lease is renewed after every third of it.
    pub lease_ttl: Duration,
    /// Panics tolerated within [`Self::panics_window`]. After one more, the fleet stops claiming.
    pub panics_max: usize,
    /// See [`Self::panics_max`].
    pub panics_window: Duration,
    /// Time that a drain waits between cancelling the tokens and dropping the futures of running handlers.
    ///
    /// A handler that has lost its lease, for example to a cancel or a timeout, is dropped after this time or after one
    /// lease, whichever is longer. Its mailbox and its quota slot wait for it until then.
    pub cancel_grace: Duration,
}

impl FleetOptions {
    /// Creates options with the defaults: 64 slots, 30-second leases, no capabilities, up to 1000 panics a minute, and
    /// a `cancel_grace` of one second.
    pub fn new(worker_id: WorkerId, worker_instance_id: WorkerInstanceId, lanes: Vec<LaneId>) -> Self {
        Self {
            worker_id,
            worker_instance_id,
            lanes,
            capabilities: CapabilitySet::default(),
            slots: 64,
            lease_ttl: Duration::from_secs(30),
            panics_max: 1000,
            panics_window: Duration::from_mins(1),
            cancel_grace: Duration::from_secs(1),
        }
    }

    /// Checks lanes, slots and the lease.
    ///
    /// # Errors
    ///
    /// `invalid_input` naming the option.
    pub fn validate(&self) -> EngineResult<()> {
        check_slots(self.slots)?;
        // The engine's rules for a poll cover the lanes and the lease, so validate a sample poll.
        self.poll(self.slots, Duration::ZERO).validate()
    }

    /// Adds the capabilities `leasehold.steps` and `leasehold.steps.2`. Tasks then come with their journals.
    ///
    /// # Errors
    ///
    /// `invalid_input` if the set of capabilities is full.
    pub fn offer_steps(&mut self) -> EngineResult<()> {
        self.capabilities =
            CapabilitySet::parse_offered(self.capabilities.iter().chain([STEPS_CAPABILITY, STEPS_2_CAPABILITY]))?;
        Ok(())
    }

    /// Adds the capability which tells the engine that this fleet [enforces timeouts](crate::timeouts). Returns `None`
    /// if the set of capabilities is full. The engine then uses its own timer.
    pub(crate) fn enforcing_timeouts(&self) -> Option<Self> {
        let capabilities = CapabilitySet::parse_offered(self.capabilities.iter().chain([TIMEOUTS_CAPABILITY])).ok()?;
        Some(Self { capabilities, ..self.clone() })
    }

    /// Builds a poll for these lanes, with as many of the credits as one poll may carry.
    pub fn poll(&self, credits: u32, max_wait: Duration) -> PollTasks {
        PollTasks {
            lanes: self.lanes.clone(),
            worker_id: self.worker_id.clone(),
            worker_instance_id: self.worker_instance_id.clone(),
            capabilities: self.capabilities.clone(),
            credits: credits.min(CREDITS_MAX),
            prefetch: 0,
            lease_ttl_ms: self.lease_ttl_ms(),
            max_wait,
            request_id: None,
        }
    }

    /// Returns the lease duration in milliseconds.
    pub(crate) fn lease_ttl_ms(&self) -> u64 {
        u64::try_from(self.lease_ttl.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Further settings of a fleet, which the builder of a worker fills in.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FleetProfile {
    /// The kinds that it has handlers for. With none or more than 256, they are shown as unknown.
    pub kinds: Vec<String>,
    /// The version of its program.
    pub version: Option<String>,
    /// True if it claims on only one node at a time. It starts on standby until its host activates it.
    pub is_single: bool,
    /// The number of tasks that it claims beyond its slots, at most [`SLOTS_MAX`].
    pub prefetch: u32,
    /// True if the prefetch adapts to the handlers' speed instead. The host must implement `Intake::grant_ahead`.
    #[doc(hidden)]
    pub earns_prefetch: bool,
    /// Its entries in the catalogue of tasks.
    pub tasks: Vec<TaskDeclaration>,
    /// True if it claims nothing, as a worker that only declares schedules.
    pub has_no_handler: bool,
    /// The schema of each durable actor whose methods are among its tasks.
    pub actors: BTreeMap<String, u32>,
}

impl FleetProfile {
    /// Creates a profile with the given task kinds and program version.
    pub fn new(kinds: impl IntoIterator<Item = impl AsRef<str>>, version: Option<&str>) -> Self {
        let mut kinds: Vec<_> = kinds.into_iter().map(|kind| kind.as_ref().to_owned()).collect();
        kinds.sort_unstable();
        Self { kinds, version: version.map(|version| version.trim().to_owned()), ..Self::default() }
    }

    pub(crate) fn validate(&self) -> EngineResult<()> {
        if self.prefetch > SLOTS_MAX {
            return Err(EngineError::invalid_input(format!(
                "prefetch: must be 0 to {SLOTS_MAX}, got {}",
                self.prefetch
            )));
        }
        Ok(())
    }
}

/// Rejects a number of slots outside 1 to [`SLOTS_MAX`].
pub(crate) fn check_slots(slots: u32) -> EngineResult<()> {
    if slots == 0 || slots > SLOTS_MAX {
        return Err(EngineError::invalid_input(format!("slots: must be 1 to {SLOTS_MAX}, got {slots}")));
    }
    Ok(())
}
