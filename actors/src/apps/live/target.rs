//! Names one live actor. `delivery` has the methods that send to it.

use std::sync::Arc;

/// A kind and a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub kind: Arc<str>,
    pub key: Arc<str>,
}
