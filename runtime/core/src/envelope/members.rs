//! Parses the JSON object that an SDK sends in place of a value that it has encrypted or offloaded.
//!
//! This [envelope](crate::envelope)'s own fields are inside `$leasehold`. The fields beside it stay readable: a
//! payload's digests, or the public fields of an actor's state. The parent module specifies the format.

use super::canonical::canonical;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The bytes with which every envelope starts.
pub const MARK: &[u8] = br#"{"$leasehold":{"#;

/// The maximum number of a payload's digests that are read, because each may cost a comparison.
const DIGESTS_MAX: usize = 256;

/// Returns the codec and the other fields inside `$leasehold`. Returns `None` unless the data is a well-formed
/// envelope, because anything else is a user's value.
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

/// Returns the digests beside the envelope of a payload. Text behind the envelope is ignored.
pub fn digests(payload: &[u8]) -> Vec<String> {
    #[derive(Deserialize)]
    struct Beside {
        digests: Vec<String>,
    }
    let read = || Beside::deserialize(&mut serde_json::Deserializer::from_slice(payload)).ok();
    let beside = payload.starts_with(MARK).then(read).flatten();
    beside.into_iter().flat_map(|beside| beside.digests).take(DIGESTS_MAX).collect()
}

/// Returns true if an actor's new state has the same envelope as the old one, and differs only in the public fields
/// beside it or in their order.
///
/// Those fields are only readable copies, so such an edit would have no effect, and is refused.
pub(crate) fn differs_only_beside(old: &[u8], new: &[u8]) -> bool {
    let content = |state| serde_json::from_slice::<Map<String, Value>>(state).ok()?.remove("$leasehold");
    let Some(kept) = content(old) else { return false };
    let is_envelope = parse(format!(r#"{{"$leasehold":{kept}}}"#).as_bytes()).is_some();
    // SDKs recognise an envelope only if `$leasehold` is the object's first field.
    let is_first = |state: &[u8]| state.iter().filter(|byte| !byte.is_ascii_whitespace()).take(MARK.len()).eq(MARK);
    // The last condition accepts an unchanged state, which is not an edit.
    is_envelope && is_first(old) && content(new) == Some(kept) && !(is_first(new) && canonical(old) == canonical(new))
}
