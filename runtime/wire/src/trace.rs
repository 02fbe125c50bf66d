//! Shows the tags of a task as two members: `tags` and `trace_context`.

use leasehold_core::trace::TraceContext;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::sync::Arc;
use utoipa::ToSchema;

/// The tags and the trace of a task.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct TaskLabels {
    /// Labels with keys of the form `namespace.name`.
    tags: Arc<BTreeMap<String, String>>,
    /// The span that submitted the execution. Link the span of the run to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    trace_context: Option<TraceContext>,
}

pub(crate) fn serialize<S: Serializer>(tags: &Arc<BTreeMap<String, String>>, to: S) -> Result<S::Ok, S::Error> {
    let mut tags = tags.clone();
    let trace_context = TraceContext::lift(&mut tags);
    TaskLabels { tags, trace_context }.serialize(to)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<BTreeMap<String, String>>, D::Error> {
    let TaskLabels { tags, trace_context } = TaskLabels::deserialize(from)?;
    Ok(match trace_context {
        Some(trace) => trace.among(&tags),
        None => tags,
    })
}
