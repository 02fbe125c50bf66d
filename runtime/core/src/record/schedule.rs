//! Defines the records of schedules, and of the sets of schedules that one owner declares in code.
//!
//! A [schedule](crate::schedule) creates one run from its target at each scheduled time. In this file, "a time" is one
//! of these scheduled times, such as Monday at 09:00. It is *nominal*: it excludes jitter. A schedule still *owes* runs
//! for the times between its `cursor` and now.
//!
//! An *owner* here is the name under which an application declares a set of schedules, and not the owner of a
//! partition.

use super::{Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::error::EngineError;
use crate::ids::{ExecutionId, FlowId, Namespace};
use crate::partition::{PartitionConfig, PartitionFamily};
use crate::state::wire_enum;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A last run up to this far in the future is put down to clock skew between nodes, and not to a clock that has moved
/// back.
pub(crate) const AHEAD_MS: u64 = 2_000;

wire_enum!(
    /// The action to take if the previous run has not finished.
    #[derive(Default)]
    #[non_exhaustive]
    Overlap {
        /// The time is dropped.
        #[default]
        Skip = "skip",
        /// Its run starts beside the open one.
        Allow = "allow",
        /// Its run waits for the end of the open one.
        Queue = "queue",
        /// The open run is cancelled.
        Replace = "replace",
    }
);

wire_enum!(
    /// The rule for several due times.
    #[derive(Default)]
    #[non_exhaustive]
    CatchUp {
        /// Only the newest due time gets a run.
        #[default]
        Latest = "latest",
        /// Each due time gets a run, oldest first.
        All = "all",
    }
);

wire_enum!(
    /// The origin of a run.
    #[non_exhaustive]
    RunCause {
        /// Its time came.
        Time = "time",
        /// `trigger_schedule`.
        Trigger = "trigger",
        /// `backfill_schedule`.
        Backfill = "backfill",
    }
);

/// Identifies a schedule, and the partition that holds it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
pub struct Address {
    /// The flow partition of the schedule and of all its runs.
    pub partition: u16,
    /// The store's number of flow partitions. The ids of flows depend on it.
    pub partitions: u16,
    /// The namespace of the schedule and of all its runs.
    pub namespace: Namespace,
    /// The name.
    pub name: String,
}

/// Joins a namespace and a name. Neither has a NUL.
fn stored_name(namespace: &Namespace, name: &str) -> Vec<u8> {
    [namespace.as_str().as_bytes(), b"\0", name.as_bytes()].concat()
}

impl Address {
    /// Returns the address of a schedule in a store that has `partitions` partitions of executions.
    pub fn new(partitions: u16, namespace: Namespace, name: String) -> Self {
        let mut address = Self { partition: 0, partitions, namespace, name };
        let name = stored_name(&address.namespace, &address.name);
        address.partition = address.config().partition_of(PartitionFamily::Flow, &name).index;
        address
    }

    /// Returns partition counts in which only the number of flow partitions is meaningful.
    pub(crate) fn config(&self) -> PartitionConfig {
        PartitionConfig { num_flow_partitions: self.partitions, ..PartitionConfig::default() }
    }

    /// Returns the key of the [`Schedule`].
    pub fn key(&self) -> RecordKey {
        RecordKind::Schedule.key(&[&stored_name(&self.namespace, &self.name)])
    }

    /// Returns the key of the [`ScheduleTarget`].
    pub fn target_key(&self) -> RecordKey {
        RecordKind::ScheduleTarget.key(&[&stored_name(&self.namespace, &self.name)])
    }

    /// Returns the name of the schedule's timer.
    pub fn timer_name(&self) -> Vec<u8> {
        [&[RecordKind::Schedule.byte()][..], &stored_name(&self.namespace, &self.name)].concat()
    }

    /// Returns the owner of a schedule that was declared in code. The name of such a schedule is `OWNER:NAME`.
    pub fn owner(&self) -> Option<&str> {
        self.name.split_once(':').map(|(owner, _)| owner)
    }
}

/// All that determines the nominal times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Timing {
    /// The cron text.
    pub cron: Option<String>,
    /// The zone of the cron expression.
    pub time_zone: Option<String>,
    /// The interval, instead of a cron text.
    pub every_ms: Option<u64>,
    /// No runs are scheduled before this time.
    pub starts_at: Option<TimestampMs>,
    /// No runs are scheduled after this time.
    pub ends_at: Option<TimestampMs>,
}

/// All that determines whether and when a nominal time gets its run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RunPolicy {
    /// The action to take if the previous run has not finished.
    pub overlap: Overlap,
    /// The rule for several due times.
    pub catch_up: CatchUp,
    /// A time that has been due for longer is dropped.
    pub catch_up_window_ms: Option<u64>,
    /// The bound of the delay of each run.
    pub jitter_ms: u64,
}

/// The execution or the flow of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
pub enum RunId {
    /// An execution.
    Execution(ExecutionId),
    /// A flow.
    Flow(FlowId),
}

/// A run that a schedule has created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PastRun {
    /// Its id.
    pub id: RunId,
    /// Its nominal time.
    pub time: TimestampMs,
    /// The time of its creation.
    pub created_at: TimestampMs,
    /// Its origin.
    pub cause: RunCause,
}

/// Counts nominal times by their result. Triggers and backfills are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct ScheduleCounts {
    /// The times that got a run.
    pub started: u64,
    /// The number of runs skipped because the previous run had not finished, or because that time already had a run.
    /// Runs skipped during a pause are added when the pause ends.
    pub skipped: u64,
    /// The times that `catch_up`, its window or a new timing dropped. One outage adds at most 10,000 times of a cron
    /// expression.
    pub missed: u64,
    /// The number of runs that were rejected, for example by a lane that does not accept submissions.
    pub refused: u64,
}

/// A schedule without its target. It has a timer exactly while `timer_at` is set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Schedule {
    /// Its name and its partition.
    pub address: Address,
    /// The secret from which the ids of its runs derive.
    pub salt: [u8; 16],
    /// Its times.
    pub timing: Timing,
    /// Its overlap, catch-up and jitter settings.
    pub conduct: RunPolicy,
    /// True from a pause until a resume.
    pub is_paused: bool,
    /// True while its owner no longer declares it.
    pub is_retired: bool,
    /// All nominal times up to this one have been dealt with.
    pub cursor: TimestampMs,
    /// The time of its timer.
    pub timer_at: Option<TimestampMs>,
    /// The current interval between checks of whether the previous run has finished. It is 0 unless a time waits for
    /// that run.
    pub queued_ms: u64,
    /// The run that `overlap` looks at. Triggers and backfills do not set it.
    pub last_run: Option<RunId>,
    /// The latest runs, newest first.
    pub runs: Vec<PastRun>,
    /// The results of its times.
    pub counts: ScheduleCounts,
    /// Why the last run was rejected. It is cleared when a scheduled run starts.
    pub refusal: Option<String>,
    /// The time of its creation.
    pub created_at: TimestampMs,
    /// The time of the last change by a caller.
    pub updated_at: TimestampMs,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

/// Ranges after the cursor whose times are not owed, because the schedule was paused or had another timing then.
///
/// Each range excludes its start and includes its end. The oldest comes first.
#[derive(Default, Encode, Decode)]
pub(crate) struct Holes(pub Vec<(TimestampMs, TimestampMs)>);

impl Extension for Holes {
    const TAG: u16 = Tag::Holes as u16;
}

/// The time at which a schedule was paused or retired. It still owes the times before that. The default is the cursor.
#[derive(Encode, Decode)]
pub(crate) struct RestsSince(pub TimestampMs);

impl Extension for RestsSince {
    const TAG: u16 = Tag::RestsSince as u16;
}

/// The number of times that were dropped while the last run was open.
#[derive(Encode, Decode)]
pub(crate) struct DroppedInARow(pub u64);

impl Extension for DroppedInARow {
    const TAG: u16 = Tag::DroppedInARow as u16;
}

/// Marks a schedule whose last run is cancelled when the next time comes, unless a worker has started it.
#[derive(Encode, Decode)]
pub(crate) struct ReplaceUnclaimed;

impl Extension for ReplaceUnclaimed {
    const TAG: u16 = Tag::ReplaceUnclaimed as u16;
}

impl Schedule {
    /// Returns true if a run that no worker has started is cancelled when the next time comes.
    pub fn replaces_unclaimed(&self) -> bool {
        self.extensions.contains::<ReplaceUnclaimed>()
    }

    /// Returns the instant from which a paused or retired schedule drops its times.
    pub(crate) fn rests_since(&self) -> Result<TimestampMs, EngineError> {
        Ok(self.extensions.get()?.map_or(self.cursor, |RestsSince(since)| since.max(self.cursor)))
    }

    /// Returns the number of times that were dropped while the last run was open.
    pub(crate) fn dropped_in_a_row(&self) -> Result<u64, EngineError> {
        Ok(self.extensions.get()?.map_or(0, |DroppedInARow(count)| count))
    }

    /// Returns true unless it is paused or retired.
    pub const fn is_active(&self) -> bool {
        !self.is_paused && !self.is_retired
    }

    /// Returns the last time at which the schedule acted, if that is in the future because the clock has moved back.
    pub fn ahead(&self, now: TimestampMs) -> Option<TimestampMs> {
        // While a time waits for the previous run, the schedule last acted when it set its timer.
        let looked_at = self.timer_at.filter(|_| self.queued_ms > 0).map(|at| at.minus(self.queued_ms));
        Some(looked_at.unwrap_or(self.cursor)).filter(|last| last.since(now) > AHEAD_MS)
    }
}

impl Named for Schedule {
    fn key(&self) -> RecordKey {
        self.address.key()
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        1200 + self.extensions.weight()
    }
}

/// The template of a schedule's runs. It is a separate record, so that starting a run does not rewrite it.
///
/// When a declared schedule is deleted, this record stays without its JSON, so that a repeated intent cannot restore
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleTarget {
    /// The schedule.
    pub address: Address,
    /// The version (`ScheduleSet::number`) of the last declared set that changed the schedule.
    pub set_number: Option<u64>,
    /// The execution or the flow, in the JSON of the API.
    pub json: String,
}

impl Named for ScheduleTarget {
    fn key(&self) -> RecordKey {
        self.address.target_key()
    }

    fn weight(&self) -> usize {
        300 + self.json.len()
    }
}

/// A set that a newer one has replaced. It is remembered so that a worker which still runs old code is recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EarlierSet {
    /// The digest of its members.
    pub digest: u64,
    /// The first time since the current set was last declared at which a worker declared this older set again. That may
    /// mean that the application was rolled back.
    pub challenged_at: Option<TimestampMs>,
}

/// The schedules that one owner has declared. The record is in the system partition, which holds global records.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleSet {
    /// The namespace.
    pub namespace: Namespace,
    /// The owner.
    pub owner: String,
    /// The version of the set, which increases whenever a new declaration replaces it.
    pub number: u64,
    /// The digest of each member's definition, by its name without the owner.
    pub members: BTreeMap<String, u64>,
    /// The sets before it, newest first.
    pub earlier: Vec<EarlierSet>,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl ScheduleSet {
    /// Returns the key of an owner's set.
    pub fn key_of(namespace: &Namespace, owner: &str) -> RecordKey {
        RecordKind::ScheduleSet.key(&[&stored_name(namespace, owner)])
    }
}

impl Named for ScheduleSet {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.namespace, &self.owner)
    }

    fn weight(&self) -> usize {
        500 + self.members.keys().map(|name| 64 + name.len()).sum::<usize>()
    }
}
