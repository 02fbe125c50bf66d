//! Names one live actor. `delivery` has the methods that send to it.

use crate::engine::EngineHandle;
use leasehold_core::mailbox::MailboxAddress;
use leasehold_core::partition::Partition;
use smallvec::SmallVec;
use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

/// The address of a live actor: the name of its registered type, and the key of one actor of that type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Target {
    pub kind: Arc<str>,
    pub key: Arc<str>,
}

impl Target {
    pub fn new(kind: &str, key: &str) -> Self {
        Self { kind: kind.into(), key: key.into() }
    }

    #[inline]
    pub fn is(&self, kind: &str, key: &str) -> bool {
        *self.key == *key && *self.kind == *kind
    }

    pub fn partition(&self, engine: &EngineHandle) -> Partition {
        partition_of(engine, &self.kind, &self.key)
    }
}

impl Display for Target {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.key)
    }
}

/// A kind and a key as the key of a map. A short one is stored in the map itself, so a lookup follows no pointer.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct MapKey(SmallVec<u8, 48>);

impl MapKey {
    #[inline]
    pub fn new(kind: &str, key: &str) -> Self {
        let mut bytes = SmallVec::from(kind.as_bytes());
        // No text has this byte.
        bytes.push(0xff);
        bytes.extend(key.as_bytes());
        Self(bytes)
    }
}

/// Returns the partition whose owner runs an actor. Its stored state is there too, so its commits are local.
pub fn partition_of(engine: &EngineHandle, kind: &str, key: &str) -> Partition {
    MailboxAddress::of_live(kind, key).subject().partition(&engine.env.options.partitions)
}
