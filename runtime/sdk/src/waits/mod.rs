//! Waits for approvals and signals. Pass a [`Wait`] to [`Steps::wait`](crate::Steps::wait), which returns [`Resumed`].
//!
//! A ractor actor that handles tasks has no steps. It replies with
//! [`HandlerOutcome::Suspend`](crate::HandlerOutcome::Suspend), and receives the task again when it is resumed.

mod calls;
mod halt;
mod resumed;
mod suspend;
mod wait;

pub(crate) use calls::WaitCalls;
pub(crate) use halt::Halt;
pub use resumed::{Answer, How, Resumed};
pub(crate) use suspend::suspend;
pub use wait::{Issued, Silent, Tell, Telling, Wait};
