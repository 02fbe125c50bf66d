//! Stores posts with their cause, and applies each once at its target.

mod receive;
mod send;

pub(super) use super::steps::probe::follow;
pub use receive::ReceivePosts;
pub(super) use send::{check_result, create, encode};
