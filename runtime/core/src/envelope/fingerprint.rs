//! Decides whether two payloads are the same value. A repeated submit, a repeated flow and the spawn of an earlier
//! child need that, to tell a retry from different work.
//!
//! An SDK may have encrypted or offloaded a payload, and sent an [envelope](crate::envelope) in its place. The engine
//! cannot open an envelope, so it compares the digests that the SDK has written beside it.

use super::canonical::canonical;
use super::members::{digests, parse};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// The prefix of a digest that is a plain hash, computed without a secret key.
pub const UNKEYED: &str = "sha256:";

/// The result of a comparison of two payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadComparison {
    /// They are one value, in whatever spelling or envelope.
    Same,
    /// They are two values.
    Different,
    /// The codec has changed between them. The caller chooses the outcome that runs nothing twice.
    Incomparable,
}

/// The origin of a payload's digests. Digests of different forms cannot be compared. `PostedSpawn::identity` stores the
/// number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The payload is an envelope without digests, so the digest is that of the envelope itself.
    Opaque = 0,
    /// The SDK has computed one digest under each of its keys.
    Keyed = 1,
    /// The digest is an unkeyed hash of the value, which may be offloaded.
    Plain = 2,
    /// The payload is empty or `null`, which no codec changes.
    Empty,
}

/// The digests of a payload, which are all that the engine can know of its value.
#[derive(Clone, Debug)]
pub struct Fingerprint {
    pub(crate) form: Form,
    /// The digests, of which there is at least one. A record that has room for only one stores the first.
    pub digests: Vec<String>,
}

/// Returns the digest of a plain value. A codec that only offloads values writes it beside its `stored` envelope.
pub fn unkeyed_digest(value: &[u8]) -> String {
    format!("{UNKEYED}{}", STANDARD.encode(Sha256::digest(&*canonical(value))))
}

impl Fingerprint {
    /// Reads the digests beside an envelope, or computes the digest of any other payload.
    pub fn of(payload: &[u8]) -> Self {
        let listed = digests(payload);
        let form = match listed.first() {
            Some(first) if first.starts_with(UNKEYED) => Form::Plain,
            Some(_) => Form::Keyed,
            None if matches!(payload, b"" | b"null") => Form::Empty,
            None if parse(payload).is_some_and(|(codec, _)| codec != "plain") => Form::Opaque,
            None => Form::Plain,
        };
        Self { form, digests: if listed.is_empty() { vec![unkeyed_digest(payload)] } else { listed } }
    }

    /// Compares this payload with an earlier one. `had_digest` returns true for a digest of the earlier payload.
    ///
    /// Digests of different forms never match, so a mismatch between those proves nothing, unless one payload is empty.
    pub(crate) fn likeness(&self, earlier: Form, had_digest: &dyn Fn(&String) -> bool) -> PayloadComparison {
        if self.digests.iter().any(had_digest) {
            PayloadComparison::Same
        } else if earlier == self.form || earlier == Form::Empty || self.form == Form::Empty {
            PayloadComparison::Different
        } else {
            PayloadComparison::Incomparable
        }
    }
}

/// Compares two payloads. One shared digest suffices, so a repeat survives the rotation of a key.
pub fn compare(earlier: &[u8], later: &[u8]) -> PayloadComparison {
    // After an upgrade of the SDK, the same envelope may arrive once without digests and once with them.
    if earlier == later || parse(earlier).is_some_and(|envelope| Some(envelope) == parse(later)) {
        return PayloadComparison::Same;
    }
    let earlier = Fingerprint::of(earlier);
    Fingerprint::of(later).likeness(earlier.form, &|digest| earlier.digests.contains(digest))
}
