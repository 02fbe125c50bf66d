//! Serialises an execution's id as two fields of a response: `execution_id` as `{fp:7}:UUID`, and `id` as `fp7-UUID`.

use leasehold_core::ids::ExecutionId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

/// An execution's id in both spellings, to be flattened into an answer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Named {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Has no braces, so shells and `curl` leave it alone.
    #[serde(default)]
    #[schema(required)]
    pub id: String,
}

impl From<ExecutionId> for Named {
    fn from(execution_id: ExecutionId) -> Self {
        Self { execution_id, id: execution_id.plain() }
    }
}

pub(crate) fn serialize<S: Serializer>(id: &ExecutionId, to: S) -> Result<S::Ok, S::Error> {
    Named::from(*id).serialize(to)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ExecutionId, D::Error> {
    Named::deserialize(from).map(|named| named.execution_id)
}
