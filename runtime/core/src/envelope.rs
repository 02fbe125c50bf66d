//! Reads what the SDKs' codec leaves readable. The engine holds no key, and opens no envelope.

use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Begins every envelope.
pub const MARK: &[u8] = br#"{"$leasehold":{"#;

/// Begins the progress message of a worker whose codec cannot read or store a value. By itself it ends that wait.
///
/// Released SDKs write it. It also carries the `cause` of a request through the released signature of `progress`.
pub const WAITS: &str = "it waits for its worker's codec: ";

/// The most digests of one payload that count, since each may cost a comparison.
const DIGESTS_MAX: usize = 256;

/// Returns the codec and the other members of a well-formed envelope. Anything else is a user's value.
pub fn parse(data: &[u8]) -> Option<(String, BTreeMap<String, String>)> {
    data.strip_prefix(MARK)?;
    let content = serde_json::from_slice::<Map<String, Value>>(data).ok()?.remove("$leasehold")?;
    let mut members: BTreeMap<String, String> = serde_json::from_value(content).ok()?;
    let codec = members.remove("codec")?;
    let is_whole = match codec.as_str() {
        "plain" => members.contains_key("data"),
        "stored" => members.contains_key("name"),
        _ => !members.is_empty(),
    };
    is_whole.then_some((codec, members))
}

/// Returns the digests of an encrypted payload under all keys of its writer, the current key first.
///
/// A later payload is the same value if it lists the first digest of an earlier one. That survives a rotation,
/// because programs keep a key for as long as they must read its values. Text behind the envelope is ignored.
pub fn digests(payload: &[u8]) -> Vec<String> {
    #[derive(Deserialize)]
    struct Beside {
        digests: Vec<String>,
    }
    let read = || Beside::deserialize(&mut serde_json::Deserializer::from_slice(payload)).ok();
    let beside = payload.starts_with(MARK).then(read).flatten();
    beside.into_iter().flat_map(|beside| beside.digests).take(DIGESTS_MAX).collect()
}

/// Returns true if two payloads have the same bytes, or are the same value by their [`digests`].
pub fn is_repeat(earlier: &[u8], later: &[u8]) -> bool {
    earlier == later || digests(earlier).first().is_some_and(|own| digests(later).contains(own))
}

/// Returns true for an encrypted payload and false for a plain one. An empty one is neither, since no codec changes it.
pub(crate) fn is_encrypted(payload: &[u8]) -> Option<bool> {
    (!matches!(payload, b"" | b"null")).then(|| !digests(payload).is_empty())
}

/// Returns the reason of an error as people get it. A ciphertext means nothing to them, and a cut one to nobody.
pub fn readable(reason: &str) -> &str {
    if parse(reason.as_bytes()).is_some_and(|(codec, _)| codec != "plain") { "(encrypted reason)" } else { reason }
}

/// Returns a progress message as 0.3.0 reads it, where an empty one ends the wait for a codec.
pub fn for_older_node(message: String) -> String {
    if message == WAITS { String::new() } else { message }
}
