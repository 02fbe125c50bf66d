//! The types of suspensions, signals and the keys that sign waitpoint tokens.
//!
//! A suspended execution waits without a lease until signals satisfy its condition. A signal is sent to a waitpoint,
//! and must present that waitpoint's token.

mod approval;
mod args;
mod views;

pub use approval::{DeliverApproval, WaitpointName};
pub use args::{DEFAULT_HMAC_GRACE_MS, ListPendingWaitpoints, RotateHmacSecret, SeedHmacSecret, SuspendArgs};
pub use views::{
    ClosedView, KeyedSignal, PartitionRotation, PendingWaitpointPage, ResumeSignal, SuspendOutcome, SuspendedPage,
    SuspensionView, WaitpointTokenRead,
};
