//! Lets a test with one node find the values that could not travel between the nodes of a cluster.

use crate::engine::EngineHandle;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::wire;
use serde::Serialize;
use std::any::type_name;
use std::sync::atomic::Ordering;

/// Makes [`check_encoding`] warn on this node.
pub fn enable_encoding_checks(engine: &EngineHandle) {
    engine.node.kinds.checks_encoding.store(true, Ordering::Relaxed);
}

/// On a test node, warns if a value could not travel between nodes.
///
/// It only warns, because a program with one node may send values that have no encoding, such as channels.
#[inline]
pub fn check_encoding<T: Serialize>(
    engine: &EngineHandle,
    kind: &str,
    value: &T,
    decode: fn(&[u8]) -> EngineResult<T>,
) {
    if engine.node.kinds.checks_encoding.load(Ordering::Relaxed) {
        try_encoding(kind, value, decode);
    }
}

#[cold]
fn try_encoding<T: Serialize>(kind: &str, value: &T, decode: fn(&[u8]) -> EngineResult<T>) {
    if let Err(error) = wire::encode_value(value).and_then(|bytes| decode(&bytes)) {
        warn_of_encoding(kind, type_name::<T>(), &error);
    }
}

fn warn_of_encoding(kind: &str, value_type: &str, error: &EngineError) {
    tracing::warn!(kind, value_type, %error, "a live actor's value cannot be serialized, so it would fail in a cluster");
}
