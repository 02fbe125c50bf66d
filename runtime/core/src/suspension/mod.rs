//! The pure rules of suspension: resume conditions, their validation and their evaluation.
//!
//! A suspension has one or more waitpoints, each with a key, and a [`ResumeCondition`] that refers to these keys.
//!
//! - [`validate()`] refuses a condition that could never be satisfied, before any record is read.
//! - [`satisfied`] evaluates a condition against all signals, and so defines its meaning.
//! - [`Progress`] gives the same answer, but is updated with each signal, so that a decision need not read all signals
//!   again.

mod condition;
mod evaluate;
pub mod note;
mod retry;
mod validate;

pub use condition::{CompositeBody, CountKind, MAX_COMPOSITE_DEPTH, ResumeCondition, SignalMatcher};
pub use evaluate::{COUNTED_IDS_MAX, Progress, Satisfier, SignalEffect, SignalFields, satisfied};
pub use retry::survives_retry;
pub use validate::{
    BINDINGS_MAX, CONDITION_ITEMS_MAX, PAST_TOLERANCE_MS, RESERVED_SIGNAL_NAMES, TIMEOUT_SIGNAL_NAME, WaitpointBinding,
    check_signal_name, validate,
};
