//! Carries a W3C trace context from a submit to its handler.
//!
//! A submit carries it as the field `trace_context` of the policy's JSON, and a task in its field `trace`.

use crate::error::EngineError;
use crate::policy::Members;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::borrow::Cow;

/// The name of the field in a policy's JSON.
const MEMBER: &str = "trace_context";

/// Our own entry at the start of a stored `tracestate`, which marks work that an actor's method has sent. Nothing else
/// distinguishes such work from a client's. Workers do not see the entry.
const FROM_ACTOR: &str = "leasehold=actor";

/// The longest `tracestate`, which is the length that the standard asks everybody to pass on.
const STATE_BYTES_MAX: usize = 512;

/// The length beyond which an entry is the first to be cut, by the standard.
const ENTRY_BYTES_LONG: usize = 128;

/// The span that submitted an execution, in the form of W3C Trace Context.
///
/// All attempts of an execution use the context of the submit that created it. In Rust, set it with `.trace(..)` on a
/// submit, and read it with the handler argument `Trace`.
///
/// Over HTTP, a malformed `traceparent` or `tracestate` header is ignored. `policy.trace_context` in the body overrides
/// the headers, and is rejected if it is malformed. Make a claimed task's `trace_context` the parent of your span if
/// `terms.continues_trace` is true.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode, utoipa::ToSchema)]
#[serde(try_from = "Unchecked")]
pub struct TraceContext {
    /// The version, trace id, span id and flags.
    traceparent: String,
    /// The entries of tracing vendors.
    #[serde(skip_serializing_if = "Option::is_none")]
    tracestate: Option<String>,
}

/// A context as a caller writes it, before validation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "trace_context as an object with `traceparent`")]
struct Unchecked {
    traceparent: String,
    tracestate: Option<String>,
}

impl TryFrom<Unchecked> for TraceContext {
    type Error = &'static str;

    fn try_from(given: Unchecked) -> Result<Self, Self::Error> {
        const FORM: &str = "traceparent: expected 00-<32 hex digits>-<16 hex digits>-<2 hex digits>, with no id all 0";
        let text = given.traceparent.trim().to_ascii_lowercase();
        let parts: Vec<_> = text.splitn(5, '-').collect();
        let [version, trace, span, flags, ref later @ ..] = parts[..] else { return Err(FORM) };
        let hex = |part: &str, digits| part.len() == digits && part.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = |part: &str, digits| hex(part, digits) && part.bytes().any(|byte| byte != b'0');
        // A later version may append fields.
        let known = hex(version, 2) && version != "ff" && (later.is_empty() || version != "00");
        if !(known && id(trace, 32) && id(span, 16) && hex(flags, 2)) {
            return Err(FORM);
        }

        let state = given.tracestate.unwrap_or_default().trim().replace('\t', " ");
        if !state.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err("tracestate: expected printable ASCII characters");
        }
        let state = cut(state);
        Ok(Self { traceparent: format!("00-{trace}-{span}-{flags}"), tracestate: (!state.is_empty()).then_some(state) })
    }
}

/// Removes whole entries from the end until a `tracestate` fits. Long entries go first.
fn cut(state: String) -> String {
    if state.len() <= STATE_BYTES_MAX {
        return state;
    }
    // The list is reversed, so that `retain` visits the last entries first.
    let mut entries: Vec<_> = state.rsplit(',').map(str::trim).filter(|entry| !entry.is_empty()).collect();
    // Count each entry with its comma. The last entry has none, so the limit is one byte higher.
    let mut excess = entries.iter().map(|entry| entry.len() + 1).sum::<usize>().saturating_sub(STATE_BYTES_MAX + 1);
    // The first pass drops only long entries, and the second drops any.
    for longest_spared in [ENTRY_BYTES_LONG, 0] {
        entries.retain(|entry| {
            let stays = excess == 0 || entry.len() <= longest_spared;
            excess = excess.saturating_sub(if stays { 0 } else { entry.len() + 1 });
            stays
        });
    }
    entries.reverse();
    entries.join(",")
}

impl TraceContext {
    /// Validates the values of the two headers, and returns `invalid_input` if one is malformed.
    ///
    /// If a `tracestate` exceeds 512 bytes, entries are dropped from the end, starting with those that are longer than
    /// 128 bytes.
    pub fn new(traceparent: &str, tracestate: Option<&str>) -> Result<Self, EngineError> {
        let given = Unchecked { traceparent: traceparent.to_owned(), tracestate: tracestate.map(str::to_owned) };
        Self::try_from(given).map_err(EngineError::invalid_input)
    }

    /// Returns the value of `traceparent`.
    pub fn traceparent(&self) -> &str {
        &self.traceparent
    }

    /// Returns the value of `tracestate`.
    pub fn tracestate(&self) -> Option<&str> {
        self.tracestate.as_deref()
    }

    /// Returns the 32 digits of the trace.
    pub fn trace_id(&self) -> &str {
        self.traceparent.split('-').nth(1).unwrap_or_default()
    }

    /// Returns the 16 digits of the submitting span.
    pub fn span_id(&self) -> &str {
        self.traceparent.split('-').nth(2).unwrap_or_default()
    }

    /// Adds this context to the JSON of a policy, unless the policy already has one or is malformed.
    ///
    /// The field is spliced in at the front, so that `untraced` can restore the caller's exact bytes.
    pub fn attach(&self, policy: &mut Option<Bytes>) {
        let mut json = opening(&json!(self)).into_bytes();
        match policy.as_deref().map(|given| (given.trim_ascii_start(), Members::split(given))) {
            None => json.push(b'}'),
            Some((given, Ok(members))) if members.texts(MEMBER).next().is_none() => {
                // An empty policy `{}` gets a space instead of the comma, by which `untraced` tells it from no policy
                // at all.
                json.push(if members.is_empty() { b' ' } else { b',' });
                json.extend_from_slice(&given[1..]);
            }
            Some(_) => return,
        }
        *policy = Some(json.into());
    }

    /// Returns the context as a worker gets it, without our own entry in `tracestate`.
    #[must_use]
    pub fn for_worker(&self) -> Self {
        Self { traceparent: self.traceparent.clone(), tracestate: self.vendor_state().map(str::to_owned) }
    }

    /// Returns the context that the tells, reminders and tasks of an actor's method inherit.
    pub(crate) fn sent_by_actor(&self) -> Self {
        let state = self.vendor_state().map_or_else(|| FROM_ACTOR.to_owned(), |state| format!("{FROM_ACTOR},{state}"));
        Self { traceparent: self.traceparent.clone(), tracestate: Some(state) }
    }

    /// Returns true if an actor's method has sent the work that has this context.
    pub(crate) fn is_from_actor(&self) -> bool {
        self.tracestate().is_some_and(|state| state.starts_with(FROM_ACTOR))
    }

    /// Returns `tracestate` without our own entry.
    fn vendor_state(&self) -> Option<&str> {
        let state = self.tracestate()?;
        state.strip_prefix(FROM_ACTOR).map_or(Some(state), |rest| rest.strip_prefix(','))
    }
}

fn object(json: &[u8]) -> Option<Map<String, Value>> {
    serde_json::from_slice(json).ok()
}

/// Returns the text with which `attach` starts a policy.
fn opening(context: &Value) -> String {
    format!("{{\"{MEMBER}\":{context}")
}

/// Returns a policy as it was before [`TraceContext::attach`]. A retry of a submit can have another trace, so submits
/// are compared without it.
pub fn untraced(policy: Option<&[u8]>) -> Option<Cow<'_, [u8]>> {
    policy.and_then(|json| without_trace(json, &Members::of(json)))
}

/// [`untraced`] for a policy that is already split.
pub(crate) fn without_trace<'a>(json: &'a [u8], members: &Members<'_>) -> Option<Cow<'a, [u8]>> {
    let context = members.texts(MEMBER).last().and_then(|text| serde_json::from_str::<Value>(text).ok());
    let Some(context) = context else { return Some(json.into()) };
    // The first two cases undo `attach` byte for byte. A context that the caller wrote itself is removed by parsing.
    match json.strip_prefix(opening(&context).as_bytes()) {
        Some([b',', rest @ ..]) => Some([b"{", rest].concat().into()),
        Some(b" }") => Some(b"{}".as_slice().into()),
        _ => {
            let Some(mut rest) = object(json) else { return Some(json.into()) };
            rest.remove(MEMBER);
            (!rest.is_empty()).then(|| Value::Object(rest).to_string().into_bytes().into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: &str = "0123456789abcdef0123456789abcdef-00000000000000a1-01";

    #[test]
    fn headers_are_read_as_version_0_or_refused() {
        for good in [format!(" 00-{} ", IDS.to_uppercase()), format!("07-{IDS}-more")] {
            assert_eq!(TraceContext::new(&good, Some("")).unwrap().traceparent(), format!("00-{IDS}"));
        }
        let zero = format!("00-{}", IDS.replace("a1", "00"));
        for bad in [String::new(), format!("ff-{IDS}"), format!("00-{IDS}-"), format!("00-é{}", &IDS[2..]), zero] {
            assert!(TraceContext::new(&bad, None).is_err(), "{bad}");
        }
        assert!(TraceContext::new(&format!("00-{IDS}"), Some("a=1\nb=2")).is_err());
    }

    #[test]
    fn a_long_state_loses_whole_entries_and_the_long_ones_first() {
        for (lengths, kept) in [
            (&[128, 128, 128, 125][..], "abcd"),
            (&[128, 128, 128, 126], "abc"),
            (&[200, 100, 200, 100], "abd"),
            (&[129, 128, 128, 128, 128], "bcd"),
            (&[513], ""),
        ] {
            let entries = ('a'..).zip(lengths).map(|(key, length)| format!("{key}={}", "x".repeat(length - 2)));
            let entries: Vec<_> = entries.collect();
            let context = TraceContext::new(&format!("00-{IDS}"), Some(&entries.join(","))).unwrap();
            let expected: Vec<_> = entries.into_iter().filter(|entry| kept.contains(&entry[..1])).collect();
            assert_eq!(context.tracestate().unwrap_or_default(), expected.join(","), "{lengths:?}");
        }
    }

    #[test]
    fn a_policy_keeps_its_bytes_and_its_first_context() {
        let context = |state| TraceContext::new(&format!("00-{IDS}"), Some(state)).unwrap();
        for given in [None, Some("{}"), Some(r#"{"z": 1, "a": "trace_context"}"#)] {
            let mut policy = given.map(Bytes::from);
            context("a=\"}").attach(&mut policy);
            context("b=2").attach(&mut policy);
            assert_eq!(object(policy.as_ref().unwrap()).unwrap()[MEMBER]["tracestate"], "a=\"}");
            assert_eq!(untraced(policy.as_deref()).as_deref(), given.map(str::as_bytes));
        }
        assert_eq!(untraced(Some(br#"{"a":1,"trace_context":{}}"#)).as_deref(), Some(&br#"{"a":1}"#[..]));
    }
}
