//! Encodes one value into envelopes, and decodes it again.
//!
//! An *envelope* is the JSON object `{"$leasehold":{"codec":NAME, ...}}`, whose other fields are its *members*.
//! Envelopes nest. From the inside out, a value can have:
//!
//! * `plain`, if the user's own value looks like an envelope.
//! * One envelope for each [`Layer`], such as encryption.
//! * `stored`, if the result is large. It names an *object* in the [`Store`], which holds the content.
//!
//! The caller passes a *salt* with each value, such as its idempotency key. The same value and salt always encode to
//! the same bytes, so that the engine can recognise a repeated call.

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::envelope::{MARK, canonical, parse, unkeyed_digest};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::time::TimestampMs;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The prefix of the error for a value that cannot be decoded. Operators must be able to read such a reason, so it is
/// never encrypted.
pub(super) const UNDECODED: &str = "a value cannot be decoded: ";

pub(super) const DAMAGED: &str = "its envelope is damaged";

/// The length of an object's name: 64 hex digits of its content's SHA-256, a dash, and 16 of its salt's.
pub(super) const NAME_BYTES: usize = 81;

/// Begins the envelope of a large value.
pub(super) const STORED: &[u8] = br#"{"$leasehold":{"codec":"stored""#;

/// The most objects that one call moves at once.
pub(super) const TRANSFERS_MAX: usize = 16;

const REMEDY: &str = "configure this program with the codec that wrote the value";
/// An encoded value that is larger than this moves to the store.
const INLINE_BYTES_MAX: usize = 32 << 10;
/// The most bytes that a layer is assumed to add, besides the third that base64 adds.
const LAYER_BYTES: usize = 256;

/// The error of a layer or a store. Its text is shown to operators.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The members of an envelope.
pub type Members = BTreeMap<String, String>;

/// One reversible change of a value.
pub trait Layer: Send + Sync + 'static {
    /// Returns the name in its envelopes.
    fn name(&self) -> &'static str;

    /// Returns the members of the envelope. The same data and salt must give the same members.
    fn encode(&self, data: &[u8], salt: &[u8]) -> Result<Members, BoxError>;

    /// Reverses [`Self::encode`].
    fn decode(&self, members: &Members) -> Result<Vec<u8>, BoxError>;

    /// Returns a keyed digest of a payload under each key, the current one first. Only a layer with keys needs it.
    ///
    /// The server uses these digests to recognise a duplicate submit, even after a key rotation. Without them, it can
    /// only compare the encrypted bytes.
    fn digests(&self, _data: &[u8], _salt: &[u8]) -> Vec<String> {
        Vec::new()
    }

    /// Returns the name of the active encryption key, if the layer rotates keys.
    ///
    /// `encode` must write this name to the envelope's `key` field. Actor states that use another key are re-encrypted.
    fn current_key(&self) -> Option<&str> {
        None
    }
}

/// Object storage for large values. Implement it with `#[async_trait]`. A call is dropped at its deadline.
///
/// It must accept names of up to 128 characters.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// Returns once the whole object is durable. If the object exists, its time in [`Self::list`] must be updated.
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError>;

    /// Returns an object.
    async fn get(&self, name: &str) -> Result<Bytes, BoxError>;

    /// Returns each name with the time of its last `put`.
    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError>;

    /// Removes an object, if it exists.
    async fn delete(&self, name: &str) -> Result<(), BoxError>;
}

/// Passes each value through its layers, and moves it to its store if it then has more than 32 KiB. Clones are cheap.
///
/// ```
/// # use leasehold_sdk::Client;
/// # use leasehold_sdk::codec::{Codec, Layer, Store};
/// # async fn example(client: Client, encryption: impl Layer, folder: impl Store) -> anyhow::Result<()> {
/// let codec = Codec::new().layer(encryption).store(folder);
/// let client = client.codec(codec.clone()); // give each worker the codec too
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default)]
pub struct Codec(pub(super) Arc<Settings>);

/// Returns SHA-256 in hex. Only the feature `codecs` links one.
type Digest = fn(&[u8]) -> String;

#[derive(Clone, Default)]
pub(super) struct Settings {
    layers: Vec<Arc<dyn Layer>>,
    /// The object storage for large values, with the function that names its objects.
    pub store: Option<(Arc<dyn Store>, Digest)>,
    /// True if the reasons of failures are encoded too.
    pub reasons: bool,
    /// True if the summaries of streams are stored although the layers cannot encode them.
    pub plain_summaries: bool,
    /// The fields of a state that stay readable, by the name of the actor.
    pub public: BTreeMap<String, Vec<String>>,
}

/// A layer whose envelope was found around a value, with the name of the key that it used.
pub(super) struct Passed {
    name: String,
    pub key: Option<String>,
}

/// A large value on its way to the store.
pub(super) struct Large<'a> {
    pub store: &'a dyn Store,
    pub name: String,
    pub data: Bytes,
}

#[derive(Serialize)]
struct Envelope {
    #[serde(rename = "$leasehold")]
    content: Content,
}

#[derive(Serialize)]
struct Content {
    codec: String,
    #[serde(flatten)]
    members: Members,
}

fn envelope(codec: &str, members: impl Into<Members>) -> Bytes {
    let content = Content { codec: codec.to_owned(), members: members.into() };
    serde_json::to_vec(&Envelope { content }).expect("texts are JSON").into()
}

#[cfg(feature = "codecs")]
pub(super) fn hex_digest(data: &[u8]) -> String {
    let digits = |byte: &u8| [byte >> 4, byte & 15].map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]));
    ring::digest::digest(&ring::digest::SHA256, data).as_ref().iter().flat_map(digits).collect()
}

/// Returns JSON with sorted keys, which is the form from which version 0.3.0 of the SDK computes its digests.
fn sorted_json(data: &[u8]) -> Option<Vec<u8>> {
    let mut value = serde_json::from_slice::<serde_json::Value>(data).ok()?;
    // Another crate of the program may have turned on `preserve_order`.
    value.sort_all_objects();
    Some(value.to_string().into_bytes())
}

/// Wraps a user's value that would pass for an envelope.
fn escaped(data: Bytes) -> Bytes {
    if is_marked(&data) { envelope("plain", [("data".to_owned(), STANDARD.encode(&data))]) } else { data }
}

/// Returns the retryable error for a failed upload.
pub(super) fn refused(cause: &BoxError) -> EngineError {
    outage("store failed to write a value", cause)
}

/// Returns true if a value begins like an envelope. It does not parse the value.
pub(super) fn is_marked(data: &[u8]) -> bool {
    data.starts_with(MARK)
}

/// Returns true if these bytes have the form of an object's name. See [`NAME_BYTES`].
pub(super) fn is_name(name: &[u8]) -> bool {
    let is_hex = |digit: &u8| matches!(digit, b'0'..=b'9' | b'a'..=b'f');
    name.len() == NAME_BYTES && name[64] == b'-' && name[..64].iter().chain(&name[65..]).all(is_hex)
}

/// Returns the reason, if the error is that of a value which cannot be decoded.
pub(crate) fn undecoded(error: &EngineError) -> Option<&str> {
    let EngineError::Validation { detail, .. } = error else { return None };
    detail.starts_with(UNDECODED).then_some(detail)
}

/// Returns the error for a value that cannot be decoded.
pub(crate) fn unreadable(cause: impl std::fmt::Display) -> EngineError {
    EngineError::invalid_input(format!("{UNDECODED}{cause}"))
}

/// Returns a retryable error for a failure of a layer or of the object storage.
pub(super) fn outage(fault: &str, cause: &BoxError) -> EngineError {
    let message = format!("the codec's {fault}: {cause}");
    EngineError::Transport { backend: "codec", kind: BackendErrorKind::Transport, message }
}

impl Codec {
    /// Returns a codec without a layer and without a store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a layer, which encodes after the earlier ones.
    #[must_use]
    pub fn layer(mut self, layer: impl Layer) -> Self {
        Arc::make_mut(&mut self.0).layers.push(Arc::new(layer));
        self
    }

    /// Also encodes the messages of errors.
    #[must_use]
    pub fn reasons(mut self) -> Self {
        Arc::make_mut(&mut self.0).reasons = true;
        self
    }

    /// Stores the summaries of streams unencrypted, which is the only way in which the server can merge them. Without
    /// this call, a worker whose codec has a layer leaves them empty.
    #[must_use]
    pub fn plain_summaries(mut self) -> Self {
        Arc::make_mut(&mut self.0).plain_summaries = true;
        self
    }

    /// Keeps these top-level fields of an actor's state readable, beside the envelope.
    #[must_use]
    pub fn public<F: Into<String>>(mut self, actor: impl Into<String>, fields: impl IntoIterator<Item = F>) -> Self {
        Arc::make_mut(&mut self.0).public.insert(actor.into(), fields.into_iter().map(Into::into).collect());
        self
    }

    /// Encodes a value. A failure of the store is a retryable `transport`.
    ///
    /// If the value is large, its object is uploaded without an owning engine, so no cleanup deletes it until you call
    /// `adopt_objects`.
    pub async fn encode(&self, data: Bytes, salt: &[u8]) -> EngineResult<Bytes> {
        let (encoded, large) = self.split(data, salt)?;
        if let Some(Large { store, name, data }) = large {
            store.put(&name, data).await.map_err(|cause| refused(&cause))?;
        }
        Ok(encoded)
    }

    /// Encodes a value without uploading anything. For a large value, also returns the object that the caller must
    /// upload first.
    pub(super) fn split(&self, data: Bytes, salt: &[u8]) -> EngineResult<(Bytes, Option<Large<'_>>)> {
        let data = self.inline(data, salt)?;
        let store = self.0.store.as_ref().filter(|_| data.len() > INLINE_BYTES_MAX);
        let Some((store, digest)) = store else { return Ok((data, None)) };

        // The salt keeps new work from reusing the name of an equal old object, which a cleanup may be deleting.
        let name = format!("{}-{}", digest(&data), &digest(salt)[..16]);
        Ok((envelope("stored", [("name".to_owned(), name.clone())]), Some(Large { store: &**store, name, data })))
    }

    /// Returns the digests of a payload's canonical form, followed by those that version 0.3.0 would compute, if they
    /// differ.
    fn keyed_digests(&self, plain: &[u8], salt: &[u8]) -> Vec<String> {
        let of = |data: &[u8]| self.0.layers.iter().flat_map(|layer| layer.digests(data, salt)).collect::<Vec<_>>();
        let current = canonical(plain);
        let sorted = sorted_json(plain);
        let legacy = sorted.as_deref().unwrap_or(plain);
        if *current == *legacy { of(&current) } else { [of(&current), of(legacy)].concat() }
    }

    /// Adds digests to the envelope of a payload, by which the engine recognises a duplicate submit. An empty salt
    /// means a schedule's payload, which is never compared and gets none.
    pub(crate) fn with_digests(&self, encoded: Bytes, plain: &Bytes, salt: &[u8]) -> Bytes {
        let digests = match (salt, self.has_layers()) {
            (b"", _) => Vec::new(),
            // A digest without a key would let a reader test guesses.
            (_, true) => self.keyed_digests(plain, salt),
            _ if encoded.starts_with(STORED) => vec![unkeyed_digest(&escaped(plain.clone()))],
            _ => Vec::new(),
        };
        if digests.is_empty() {
            return encoded;
        }
        // The digests go before the outer closing brace, beside `$leasehold`.
        let member = format!(r#","digests":{}}}"#, serde_json::Value::from(digests));
        [&encoded[..encoded.len() - 1], member.as_bytes()].concat().into()
    }

    /// Passes a value through the layers, and never moves it to the store.
    pub(crate) fn inline(&self, mut data: Bytes, salt: &[u8]) -> EngineResult<Bytes> {
        if !self.changes(&data) {
            return Ok(data);
        }
        data = escaped(data);
        for layer in &self.0.layers {
            let members =
                layer.encode(&data, salt).map_err(|cause| outage("layer failed to encode a value", &cause))?;
            data = envelope(layer.name(), members);
        }
        Ok(data)
    }

    /// Returns the value in an envelope, and any other unchanged. A failure is `invalid_input`.
    pub async fn decode(&self, data: Bytes) -> EngineResult<Bytes> {
        if !is_marked(&data) {
            return Ok(data);
        }
        Box::pin(self.open(data, &mut Vec::new())).await.map_err(unreadable)
    }

    /// Decodes a value, and also returns true if it is *stale*: this codec would write it with another layer or key.
    pub(super) async fn decode_stored(&self, data: Bytes) -> EngineResult<(Bytes, bool)> {
        let mut passed = Vec::new();
        let data =
            if is_marked(&data) { Box::pin(self.open(data, &mut passed)).await.map_err(unreadable)? } else { data };
        // A layer is current if the value has passed through it, under the key that the layer now writes with.
        let is_current = |layer: &Arc<dyn Layer>| {
            let own = passed.iter().find(|passed| passed.name == layer.name());
            own.is_some_and(|own| layer.current_key().is_none_or(|key| own.key.as_deref() == Some(key)))
        };
        let is_stale = !self.0.layers.iter().all(is_current) && self.changes(&data);
        Ok((data, is_stale))
    }

    /// Removes all envelopes from a value. Adds each layer to `passed`, including one that it cannot decode.
    pub(super) async fn open(&self, mut data: Bytes, passed: &mut Vec<Passed>) -> Result<Bytes, BoxError> {
        while is_marked(&data) {
            let Some((codec, members)) = parse(&data) else {
                return if self.is_named_in(&data) { Err(DAMAGED.into()) } else { Ok(data) };
            };
            if !matches!(codec.as_str(), "plain" | "stored") {
                passed.push(Passed { name: codec.clone(), key: members.get("key").cloned() });
            }
            data = match (codec.as_str(), self.0.layers.iter().find(|layer| layer.name() == codec)) {
                ("plain", _) => return Ok(STANDARD.decode(members.get("data").ok_or(DAMAGED)?)?.into()),
                ("stored", _) => self.fetch(&members).await?,
                (_, Some(layer)) => layer.decode(&members)?.into(),
                (_, None) => return Err(format!("it needs a codec with {codec:?}; {REMEDY}").into()),
            };
        }
        Ok(data)
    }

    /// Tells a damaged envelope of this codec from a user's value that only begins like an envelope.
    fn is_named_in(&self, data: &[u8]) -> bool {
        let rest = data.get(MARK.len() + r#""codec":""#.len()..).unwrap_or_default();
        let mut names = self.0.layers.iter().map(|layer| layer.name()).chain(self.0.store.as_ref().map(|_| "stored"));
        names.any(|name| rest.starts_with(name.as_bytes()))
    }

    /// Downloads the object of a `stored` envelope, and checks it against the digest in its name.
    async fn fetch(&self, members: &Members) -> Result<Bytes, String> {
        let name = members.get("name").filter(|name| is_name(name.as_bytes())).ok_or(DAMAGED)?;
        let (store, digest) =
            self.0.store.as_ref().ok_or_else(|| format!("it needs a codec with a store; {REMEDY}"))?;
        let data =
            store.get(name).await.map_err(|cause| format!("the codec's store failed to read {name}: {cause}"))?;
        if name.starts_with(&digest(&data)) {
            Ok(data)
        } else {
            Err(format!("the object {name} does not match its checksum; restore it from a backup"))
        }
    }

    pub(crate) fn has_layers(&self) -> bool {
        !self.0.layers.is_empty()
    }

    pub(crate) fn hides_summaries(&self) -> bool {
        self.has_layers() && !self.0.plain_summaries
    }

    pub(crate) fn has_store(&self) -> bool {
        self.0.store.is_some()
    }

    /// Returns true if the codec has a layer or a store.
    pub(crate) fn is_set(&self) -> bool {
        self.has_layers() || self.has_store()
    }

    /// Returns false if encoding leaves this value as it is.
    pub(crate) fn changes(&self, data: &[u8]) -> bool {
        // An absent value stays absent. An empty codec changes only a value that would pass for an envelope.
        if self.is_set() { !matches!(data, b"" | b"null") } else { parse(data).is_some() }
    }

    /// Returns an upper bound on the encoded size of a value of this length. The engine's limits apply to that size.
    pub(crate) fn size(&self, bytes: usize) -> usize {
        let size = self.0.layers.iter().fold(bytes, |size, _| size * 4 / 3 + LAYER_BYTES);
        if self.0.store.is_some() { size.min(INLINE_BYTES_MAX) } else { size }
    }
}

impl std::fmt::Debug for Codec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Codec").finish_non_exhaustive()
    }
}
