//! Reads and writes the state of an actor, and keeps the fields that only newer code knows. The fields of a JSON object
//! are also called its *members*.
//!
//! [`Baseline::open`] reads the state before a method, and [`Baseline::close`] decides afterwards whether to store it.
//! During a deploy, the stored JSON may have fields that this worker's type lacks. Top-level ones are kept and written
//! back. A nested one would be lost, so the worker refuses to run the method.
//!
//! The stored value of a live actor passes through the same code.

use super::defaults::Drawn;
use super::definition::DurableActor;
use super::members::{Members, decode, encode, members};
use crate::codec::Codec;
use bytes::Bytes;
use leasehold_core::mailbox::{ActorSnapshot, STATE_BYTES_MAX};
use leasehold_core::steps::JsonText;
use leasehold_fleet::panic_message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Checks JSON against the engine's limit of `most` bytes before it is sent, because a server may hang up on a large
/// body instead of refusing it. `subject` and `remedy` go into the error.
pub(super) fn fit(subject: &str, json: Vec<u8>, most: usize, codec: &Codec, remedy: &str) -> Result<JsonText, String> {
    let size = codec.size(json.len());
    if size > most {
        return Err(format!("payload_too_large: the {subject} is {size} bytes, but the limit is {most}; {remedy}"));
    }
    JsonText::new(json).ok_or_else(|| format!("the {subject} is not valid JSON"))
}

/// The schema of a state in this code, and the function that converts a state from a lower one.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub schema: u32,
    pub migrate: fn(u32, Value) -> Result<Value, String>,
}

impl Layout {
    fn of<A: DurableActor>() -> Self {
        Self {
            schema: A::SCHEMA,
            migrate: |from, state| A::migrate(from, state).map_err(|error| error.message().to_owned()),
        }
    }
}

/// Decodes a stored state, and migrates it to this code's schema. Also returns its JSON after the migration, or `None`
/// if nothing is stored and the state is the default.
pub(crate) fn read<A: DurableActor>(stored: &ActorSnapshot) -> Result<(A, Option<Bytes>), String> {
    read_as(stored, Layout::of::<A>())
}

fn read_as<A: DeserializeOwned + Default>(
    stored: &ActorSnapshot,
    layout: Layout,
) -> Result<(A, Option<Bytes>), String> {
    let Some(json) = stored.state.as_ref().map(JsonText::bytes) else { return Ok((A::default(), None)) };
    let from = stored.schema.unwrap_or(1);
    let to = layout.schema;
    if from > to {
        return Err(format!("it was stored with schema {from}, but this code has schema {to}; deploy the newer code"));
    }

    let json = if from == to {
        json.clone()
    } else {
        let old = decode(json)?;
        let failed = |cause: &str| format!("migrate failed for schema {from}: {cause}");
        let new = std::panic::catch_unwind(|| (layout.migrate)(from, old))
            .map_err(|panic| failed(&panic_message(&*panic)))?;
        new.map_err(|error| failed(&error))?.to_string().into()
    };
    let remedy = "mark new fields with #[serde(default)], or raise SCHEMA and convert the state in migrate";
    Ok((decode(&json).map_err(|error| format!("{error}; {remedy}"))?, Some(json)))
}

/// Describes a state as it was before the method ran, to decide afterwards whether it must be stored.
pub(crate) struct Baseline {
    /// The state as this code serialises it. An equal state may give other bytes, because each hash map has its own
    /// order.
    written: Vec<u8>,
    /// True if the state must be stored even if the method leaves it unchanged, as after a migration.
    must_write: bool,
    /// True if the stored JSON may lack a top-level field, which then has its default value.
    has_defaults: bool,
    /// True if the method has called `Me::delete`.
    is_deleted: bool,
    /// The top-level members that this code lacks.
    pub unknown: Members,
}

impl Baseline {
    /// Reads a state for a method. Refuses it if a write would lose a part of it.
    ///
    /// A method with steps passes `drawn`: the generated defaults, such as a random id, that its journal keeps the same
    /// for all its runs.
    pub(super) fn open<A: DurableActor>(
        stored: &ActorSnapshot,
        drawn: Option<&mut Drawn>,
    ) -> Result<(A, Self), String> {
        Self::open_with(stored, Layout::of::<A>(), drawn)
    }

    /// Like [`Self::open`], for the stored value of a live actor. Also returns true if the value must be stored even
    /// without an update, as after a migration.
    #[cfg(feature = "engine")]
    pub fn open_live<A: Serialize + DeserializeOwned + Default>(
        stored: &ActorSnapshot,
        layout: Layout,
    ) -> Result<(A, Self, bool), String> {
        let (state, baseline) = Self::open_with(stored, layout, None)?;
        // A live actor keeps its baseline for its whole life, and detects changes with its own copy of the JSON. So
        // keep only the unknown fields.
        Ok((state, Self { unknown: baseline.unknown, ..Self::of(Vec::new()) }, baseline.must_write))
    }

    fn open_with<A: Serialize + DeserializeOwned + Default>(
        stored: &ActorSnapshot,
        layout: Layout,
        drawn: Option<&mut Drawn>,
    ) -> Result<(A, Self), String> {
        let (mut state, json) = read_as::<A>(stored, layout)?;
        let mut baseline = Self::of(encode("state", &state)?);
        let is_migrated = stored.schema.is_some_and(|from| from < layout.schema);
        baseline.must_write = is_migrated;

        // Look for fields that this code lacks or adds. A migrated state skips that, because it is rewritten anyway.
        match json {
            _ if is_migrated && drawn.is_none() => return Ok((state, baseline)),
            Some(json) if !is_migrated && json == baseline.written => {
                // The stored JSON is exactly what this code writes, so no field is unknown or missing.
                return Ok((state, Self { has_defaults: false, ..baseline }));
            }
            Some(json) if !is_migrated => {
                baseline.compare(&json, |json| serde_json::to_vec(&decode::<A>(json).ok()?).ok())?;
            }
            _ => {}
        }

        // Read the state a second time, to find defaults that differ each time, such as a new id. Those must be stored,
        // or the next message would see other values.
        let again = encode("state", &read_as::<A>(stored, layout)?.0)?;
        baseline.must_write |= again != baseline.written;

        // If an earlier run of this message has generated such defaults, use its values.
        if let Some(json) = drawn.map(|drawn| drawn.apply(stored, &baseline.written, &again)).transpose()?.flatten() {
            state = decode(&json)?;
            baseline.must_write = true;
        }
        Ok((state, baseline))
    }

    /// Returns the baseline of a state that serialises as `written`.
    const fn of(written: Vec<u8>) -> Self {
        Self { written, must_write: false, has_defaults: true, is_deleted: false, unknown: Members::new() }
    }

    /// Records which members only the stored JSON has, and whether it lacks any. `rewrite` decodes JSON as the state's
    /// type and serialises it again.
    fn compare(&mut self, json: &[u8], rewrite: fn(&[u8]) -> Option<Vec<u8>>) -> Result<(), String> {
        let stored = members(json);
        self.has_defaults = members(&self.written).keys().any(|name| !stored.contains_key(name));
        self.unknown = unknown(json, &self.written, rewrite)?;
        Ok(())
    }

    /// Returns the baseline after `Me::delete` has reset the state to `default`.
    pub fn deleted(default: &impl Serialize) -> Result<Self, String> {
        Ok(Self { is_deleted: true, ..Self::of(encode("state", default)?) })
    }

    /// Notes that the method may have assigned a field. If it assigned the default value, that must be stored too, so
    /// that a later change of the default does not replace it.
    pub const fn note_change(&mut self) {
        self.must_write |= self.has_defaults;
    }

    /// Returns the state to store, or none if it is unchanged. An empty snapshot stands for a deletion.
    pub fn close<A: DurableActor>(self, state: &A, codec: &Codec) -> Result<Option<ActorSnapshot>, String> {
        let json = encode("state", state)?;
        let mut stored = ActorSnapshot::default();
        if json == self.written && !self.must_write {
            return Ok(self.is_deleted.then_some(stored));
        }
        stored.state = Some(self.complete::<A>(json, codec)?);
        stored.schema = Some(A::SCHEMA);
        Ok(Some(stored))
    }

    /// Returns the JSON to store for a state, whether or not it has changed.
    #[cfg(feature = "engine")]
    pub fn encode<A: Serialize + DeserializeOwned>(&self, state: &A, codec: &Codec) -> Result<JsonText, String> {
        self.complete::<A>(encode("state", state)?, codec)
    }

    /// Adds the unknown members to a state's JSON. Refuses the result if it is too large, or cannot be read back.
    fn complete<A: DeserializeOwned>(&self, mut json: Vec<u8>, codec: &Codec) -> Result<JsonText, String> {
        if !self.unknown.is_empty() {
            let mut members = self.unknown.clone();
            members.append(&mut decode(&json)?);
            json = encode("state", &members)?;
        }

        let remedy = "the previous state is kept; remove old entries, or split the state across more actors";
        let json = fit("state", json, STATE_BYTES_MAX, codec, remedy)?;
        decode::<A>(json.bytes()).map_err(|error| format!("the state cannot be read back from its JSON: {error}"))?;
        Ok(json)
    }
}

/// Returns the top-level members that the type ignores, or an error for a nested one.
///
/// A member can also be absent from `written` because it is empty or has an alias. To tell these cases apart, each
/// absent member is replaced with a nonsense value, which a type that knows the member would notice.
fn unknown(json: &[u8], written: &[u8], rewrite: fn(&[u8]) -> Option<Vec<u8>>) -> Result<Members, String> {
    let stored = decode::<Value>(json)?;
    let mut missing = BTreeMap::new();
    let mut unknown = Members::new();
    find_missing(&stored, &decode(written)?, 0, "", &mut missing);

    for ((depth, name), pointer) in missing {
        // If a nonsense value in its place changes nothing, the type ignores the member.
        let mut probe = stored.clone();
        *probe.pointer_mut(&pointer).expect("it was found there") = json!([{ "": [] }]);
        // Lengths are compared instead of bytes, because a hash map may be written in another order.
        if rewrite(probe.to_string().as_bytes()).is_none_or(|again| again.len() != written.len()) {
            continue;
        }
        if depth > 0 {
            let remedy = "deploy code that has the field, or raise SCHEMA and remove the field in migrate";
            return Err(format!("this code would lose the stored field {pointer}; {remedy}"));
        }
        unknown.extend(decode::<Members>(json)?.remove_entry(name));
    }
    Ok(unknown)
}

/// Collects a JSON pointer for each depth and name of the members that only `stored` has.
fn find_missing<'a>(
    stored: &'a Value,
    written: &Value,
    depth: usize,
    path: &str,
    missing: &mut BTreeMap<(usize, &'a str), String>,
) {
    for (at, item) in stored.as_array().into_iter().flatten().enumerate() {
        find_missing(item, &written[at], depth + 1, &format!("{path}/{at}"), missing);
    }
    for (name, member) in stored.as_object().into_iter().flatten() {
        let path = format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
        match written.get(name) {
            Some(written) => find_missing(member, written, depth + 1, &path, missing),
            None => drop(missing.insert((depth, name), path)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    static DRAWN: AtomicU32 = AtomicU32::new(0);

    #[derive(serde::Serialize, serde::Deserialize)]
    #[serde(default)]
    struct Ticket {
        id: u32,
    }

    impl Default for Ticket {
        fn default() -> Self {
            Self { id: DRAWN.fetch_add(1, Ordering::Relaxed) }
        }
    }

    impl DurableActor for Ticket {
        const NAME: &str = "ticket";
    }

    #[test]
    fn a_drawn_default_is_stored_though_the_method_changes_nothing() {
        for (state, writes) in [("null", true), ("{}", true), (r#"{"id":7}"#, false)] {
            let stored = serde_json::from_str(&format!(r#"{{"state": {state}, "schema": 1}}"#)).unwrap();
            let (ticket, baseline) = Baseline::open::<Ticket>(&stored, None).unwrap();
            assert_eq!(baseline.close(&ticket, &Codec::new()).unwrap().is_some(), writes, "{state}");
        }
    }
}
