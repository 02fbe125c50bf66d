//! The types that the rows of the table of operations name, for the crates that expand the table.

pub use crate::*;
pub use bytes::Bytes;
pub use leasehold_core::backoff::FailureClass;
pub use leasehold_core::capability::CapabilitySet;
pub use leasehold_core::flow::Resolution;
pub use leasehold_core::ids::{AttemptIndex, EdgeId, ExecutionId, FlowId, LaneId, Namespace, WaitpointId};
pub use leasehold_core::partition::Partition;
pub use leasehold_core::state::PublicState;
pub use leasehold_core::time::TimestampMs;
pub use leasehold_core::token::{Kids, Seeded};
pub use leasehold_core::wait_lists::SuspendedCursor;
pub use std::collections::BTreeMap;
pub use std::time::Duration;
