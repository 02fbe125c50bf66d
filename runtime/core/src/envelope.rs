//! Reads what the SDKs' codec leaves readable. The engine holds no key, and opens no envelope.

mod canonical;
mod fingerprint;
mod members;

pub use canonical::canonical;
pub use fingerprint::{Fingerprint, PayloadComparison, UNKEYED, compare, unkeyed_digest};
pub use members::{MARK, digests, parse};
pub(crate) use {fingerprint::Form, members::differs_only_beside};

/// Begins the progress message of a worker whose codec cannot read or store a value. By itself it ends that wait.
///
/// Released SDKs write it. It also carries the `cause` of a request through the released signature of `progress`.
pub const WAITS: &str = "it waits for its worker's codec: ";

/// Returns the reason of an error as people get it. A ciphertext means nothing to them, and a cut one to nobody.
pub fn readable(reason: &str) -> &str {
    if parse(reason.as_bytes()).is_some_and(|(codec, _)| codec != "plain") { "(encrypted reason)" } else { reason }
}

/// Returns a progress message as a 0.3.0 server reads it, where an empty one ends the wait for a codec.
pub fn for_older_node(message: String) -> String {
    if message == WAITS { String::new() } else { message }
}
