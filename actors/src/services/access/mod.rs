//! Implements the operations on API keys and the audit log, and the `Keystore` from which access checks read keys.
//!
//! This service has no background loop and no state. A key is read only when a caller presents or names it.

mod keys;
mod keystore;
mod pages;

pub(crate) use keys::{create_api_key, get_api_key, revoke_api_key, rotate_api_key, update_api_key};
pub(crate) use pages::{list_api_keys, list_audit};

use crate::engine::EngineHandle;

/// Generates the random bytes of an API key's secret.
fn random_secret(engine: &EngineHandle) -> [u8; 32] {
    let halves = [engine.env.entropy.bytes(), engine.env.entropy.bytes()];
    std::array::from_fn(|index| halves.as_flattened()[index])
}
