//! Sends and receives posts: messages between partitions that take effect exactly once.
//!
//! A post is stored in the same commit as its cause, and resent until the target partition has applied it.

mod receive;
mod send;

pub(super) use super::steps::probe::follow;
pub use receive::ReceivePosts;
pub(super) use send::{check_result, create, encode};
