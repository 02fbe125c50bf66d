//! Decides what a changed option does when a replayed parent spawns a failed or cancelled child again.
//!
//! The parent normally *adopts* its earlier child: it runs that execution again, so that the child's finished steps are
//! not repeated. But the parent's code may have changed, and now ask for other options.
//!
//! The effect of a change depends on the option:
//!
//! - The lane, retry policy, timeout, budgets and quota are *fixed*: an existing execution cannot change them. If one
//!   differs, a child without stored steps is replaced by a new one.
//! - The deadlines, `group`, `fair_key`, retention, `after_failure` and the mailbox's `on_failure` are updated in
//!   place, and the child keeps the idempotency keys of its steps.
//! - A changed `after_failure` also replaces a child without stored steps, unless the child is an actor message or has
//!   `ordered_by` or `spread`.

use super::options::Policy;
use crate::error::EngineError;
use crate::hook::StoredHook;
use crate::ids::LaneId;
use crate::mailbox::{Message, digest};
use crate::record::Execution;
use crate::record::limits::QuotaKey;
use crate::tail::Tail;
use serde_json::json;

impl Policy {
    /// Returns a digest of the lane and the fixed options. It is stored with each spawn and compared later, so its
    /// input must never change.
    pub(crate) fn fixed_digest(&self, lane_id: &LaneId) -> u128 {
        let Self { base, quota_policy_id, quota_key, .. } = self;
        let key = quota_policy_id.zip(quota_key.clone()).map(|(policy_id, name)| QuotaKey { policy_id, name });
        let quota_id = key.map(|key| key.id()).or(*quota_policy_id);
        digest(&[json!([lane_id, base, quota_id]).to_string().as_bytes()]).as_u128()
    }

    /// Returns true if `child`, which has stored no step, must be replaced by `wanted`, the execution that the new
    /// spawn would create.
    ///
    /// This is for a child in its parent's partition, which is replaced even if only its failure hook differs. A child
    /// with the option `spread` can be in another partition, and is not replaced for that.
    pub(crate) fn replaces_local(child: &Execution, wanted: &Execution) -> Result<bool, EngineError> {
        let compared = |execution: &Execution| {
            let mut policy = Self::of(execution)?;
            // A policy with any option also has a default `base`. That must not count as a change from a policy without
            // one.
            policy.base.get_or_insert_default();
            Ok::<_, EngineError>((policy.fixed_digest(&execution.lane_id), policy.after_failure))
        };
        Ok(compared(child)? != compared(wanted)?)
    }

    /// Gives an adopted child the options of `wanted`, the execution that its new spawn would have created. The
    /// caller sets the group, because it must read the group's last cancel.
    pub(crate) fn update_adopted(child: &mut Execution, wanted: &Execution) -> Result<(), EngineError> {
        // Copy the options that are stored as optional fields of the record.
        let policy = Self::of(wanted)?;
        let mut extras = child.extras.get().cloned().unwrap_or_default();
        policy.store_tagged(&mut extras.extensions)?;
        child.extras = Tail::new(extras);

        let Self { after_failure, retention_ms, mailbox, .. } = policy;
        match after_failure {
            Some(hook) => child.set_extension(&hook.stored())?,
            None => child.remove_extension::<StoredHook>(),
        }
        // The address is the same, or the spawn would not have adopted the child.
        if let Some((message, on_failure)) = child.message()?.zip(mailbox.and_then(|mailbox| mailbox.on_failure)) {
            child.set_extension(&Message { on_failure, ..message })?;
        }
        child.extras.change(|extras| extras.retention_ms = retention_ms);
        child.take_deadlines(wanted)
    }
}
