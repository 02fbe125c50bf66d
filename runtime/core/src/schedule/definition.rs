//! Validates a [schedule](crate::schedule)'s definition before anything is stored, so that its author sees a mistake at
//! once and not when a run is due.
//!
//! A definition has a cron expression or an interval, the rules for overlap and catching up, and the execution or flow
//! to create at each time. An owner can declare a whole set of schedules in code.

use super::target::Target;
use super::{SCHEDULE_SET_BYTES_MAX, SCHEDULE_SET_MAX, SCHEDULE_TARGET_BYTES_MAX, digest};
use crate::calendar::Calendar;
use crate::codec::Stored;
use crate::error::{EngineError, ValidationKind};
use crate::record::Extensions;
use crate::record::schedule::{CatchUp, Overlap, ReplaceUnclaimed, RunPolicy, Schedule, ScheduleTarget, Timing};
use crate::text;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The shortest `catch_up_window_ms`. Every timer is a little late, so a shorter one would drop runs on a healthy node.
const WINDOW_MS_MIN: u64 = 1000;

/// A checked definition. Two that differ only in the spelling of the cron text or the zone are equal.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Definition {
    pub(crate) timing: Timing,
    /// The rules for overlapping runs, missed times and jitter.
    pub(crate) conduct: RunPolicy,
    /// The JSON of a [`Target`].
    pub(crate) target: String,
    /// The options that the schedule stores as extensions. The encoding requires this to be the last field.
    pub(crate) extensions: Extensions,
}

impl Stored for Definition {
    const KIND: &'static str = "schedule_definition";
}

crate::wire::serde_as_stored!(Definition);

impl Schedule {
    /// Returns a digest of the schedule's definition. It includes the salt, so it also changes if the schedule is
    /// deleted and created again.
    pub fn version(&self, target: &ScheduleTarget) -> Uuid {
        // A version is never stored, so the `Debug` form need not be stable.
        let rules = format!("{:?}", (&self.timing, self.conduct, self.replaces_unclaimed()));
        Uuid::from_u128(digest(&[&self.salt, rules.as_bytes(), target.json.as_bytes()]))
    }
}

impl Definition {
    /// Checks a definition.
    ///
    /// # Errors
    ///
    /// `invalid_input`, `payload_too_large`, and all that creating the target would refuse on any store.
    pub fn new(timing: &Timing, conduct: RunPolicy, target: &Target) -> Result<Self, EngineError> {
        let refuse = |detail: &str| Err(EngineError::invalid_input(detail));
        let Timing { every_ms, starts_at, ends_at, .. } = *timing;
        let calendar = Calendar::new(timing.cron.as_deref(), timing.time_zone.as_deref(), every_ms, starts_at)?;
        if starts_at.zip(ends_at).is_some_and(|(start, end)| end < start) {
            return refuse("ends_at: must not be before starts_at; give a later time, or leave it out");
        }
        if conduct.catch_up == CatchUp::All && !matches!(conduct.overlap, Overlap::Allow | Overlap::Queue) {
            return refuse(
                "catch_up: `all` starts several runs in a row, so it needs overlap to be `allow` or `queue`",
            );
        }
        if conduct.catch_up_window_ms.is_some_and(|window| window < WINDOW_MS_MIN) {
            return refuse(&format!("catch_up_window_ms: must be at least {WINDOW_MS_MIN}, or left out"));
        }
        let json = serde_json::to_string(target).map_err(|error| EngineError::invalid_input(error.to_string()))?;
        if json.len() > SCHEDULE_TARGET_BYTES_MAX {
            return Err(too_large("the schedule's task or flow has", json.len(), SCHEDULE_TARGET_BYTES_MAX));
        }
        target.check()?;
        let [cron, time_zone] = [calendar.text(), calendar.time_zone()].map(|text| text.map(str::to_owned));
        let timing = Timing { cron, time_zone, every_ms, starts_at, ends_at };
        Ok(Self { timing, conduct, target: json, extensions: Extensions::default() })
    }

    /// Makes the schedule cancel a run that no worker has started when the next time comes.
    ///
    /// # Errors
    ///
    /// `invalid_input` with overlap `allow` or catch-up `all`, which promise a run for each time.
    pub fn replacing_unclaimed(mut self) -> Result<Self, EngineError> {
        if self.conduct.overlap == Overlap::Allow || self.conduct.catch_up == CatchUp::All {
            return Err(EngineError::invalid_input(
                "replace_unclaimed: this option cancels runs, so it conflicts with overlap `allow` and catch_up \
                 `all`; set overlap to `skip` or `queue`, and catch_up to `latest`",
            ));
        }
        self.extensions.set(&ReplaceUnclaimed)?;
        Ok(self)
    }
}

fn too_large(subject: &str, bytes: usize, max: usize) -> EngineError {
    let detail =
        format!("{subject} {bytes} bytes, but the limit is {max}; store large data elsewhere and pass a reference");
    EngineError::validation(ValidationKind::PayloadTooLarge, detail)
}

/// Checks a name that may include an owner.
///
/// # Errors
///
/// `invalid_input`.
pub fn check_full_name(field: &str, name: &str) -> Result<(), EngineError> {
    text::name(field, name).and_then(|()| text::line(field, name))
}

/// Checks the name of a schedule or an owner, as a caller chooses it.
///
/// # Errors
///
/// `invalid_input`.
pub fn check_name(field: &str, name: &str) -> Result<(), EngineError> {
    check_full_name(field, name)?;
    let fault = match name {
        "." | ".." => "`.` and `..` cannot be used in a URL path; choose another name",
        _ if name.contains(':') => {
            "names with a colon are reserved for declared schedules; \
             change the declaration instead, or remove the colon"
        }
        _ => return Ok(()),
    };
    Err(EngineError::invalid_input(format!("{field}: {fault}")))
}

/// Checks the names and the size of a set.
///
/// # Errors
///
/// `invalid_input` and `payload_too_large`.
pub fn check_set(owner: &str, members: &BTreeMap<String, Definition>) -> Result<(), EngineError> {
    check_name("owner", owner)?;
    if members.len() > SCHEDULE_SET_MAX {
        let detail = format!(
            "schedules: got {}, but one owner can declare at most {SCHEDULE_SET_MAX}; split them among several owners",
            members.len()
        );
        return Err(EngineError::invalid_input(detail));
    }
    for name in members.keys() {
        check_name("name", name)?;
        text::name("owner and name together", &format!("{owner}:{name}"))?;
    }
    match members.values().map(|member| member.target.len()).sum() {
        bytes if bytes > SCHEDULE_SET_BYTES_MAX => {
            Err(too_large("the tasks and flows of these schedules have", bytes, SCHEDULE_SET_BYTES_MAX))
        }
        _ => Ok(()),
    }
}
