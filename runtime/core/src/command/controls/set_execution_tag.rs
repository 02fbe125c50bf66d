//! `set_execution_tag`: set one label of an execution, ended or not.
//!
//! Tags are key-value pairs by which users find executions. The tag that shows an execution's group is read-only.

use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::group::GROUP_TAG;
use crate::tags::validate_tags;
use crate::view::View;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Arguments of `set_execution_tag`.
///
/// Refused, in this order, with `invalid_tag_key`, `invalid_input` (value),
/// `execution_not_found` and `invalid_input` (too many tags).
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SetExecutionTag {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The tag's key, of the form `namespace.name`.
    pub key: String,
    /// The new value.
    pub value: String,
}

/// The response of `set_execution_tag`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct TagSet {
    /// The execution.
    pub execution_id: ExecutionId,
}

impl ExecutionRule for SetExecutionTag {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<TagSet, Rejection> {
        validate_tags(&BTreeMap::from([(self.key.clone(), self.value.clone())]))?;
        let execution = view.execution(self.execution_id)?;
        if execution.tags.get(&self.key) != Some(&self.value) {
            if self.key == GROUP_TAG {
                let detail = format!("{GROUP_TAG}: this tag is read-only; set `group` when you submit the execution");
                return Err(EngineError::invalid_input(detail).into());
            }

            let mut tags = (*execution.tags).clone();
            tags.insert(self.key.clone(), self.value.clone());
            // Validate again, because only the whole set shows whether there are too many tags.
            validate_tags(&tags)?;
            let mut next = (*execution).clone();
            next.tags = Arc::new(tags);
            next.last_mutation_at = context.now;
            view.put_execution(Arc::new(next));
        }
        Ok(TagSet { execution_id: self.execution_id })
    }
}
