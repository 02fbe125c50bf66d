//! The options of `leasehold submit` that become members of the policy.

use crate::error::{CliError, invalid};
use clap::Args;
use leasehold_input::KeyMode;
use serde_json::{Value, json};

#[derive(Args, Debug)]
#[group(skip)]
pub(super) struct Keys {
    /// Keep the idempotency key for as long as the execution is stored, and not only for a day.
    #[arg(long, requires = "idempotency_key", conflicts_with_all = ["singleton", "replacing", "debounce"])]
    keep_key: bool,
    /// Apply the limits of the quota policy to this key alone, such as a customer.
    #[arg(long, value_name = "KEY")]
    quota_key: Option<String>,
    /// Submit nothing while an execution of this kind and key is open.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["idempotency_key", "replacing", "debounce"])]
    pub singleton: Option<String>,
    /// Cancel the open execution of this kind and key, and take its place.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["idempotency_key", "debounce"])]
    replacing: Option<String>,
    /// Give the payload and the delay of --in to the execution of this kind and key that has not started.
    #[arg(long, value_name = "KEY", conflicts_with = "idempotency_key")]
    pub debounce: Option<String>,
    /// Let --debounce delay an execution by at most this time in all: 30s, 10m.
    #[arg(long, value_name = "DURATION", requires = "debounce")]
    debounce_max: Option<String>,
    /// Let the execution of --debounce start only after the running one of its key has ended.
    #[arg(long, requires = "debounce", conflicts_with_all = ["idempotency_key", "singleton", "replacing"])]
    after_end: bool,
    /// Run it after all earlier executions of this key, one at a time. One that runs out of retries pauses the key.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["replacing", "debounce"])]
    ordered_by: Option<String>,
    /// Take turns with the other keys of its lane, such as other customers.
    #[arg(long, value_name = "KEY")]
    fair_key: Option<String>,
    /// Start a task of this kind, in the lane `default`, once it has failed or expired for good.
    #[arg(long, value_name = "KIND")]
    after_failure: Option<String>,
    /// Put it and its descendants into a group, which `cancel-all` cancels.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Let it expire unless it starts within this time after it is due: 30s, 10m.
    #[arg(long, value_name = "DURATION")]
    start_within: Option<String>,
    /// Let it expire unless it starts before this time: 2027-01-05T09:00+01:00.
    #[arg(long, value_name = "TIME")]
    start_by: Option<String>,
}

impl Keys {
    /// Adds the keys to a policy. Returns the idempotency key that they need.
    pub fn attach(&self, policy: &mut Value, kind: &str) -> Result<Option<String>, CliError> {
        if let Some(key) = &self.quota_key {
            if policy["quota_policy_id"].is_null() {
                return Err(invalid("--quota-key", "it needs a quota policy; add --quota ID"));
            }
            policy["quota_key"] = key.as_str().into();
        }
        if let Some(text) = &self.debounce_max {
            let most = leasehold_input::duration(text).map_err(|error| invalid("--debounce-max", error))?;
            policy["debounce_max_ms"] = leasehold_client::wire::millis(most).into();
        }
        if let Some(key) = &self.ordered_by {
            if !(policy["mailbox"].is_null() || policy["mailbox"].is_object()) {
                return Err(invalid("--policy", "`mailbox` must be an object"));
            }
            policy["mailbox"]["key"] = key.as_str().into();
        }
        if let Some(key) = &self.fair_key {
            policy["fair_key"] = key.as_str().into();
        }
        if let Some(kind) = &self.after_failure {
            policy["after_failure"] = json!({"execution_kind": kind});
        }
        if let Some(name) = &self.group {
            policy["group"] = name.as_str().into();
        }
        if let Some(text) = &self.start_within {
            let time = leasehold_input::duration(text).map_err(|error| invalid("--start-within", error))?;
            policy["start_within_ms"] = leasehold_client::wire::millis(time).into();
        }
        if let Some(text) = &self.start_by {
            policy["start_by"] = leasehold_input::instant(text).map_err(|error| invalid("--start-by", error))?.0.into();
        }
        if self.keep_key {
            policy["keep_key"] = true.into();
        }
        if self.after_end {
            policy["debounce_waits"] = true.into();
        }
        let (option, mode, key) = match (&self.singleton, &self.replacing, &self.debounce) {
            (Some(key), ..) => ("--singleton", KeyMode::Singleton, key),
            (_, Some(key), _) => ("--replacing", KeyMode::Replacing, key),
            (.., Some(key)) => ("--debounce", KeyMode::Debounce, key),
            _ => return Ok(None),
        };
        mode.attach(policy, kind, key).map(Some).map_err(|error| invalid(option, error))
    }
}
