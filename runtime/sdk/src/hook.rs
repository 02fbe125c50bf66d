//! Builds a hook, the task that `after_failure` starts once an execution has failed with no retry left.

use leasehold_core::policy::ExecutionPolicy;
use serde_json::{Value, json};

/// The task that `after_failure` starts. Its handler takes `Payload<Failure>`; see [`Failure`](crate::Failure).
///
/// The hook inherits the failed execution's namespace, fair key and trace. It does not inherit the lane, budgets or
/// quota, because these may have caused the failure. It has three retries unless you set a policy. A hook cannot have
/// its own hook or an ordered key.
///
/// Every final failure starts the hook. That includes a failure after a replay, a failed child whose parent handles the
/// error, and a message that an actor rejects. The hook starts even if its lane is draining, or if retention has
/// removed the failed execution. If the store is full, the hook is created once there is space.
///
/// If you submit with a namespace-scoped API key, the hook must use a lane that the key allows. The hook does not start
/// while that API key's budget is exhausted.
///
/// In a JSON policy, a hook is a kind, or an object of up to 16 KiB with `kind`, `lane`, `priority`, `tags` and
/// `policy`.
///
/// An execution that is cancelled, skipped or replaced does not start the hook. Find an execution's hook with
/// `leasehold search --tag leasehold.after_failure=ID`, and replay the hook if it fails.
///
/// ```
/// # use leasehold_sdk::{Client, Hook};
/// # async fn example(client: Client) -> anyhow::Result<()> {
/// client.submit_json("export", &7).after_failure(Hook::new("alert").lane("pager")).await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a hook does nothing until it is given to after_failure"]
#[derive(Clone, Debug)]
pub struct Hook(pub(crate) Value);

impl Hook {
    /// Returns a task of this kind in the lane `default`.
    pub fn new(kind: impl AsRef<str>) -> Self {
        Self(json!({"execution_kind": kind.as_ref()}))
    }

    /// Sets the lane.
    pub fn lane(mut self, lane: impl AsRef<str>) -> Self {
        self.0["lane_id"] = lane.as_ref().into();
        self
    }

    /// Sets the priority, 0 to 9000; higher runs first.
    pub fn priority(mut self, priority: i32) -> Self {
        self.0["priority"] = priority.into();
        self
    }

    /// Sets the policy for retries, timeouts and routing.
    pub fn policy(mut self, policy: &ExecutionPolicy) -> Self {
        self.0["policy"] = json!(policy);
        self
    }
}

impl From<&str> for Hook {
    fn from(kind: &str) -> Self {
        Self::new(kind)
    }
}
