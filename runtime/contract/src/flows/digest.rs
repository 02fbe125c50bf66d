//! Computes the digest by which a repeated submit of a flow is recognised.
//!
//! The same flow can have several digests, for two reasons:
//!
//! * An SDK's *codec* can encrypt a payload, or offload it to an object store. The engine then gets an *envelope*
//!   instead of the value, with one digest of the value for each of the codec's encryption keys.
//! * Format 6 of the store changed from hashing a payload's bytes to hashing its JSON value.
//!
//! A submit stores the first digest, and is a repeat if any of its digests matches the stored one.

use super::spec::FlowSpec;
use leasehold_core::command::CreateExecution;
use leasehold_core::envelope::{self, Fingerprint, UNKEYED};
use leasehold_core::flow::results::own_payload;
use leasehold_core::partition::fnv1a64;
use serde::de::IgnoredAny;
use std::borrow::Cow;

/// A payload's share of the digest: bytes that are hashed directly, and alternative digests of the rest.
type Summary<'a> = (Cow<'a, [u8]>, Vec<String>);

/// Summarises a payload by its value, so that its JSON formatting and its offloading do not matter.
fn by_value(create: &CreateExecution) -> Summary<'_> {
    // If a member takes its upstreams' results, its payload is wrapped as `{"payload": …, "results": …}`. `own_payload`
    // removes only the start of that wrapper, so the member's value ends with the first JSON value.
    let own = own_payload(create);
    let mut values = serde_json::Deserializer::from_slice(own).into_iter::<IgnoredAny>();
    let takes_results = own.len() < create.input_payload.len();
    let length = if takes_results && matches!(values.next(), Some(Ok(_))) { values.byte_offset() } else { own.len() };
    (own[length..].into(), Fingerprint::of(&own[..length]).digests)
}

/// Summarises a payload as formats before 6 do: by its bytes, unless it has keyed digests.
fn by_bytes(create: &CreateExecution) -> Summary<'_> {
    let digests = envelope::digests(own_payload(create));
    match digests.first() {
        // A payload without digests is hashed whole.
        None => (create.input_payload[..].into(), digests),
        // An offloaded payload has a digest that needs no key. Hash the envelope without that field.
        Some(digest) if digest.starts_with(UNKEYED) => {
            let member = format!(r#","digests":["{digest}"]"#);
            (String::from_utf8_lossy(&create.input_payload).replace(&member, "").into_bytes().into(), Vec::new())
        }
        // An encrypted payload counts only through its digests. `MARK` is the fixed start of every envelope.
        Some(_) => (envelope::MARK.into(), digests),
    }
}

/// Returns true for an envelope without digests, as a 0.3.0 SDK writes it. Only its bytes can match a later submit.
fn hides_value(create: &CreateExecution) -> bool {
    let own = own_payload(create);
    own.starts_with(envelope::MARK) && envelope::digests(own).is_empty()
}

impl FlowSpec {
    /// Returns a hash of the declaration, which tells it from other declarations under the same flow id.
    pub fn digest(&self) -> u64 {
        self.digests_with(by_bytes)[0]
    }

    /// Returns the digest to store, and then those that it had under other keys of its codec or an earlier format.
    #[doc(hidden)]
    pub fn digests(&self) -> Vec<u64> {
        let mut both = [self.digests_with(by_value), self.digests_with(by_bytes)];
        // If a payload's value is unknown, the digest of the bytes comes first and is the one that is stored.
        if self.nodes.iter().any(|node| hides_value(&node.execution)) {
            both.reverse();
        }
        both.concat()
    }

    /// Returns one digest for each position in the payloads' lists of digests. Stored flows depend on these exact
    /// bytes.
    fn digests_with(&self, summary: fn(&CreateExecution) -> Summary<'_>) -> Vec<u64> {
        let mut text = Vec::new();
        let mut lists = Vec::new();
        // Each field is preceded by its length, so that adjacent fields cannot run together.
        let mut word = |bytes: &[u8]| {
            text.extend_from_slice(&(bytes.len() as u64).to_be_bytes());
            text.extend_from_slice(bytes);
        };

        // First hash everything apart from those lists.
        word(self.flow_kind.as_bytes());
        word(self.namespace.as_str().as_bytes());
        for node in &self.nodes {
            let create = &node.execution;
            word(node.name.as_bytes());
            word(create.execution_id.uuid().as_bytes());
            word(create.lane_id.as_str().as_bytes());
            word(create.execution_kind.as_bytes());
            let (bytes, digests) = summary(create);
            word(&bytes);
            lists.push(digests);
            word(create.payload_encoding.as_deref().unwrap_or_default().as_bytes());
            word(&create.priority.to_be_bytes());
            word(&leasehold_core::trace::untraced(create.policy_json.as_deref()).unwrap_or_default());
            for at in [create.delay_until, create.execution_deadline_at] {
                word(&at.map_or(i64::MIN, |at| at.0).to_be_bytes());
            }
            for (key, value) in &create.tags {
                word(key.as_bytes());
                word(value.as_bytes());
            }
            if let Some(policy) = &node.policy {
                word(policy.kind.as_bytes());
                word(policy.on_satisfied.as_deref().unwrap_or_default().as_bytes());
                word(&policy.k.unwrap_or_default().to_be_bytes());
            }
        }

        for edge in &self.edges {
            word(edge.edge_id.as_uuid().as_bytes());
            word(edge.upstream.as_bytes());
            word(edge.downstream.as_bytes());
            word(edge.data_passing_ref.as_deref().unwrap_or_default().as_bytes());
        }
        let rest = fnv1a64(&text);

        // Then mix in the payloads' digests: the first of each payload for the first result, and so on.
        let mix = |sum: u64, digest: &String| fnv1a64(&(sum ^ fnv1a64(digest.as_bytes())).to_be_bytes());
        // Some payloads list each key twice, for two spellings of their value. Shorter lists wrap around to match.
        let places = lists.iter().map(Vec::len).fold(1, usize::max);
        (0..places).map(|at| lists.iter().filter_map(|list| list.get(at % list.len().max(1))).fold(rest, mix)).collect()
    }
}
