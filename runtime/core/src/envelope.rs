//! Reads and compares envelopes, without ever opening one.
//!
//! An SDK's codec encrypts a value or offloads it to an object store, and gives the engine an *envelope* instead. Only
//! the SDKs have the keys. All the engine's code that looks at an envelope is in this module.
//!
//! # The format
//!
//! An envelope is a JSON object whose text starts with exactly `{"$leasehold":{`. That field contains only strings:
//! `codec` and at least one more. The public fields of a state, or the `digests` of a payload, follow it. A failure's
//! reason, or a frame of an output stream, holds the envelope as its text.
//!
//! A codec can have *layers*, such as encryption, and an object store. Each can wrap the value in an envelope, so a
//! reader opens envelopes until it reaches a plain value. Any value that is not an envelope is plain, except that a
//! reader rejects a damaged envelope that names one of its own layers or its store.
//!
//! - `{"codec":"aes-256-gcm","data":D,"key":NAME}`: D is the base64 of a 12-byte nonce, the ciphertext and a 16-byte
//!   tag. There is no associated data.
//! - `{"codec":"stored","name":N}`: N is the object's SHA-256 in hex, a dash, and the first 16 hex digits of the salt's
//!   SHA-256.
//! - `{"codec":"plain","data":D}`: D is the base64 of a user's value that itself starts like an envelope. The reader
//!   stops here. An SDK without a codec also writes this, but only for a well-formed envelope.
//!
//! With HMAC-SHA-256 as `H` and the named key as `K`:
//!
//! | Value | Derivation |
//! |---|---|
//! | AES key | `H(K, "cipher")` |
//! | Nonce | The first 12 bytes of `H(H(K, "nonce"), SHA-256(salt) + value)` |
//! | Digest | The base64 of the first 12 bytes of `H(H(K, "digest"), SHA-256(salt) + SHA-256(value))` |
//!
//! The *salt* of a payload is its idempotency key, or else the UUID of its flow or its parent. A schedule's salt is
//! empty, and other values get their own salts. A reader does not need the salt.
//!
//! Digests let the engine compare two payloads without reading them, for example those of two submits with one key.
//!
//! A digest uses the value's *canonical JSON*: no spaces, fields sorted by their UTF-16 code units, and strings and
//! numbers formatted as in JavaScript, but with all digits kept. The current key's digest comes first. If version 0.3.0
//! spelled the value differently, the digests of that spelling follow. A codec without layers gives an offloaded
//! payload one digest: `sha256:` and the base64 of the canonical value's SHA-256. Two payloads are the same if they
//! share a digest.
//!
//! Each Leasehold store records whether it uses the offloaded object N in a second object, `N.ID`, which contains
//! `used` or `unused`. ID is the `store_id` from `GET /v1/whoami`. The ids of a store and of its copies share only
//! their first 18 characters.
//!
//! `tests/sdks/vectors/envelopes.json` has examples.

mod canonical;
mod fingerprint;
mod members;
mod owner;

pub use canonical::canonical;
pub use fingerprint::{Fingerprint, PayloadComparison, UNKEYED, compare, unkeyed_digest};
pub use members::{MARK, digests, parse};
pub use owner::{are_copies, owner_id};
pub(crate) use {fingerprint::Form, members::differs_only_beside};

/// The prefix of the progress message with which a worker reports that its codec cannot read or store a value. The
/// prefix alone means that the fault is over.
///
/// The server uses it to pass a request's `cause` through the method `progress`, which has no argument for that.
pub const WAITS: &str = "it waits for its worker's codec: ";

/// Returns the reason of an error for display, with a placeholder instead of an encrypted one.
pub fn readable(reason: &str) -> &str {
    if parse(reason.as_bytes()).is_some_and(|(codec, _)| codec != "plain") { "(encrypted reason)" } else { reason }
}
