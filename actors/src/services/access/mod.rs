//! Implements the operations on API keys and the audit, and the node's `Keystore`.
//!
//! It has no duty and no state. A key is read only when a caller presents or names it.

mod keys;
mod keystore;
mod pages;

pub(crate) use keys::{create_api_key, get_api_key, revoke_api_key, rotate_api_key, update_api_key};
pub(crate) use pages::{list_api_keys, list_audit};

use crate::engine::EngineHandle;

/// Draws the bytes of a secret.
fn random_secret(engine: &EngineHandle) -> [u8; 32] {
    let halves = [engine.env.entropy.bytes(), engine.env.entropy.bytes()];
    std::array::from_fn(|index| halves.as_flattened()[index])
}
