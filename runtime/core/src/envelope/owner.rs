//! Derives the id with which a store marks the objects that it uses in object storage, such as S3. An SDK's codec
//! offloads large values there.
//!
//! Each store has an *identity*, a UUID that is part of its data. A copy of a store therefore has the same identity,
//! but must not delete the objects that the original still needs. So the second half of the id also depends on the
//! store's location. The first half comes from the identity alone, which lets a store that has been restored or moved
//! recognise the objects that it may take over.

use sha2::{Digest, Sha256};
use uuid::Uuid;

/// The length of the first half of a UUID's text.
const SHARED_BYTES: usize = 18;

/// Returns the id of the store with this identity at this location. A store in memory has an empty location.
pub fn owner_id(identity: Uuid, location: &str) -> Uuid {
    let mut id = identity.into_bytes();
    if !location.is_empty() {
        let digest = Sha256::new().chain_update(id).chain_update(location).finalize();
        id[8..].copy_from_slice(&digest[..8]);
    }
    Uuid::from_bytes(id)
}

/// Returns true if two owner ids belong to one store, or to a store and its copy.
pub fn are_copies(one: &str, other: &str) -> bool {
    one.get(..SHARED_BYTES) == other.get(..SHARED_BYTES)
}
