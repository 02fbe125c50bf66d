//! Decides whether two payloads are the same value: for a repeated submit, a repeated flow and an earlier child.

use super::canonical::canonical;
use super::members::{digests, parse};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// Begins a digest without a key.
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

/// The kind of a payload's digests. The identity of a posted child holds the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// An envelope without digests stands for its value.
    Opaque = 0,
    /// The writer has made one under each of its keys.
    Keyed = 1,
    /// It is that of the value, which may lie in the codec's store.
    Plain = 2,
    /// The payload is empty or `null`, which no codec changes.
    Empty,
}

/// All that the engine can know of a payload's value.
#[derive(Clone, Debug)]
pub struct Fingerprint {
    pub(crate) form: Form,
    /// At least one. A record that has room for only one keeps the first.
    pub digests: Vec<String>,
}

/// Returns the digest of a plain value. A codec without layers writes it beside a `stored` envelope.
pub fn unkeyed_digest(value: &[u8]) -> String {
    format!("{UNKEYED}{}", STANDARD.encode(Sha256::digest(&*canonical(value))))
}

impl Fingerprint {
    /// Reads the digests of an envelope, or makes that of any other payload.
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

    /// Compares it with an earlier payload, of which the form and a test for a digest are known.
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
    // One envelope may stand once with digests and once without, after an upgrade of its writer.
    if earlier == later || parse(earlier).is_some_and(|envelope| Some(envelope) == parse(later)) {
        return PayloadComparison::Same;
    }
    let earlier = Fingerprint::of(earlier);
    Fingerprint::of(later).likeness(earlier.form, &|digest| earlier.digests.contains(digest))
}
