//! Holds the options that the builders of submissions, children and schedules share, such as retries, ordered keys and
//! groups, and adds them to an execution's policy.

use crate::hook::Hook;
use leasehold_core::mailbox::MailboxPolicy;
use leasehold_core::time::TimestampMs;
use serde_json::{Value, json};
use std::time::Duration;

/// The options that a builder has collected. `None` leaves the policy's own value.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queueing {
    /// The mailbox of an ordered task or of a message to an actor.
    pub mailbox: Option<MailboxPolicy>,
    pub fair_key: Option<String>,
    /// The task that `after_failure` starts.
    pub hook: Option<Hook>,
    pub retries: Option<u32>,
    pub timeout: Option<Duration>,
    pub group: Option<String>,
    pub start_within: Option<Duration>,
    pub start_by: Option<TimestampMs>,
}

/// Rounds up to milliseconds, so that a very short time does not become 0, which can mean no limit.
pub(crate) fn ceil_ms(time: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

impl Queueing {
    /// Returns the mailbox, and creates one with an empty key if there is none. `attach` rejects that key unless
    /// `ordered_by` sets it.
    pub fn mailbox(&mut self) -> &mut MailboxPolicy {
        self.mailbox.get_or_insert_with(|| MailboxPolicy::ordered_by(""))
    }

    /// Adds the options to a JSON policy, which may be `null`.
    pub fn attach(&self, policy: &mut Value) -> Result<(), &'static str> {
        if let Some(mailbox) = &self.mailbox {
            if mailbox.key.is_empty() {
                return Err("the key of ordered_by or of the actor is empty; use 1 to 256 bytes");
            }
            policy["mailbox"] = json!(mailbox);
        }
        if let Some(key) = &self.fair_key {
            policy["fair_key"] = json!(key);
        }
        if let Some(Hook(json)) = &self.hook {
            policy["after_failure"] = json.clone();
        }
        if let Some(retries) = self.retries {
            policy["retry_policy"]["max_retries"] = json!(retries);
        }
        if let Some(timeout) = self.timeout {
            policy["timeout_policy"]["attempt_timeout_ms"] = json!(ceil_ms(timeout));
        }
        if let Some(group) = &self.group {
            policy["group"] = json!(group);
        }
        if let Some(time) = self.start_within {
            policy["start_within_ms"] = json!(ceil_ms(time));
        }
        if let Some(at) = self.start_by {
            leasehold_input::instant_ms(at.0).map_err(|_| "start_by: must be a Unix time in milliseconds")?;
            policy["start_by"] = json!(at);
        }
        Ok(())
    }
}

/// Adds a setter for each option to a builder. The builder needs a method `queueing` that returns its `&mut Queueing`.
macro_rules! queueing_options {
    () => {
        /// Retries a transient failure so many times. The backoff is that of its policy, by default 1 s and doubling.
        pub fn retries(mut self, retries: u32) -> Self {
            self.queueing().retries = Some(retries);
            self
        }

        /// Limits the running time of each attempt, overriding the policy. Zero means no limit.
        ///
        /// Waits and delays do not count, nor does time that the worker spends retrying its calls to the server. A run
        /// that is interrupted by a crash, a graceful shutdown or a budget does not count either.
        ///
        /// The runs before and after an approval, a signal or a delay that the handler requests share one timeout,
        /// which they may exceed by up to 30 s in total. After a server restart, a timeout takes effect up to 35 s
        /// late.
        pub fn timeout(mut self, timeout: std::time::Duration) -> Self {
            self.queueing().timeout = Some(timeout);
            self
        }

        /// Runs it after all earlier executions of this key have ended, whatever their kind. A key has 1 to 256 bytes.
        ///
        /// By default a failure is retried for about a day, and then pauses the key.
        /// A handler's [permanent error](crate::HandlerError::permanent) lets the next one run.
        ///
        /// That holds even if `on_failure` is set to pause. Over HTTP, set the key with `"policy": {"mailbox": {"key":
        /// "acme"}}`.
        pub fn ordered_by(mut self, key: impl Into<String>) -> Self {
            self.queueing().mailbox().key = key.into();
            self
        }

        /// Names the mailbox of [`Self::ordered_by`], so that other work with the same key does not wait for it.
        pub fn mailbox(mut self, name: impl Into<String>) -> Self {
            self.queueing().mailbox().name = name.into();
            self
        }

        /// Sets what happens to the later executions in its mailbox when it has failed with no retry left.
        pub fn on_failure(mut self, on_failure: $crate::OnFailure) -> Self {
            self.queueing().mailbox().on_failure = Some(on_failure);
            self
        }

        /// Starts another task when this execution has failed or expired, after all retries and undos. Pass a `Hook`,
        /// or the kind of that task.
        pub fn after_failure(mut self, task: impl Into<$crate::Hook>) -> Self {
            self.queueing().hook = Some(task.into());
            self
        }

        /// Puts it and its descendants into a group, which `cancel_all` cancels. A name has 1 to 256 bytes.
        pub fn group(mut self, name: impl Into<String>) -> Self {
            self.queueing().group = Some(name.into());
            self
        }

        /// Makes the execution `expired` unless it starts within this time after it is due.
        ///
        /// An execution is due after its delay, at the new time if you reschedule it, or when its dependencies in a
        /// flow have finished. Only the first start is limited. Replays, undos and `after_failure` tasks ignore the
        /// limit.
        pub fn start_within(mut self, time: std::time::Duration) -> Self {
            self.queueing().start_within = Some(time);
            self
        }

        /// Makes the execution `expired` unless it first starts before this time.
        ///
        /// A delay or a reschedule does not change this time. If you also set `start_within`, the earlier limit
        /// applies.
        pub fn start_by(mut self, at: leasehold_core::time::TimestampMs) -> Self {
            self.queueing().start_by = Some(at);
            self
        }

        /// Makes its lane serve keys in turns, so that the flood of one tenant does not hold up the others.
        ///
        /// The first submit with a fair key enables fair scheduling for the lane. Children inherit the key, and so do
        /// messages that an actor sends with `tell`. A task uses another turn each time it is retried or resumes.
        ///
        /// Fair scheduling never interrupts running work. If only one key has work, it can use all worker slots, so add
        /// a concurrency quota per key to keep slots free for others.
        ///
        /// Derive the key from the authenticated user, or a customer can get extra turns by inventing keys. Do not let
        /// customers choose the priority either: a higher priority overtakes other tasks whatever its key.
        pub fn fair_key(mut self, key: impl Into<String>) -> Self {
            self.queueing().fair_key = Some(key.into());
            self
        }
    };
}

pub(crate) use queueing_options;
