//! Defines the state of an execution: a [`StateVector`] of six stored dimensions, from which the [`PublicState`] that
//! users see is computed.
//!
//! The vector's fields are private. Values come only from its named transitions, so an illegal combination cannot be
//! built in memory, and [`StateVector::from_parts`] rejects one from a store.
//!
//! The vector has room for one reason to wait. A hold or delay that coincides with a wait for dependencies or a mailbox
//! is therefore saved elsewhere, as a `record::flow::Beneath`.

mod dimension;
mod transition;

pub(crate) use dimension::wire_enum;
pub use dimension::{
    AttemptLifecycle, AttemptState, AttemptType, BlockingReason, EligibilityState, LaneState, LifecyclePhase,
    OwnershipState, PublicState, TerminalOutcome,
};
pub use transition::{BlockedBy, DelayReason, Park, StateVector, SuspendedFor, VectorError};
