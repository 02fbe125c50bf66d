//! Sorts failures into groups of similar ones, so that `leasehold errors` can count them and a search can find all
//! executions of one group. Both use this rule, so they agree. It is unrelated to the policy option `group`.

use super::mask::pattern;
use crate::envelope::readable;
use crate::ids::Namespace;
use crate::partition::fnv1a64;
use crate::record::Execution;
use crate::steps::ChildRole;
use std::sync::Arc;

/// The values that all failures of a group share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Group {
    /// The namespace.
    pub namespace: Namespace,
    /// The kind.
    pub kind: Arc<str>,
    /// The category.
    pub category: Option<String>,
    /// The error message with its ids, numbers and quoted texts replaced by `…`.
    pub pattern: String,
    /// True for undos.
    pub is_undo: bool,
}

impl Group {
    /// Returns the group of any failure of an execution or of its steps.
    pub fn new(execution: &Execution, category: Option<&str>, reason: &str) -> Self {
        Self {
            namespace: execution.spec.namespace.clone(),
            kind: execution.spec.kind.clone(),
            category: category.filter(|name| !name.is_empty()).map(str::to_owned),
            pattern: pattern(readable(reason)),
            is_undo: matches!(execution.parent(), Ok(Some(link)) if link.role == ChildRole::Undo),
        }
    }

    /// Returns the category and the reason of an execution's last failure.
    pub fn last_failure(execution: &Execution) -> (Option<&str>, &str) {
        let attempt = execution.attempt.as_ref();
        let reason = execution.failure_reason.as_deref().or_else(|| attempt?.failure_reason.as_deref());
        // A deadline may pass after an attempt has failed for another reason. That attempt's category then does not
        // apply.
        let failed = attempt.filter(|attempt| attempt.failure_reason.as_deref() == reason);
        (failed.and_then(|attempt| attempt.failure_category.as_deref()), reason.unwrap_or_default())
    }

    /// Returns the sixteen hexadecimal digits that name it on every node.
    pub fn id(&self) -> String {
        let category = self.category.as_deref().unwrap_or("");
        let role = if self.is_undo { "u" } else { "" };
        let name = [self.namespace.as_str(), &self.kind, category, &self.pattern, role];
        format!("{:016x}", fnv1a64(name.join("\0").as_bytes()))
    }
}
