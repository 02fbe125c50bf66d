//! Makes a person's vote on an approval count only once, even if it is sent to several waitpoints or with several API
//! keys. Such a vote is a signal whose idempotency key derives from the person's name.

use super::denial;
use crate::error::EngineError;
use crate::mailbox::digest;

/// Returns the idempotency key that marks a vote as one person's own. The partition counts such a person once.
pub fn personal_key(name: &str) -> String {
    format!("leasehold.person:{}", digest(&[name.as_bytes()]))
}

/// Returns the refusal of a person's second vote.
pub fn voted_already(name: &str) -> EngineError {
    denial("vote_refused", format!("{name} has voted already; each person can vote only once"))
}
