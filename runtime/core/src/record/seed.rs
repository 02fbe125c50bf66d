//! Defines the *seed*, from which SDKs derive the idempotency keys that an execution's steps send to other systems.
//!
//! If a store is restored from a backup, work is created again under new ids. Keys that came from those ids would
//! change, and a payment could be made twice. A seed depends only on the work's origin, so it stays the same.
//! See `docs/design/workflows.md#idempotency-keys-of-steps`.

use super::{Execution, Extension, Tag};
use crate::error::EngineError;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Identifies a piece of work by its origin. Unlike an id, it is the same when the work is created again after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
pub struct Seed {
    /// The hash of the origin.
    pub hash: [u8; 16],
    /// True if the payload is encrypted or offloaded and so is not part of the hash. The worker must then add it to the
    /// keys.
    pub lacks_payload: bool,
}

impl Extension for Seed {
    const TAG: u16 = Tag::Seed as u16;
}

impl Seed {
    /// Returns a seed that derives from no other.
    pub(crate) fn of(parts: &[&[u8]]) -> Self {
        Self { hash: [0; 16], lacks_payload: false }.derive(parts)
    }

    /// Hashes this seed with further parts. A later release must get the same result, or a restore would change keys.
    pub(crate) fn derive(self, parts: &[&[u8]]) -> Self {
        let mut hasher = Sha256::new_with_prefix(self.hash);
        for part in parts {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }

        let digest = hasher.finalize();
        Self { hash: std::array::from_fn(|at| digest[at]), lacks_payload: false }
    }
}

impl Execution {
    /// Returns the execution's seed. One that the application has submitted has none until its workflow restarts.
    pub fn seed(&self) -> Result<Option<Seed>, EngineError> {
        self.extension()
    }
}
