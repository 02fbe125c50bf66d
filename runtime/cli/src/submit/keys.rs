//! The options of `leasehold submit` that become members of the policy.

use crate::error::{CliError, invalid};
use clap::Args;
use leasehold_input::KeyMode;
use serde_json::{Value, json};

#[derive(Args, Debug)]
#[group(skip)]
pub(super) struct Keys {
    /// Keep the idempotency key for as long as the execution is stored, instead of for one day.
    #[arg(long, requires = "idempotency_key", conflicts_with_all = ["singleton", "replacing", "debounce"])]
    keep_key: bool,
    /// Apply the quota policy's limits separately to this key, such as a customer id.
    #[arg(long, value_name = "KEY")]
    quota_key: Option<String>,
    /// Do not submit if an unfinished execution of the same kind was submitted with this key.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["idempotency_key", "replacing", "debounce"])]
    pub singleton: Option<String>,
    /// Cancel any unfinished execution of the same kind that was submitted with this key, and submit this one instead.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["idempotency_key", "debounce"])]
    replacing: Option<String>,
    /// If an execution with the same kind and key has not started yet, replace its payload and delay instead of
    /// submitting another. Requires a delay, such as --in 30s.
    #[arg(long, value_name = "KEY", conflicts_with = "idempotency_key")]
    pub debounce: Option<String>,
    /// The longest total time that --debounce may postpone an execution, such as 30s or 10m.
    #[arg(long, value_name = "DURATION", requires = "debounce")]
    debounce_max: Option<String>,
    /// With --debounce, do not start until the running execution with the same key has finished.
    #[arg(long, requires = "debounce", conflicts_with_all = ["idempotency_key", "singleton", "replacing"])]
    after_end: bool,
    /// Run executions with this key one at a time, in submission order. If one runs out of retries, the later ones are
    /// paused.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["replacing", "debounce"])]
    ordered_by: Option<String>,
    /// The key for fair scheduling, such as a customer id. Different keys in a lane take turns.
    #[arg(long, value_name = "KEY")]
    fair_key: Option<String>,
    /// Submit a task of this kind to the lane `default` if the execution fails permanently or expires.
    #[arg(long, value_name = "KIND")]
    after_failure: Option<String>,
    /// Add the execution and its descendants to a group, which you can cancel with `cancel-all`.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Expire the execution if it has not started this long after it is due, such as 30s or 10m.
    #[arg(long, value_name = "DURATION")]
    start_within: Option<String>,
    /// Expire the execution if it has not started by this time, such as 2027-01-05T09:00+01:00.
    #[arg(long, value_name = "TIME")]
    start_by: Option<String>,
}

impl Keys {
    /// Writes these options into `policy`. Returns the idempotency key for `--singleton`, `--replacing` or
    /// `--debounce`, if one of them is given.
    pub fn attach(&self, policy: &mut Value, kind: &str) -> Result<Option<String>, CliError> {
        if let Some(key) = &self.quota_key {
            if policy["quota_policy_id"].is_null() {
                return Err(invalid("--quota-key", "this option needs a quota policy; add --quota ID"));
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
