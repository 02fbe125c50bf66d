//! Counts how many stored values each encryption key protects, so that an operator knows when a key can be retired.
//!
//! A *place* is a text that says where a value is stored, such as `state default/cart/ann`. Large values are stored as
//! [objects](super::envelope).

use super::decoder::{mentions_envelope, unindented};
use super::encoder::Object;
use super::envelope::Codec;
use super::notes::Notes;
use super::walk::{Visitor, walk};
use bytes::Bytes;
use leasehold_contract::{Engine, EngineResult, ReminderView};
use leasehold_core::envelope::parse;
use leasehold_macros::async_impl;
use std::collections::{BTreeMap, BTreeSet};

/// Stands for a key that cannot be found out.
const UNKNOWN: &str = "?";

/// The most places that are listed for one key.
const PLACES_MAX: usize = 10;

/// The depth to which the engine nests values in a payload. The deepest are the results of upstreams, at
/// `results.NAME`.
const LEVELS: u8 = 2;

/// The keys and the objects that an engine's values need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Usage {
    /// The number of values under each key that has any. `?` counts those whose key this codec cannot find out.
    pub keys: BTreeMap<String, u64>,
    /// The first ten places of each key, such as `state default/cart/ann`.
    pub places: BTreeMap<String, Vec<String>>,
    /// The objects that the engine names and the store lacks.
    pub missing: Vec<String>,
    /// The number of objects without an owner.
    pub unowned: u64,
}

impl Usage {
    fn count(&mut self, key: &str, place: &str) {
        *self.keys.entry(key.to_owned()).or_default() += 1;
        let places = self.places.entry(key.to_owned()).or_default();
        if places.len() < PLACES_MAX && !places.iter().any(|known| known == place) {
            places.push(place.to_owned());
        }
    }
}

/// Collects the [envelopes](super::envelope) in a value: the value itself, or those that the engine has nested in it,
/// down to a depth of `levels`.
fn envelopes(data: &[u8], levels: u8, found: &mut Vec<Bytes>) {
    if !mentions_envelope(data) {
        return;
    }
    if let Some(envelope) = unindented(data) {
        found.push(envelope);
    } else if let Ok(text) = serde_json::from_slice::<String>(data) {
        found.extend(unindented(text.as_bytes()));
    } else if let Some(levels) = levels.checked_sub(1) {
        for member in serde_json::from_slice::<Object>(data).iter().flat_map(Object::values) {
            envelopes(member.get().as_bytes(), levels, found);
        }
    }
}

/// Adds each value that the walk visits to the counts.
struct Counter {
    codec: Codec,
    usage: Usage,
    /// The objects that could not be read, each with a place that names it.
    unread: Vec<(String, String)>,
}

#[async_impl]
impl Visitor for Counter {
    async fn value(&mut self, place: &str, data: Bytes) {
        let mut found = Vec::new();
        envelopes(&data, LEVELS, &mut found);
        for envelope in found {
            // Decoding records the key of each layer that it reaches, even if it then fails.
            let mut layers = Vec::new();
            let is_read = self.codec.open(envelope.clone(), &mut layers).await.is_ok();
            let keys: Vec<_> = layers.into_iter().filter_map(|layer| layer.key).collect();
            for key in &keys {
                self.usage.count(key, place);
            }
            if is_read || !keys.is_empty() {
                continue;
            }
            // The key is unknown. If the envelope names an object, the listing later shows whether that is missing.
            match parse(&envelope).filter(|(codec, _)| codec == "stored").and_then(|(_, mut rest)| rest.remove("name"))
            {
                Some(name) => self.unread.push((name, place.to_owned())),
                None => self.usage.count(UNKNOWN, place),
            }
        }
    }

    fn wants_inline(&self) -> bool {
        true
    }

    fn reminder(&mut self, place: &str, reminder: &ReminderView) {
        if let Some(key) = &reminder.codec_key {
            self.usage.count(key, place);
        }
    }
}

impl Codec {
    pub(crate) async fn usage(&self, engine: &dyn Engine) -> EngineResult<Usage> {
        let store_id = engine.store_id().await?;
        let mut counter = Counter { codec: self.clone(), usage: Usage::default(), unread: Vec::new() };
        walk(engine, &mut counter).await?;
        let Counter { mut usage, unread, .. } = counter;

        // An unread object is missing if the store does not list it. Otherwise its key is unknown.
        let all = match &self.0.store {
            Some((store, _)) => Some(Notes { store: &**store, store_id: &store_id.unwrap_or_default() }.list().await?),
            None => None,
        };
        let mut missing = BTreeSet::new();
        for (name, place) in unread {
            if all.as_ref().is_some_and(|all| all.get(&name).is_none_or(|listed| listed.written_at.is_none())) {
                missing.insert(name);
            } else {
                usage.count(UNKNOWN, &place);
            }
        }
        usage.missing = missing.into_iter().collect();
        usage.unowned = all.iter().flatten().filter(|(_, listed)| listed.is_unowned()).count() as u64;
        Ok(usage)
    }
}
