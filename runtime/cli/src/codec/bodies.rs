//! Applies a profile's codec to JSON bodies: encodes the users' values in a request, and decodes those in a response.
//!
//! `places.rs` lists the fields that hold such values. All other text stays as it is. An encoded value is an
//! [envelope](leasehold_core::envelope): a JSON object with the encrypted value, or with a reference to a file in the
//! codec's *folder*, which stores large values.

use super::ProfileCodec;
use super::places::{self, ANSWERS, Change, Form, PayloadPath, REQUESTS};
use crate::error::CliError;
use crate::flow::object::{Object, items, written};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use leasehold_client::{Filter, HttpEngine};
use leasehold_contract::{ActorSnapshot, EngineError, EngineResult, JsonText, ReadActor, Streams};
use leasehold_core::envelope::{MARK, canonical};
use leasehold_core::ids::{Namespace, SignalId};
use leasehold_core::stream::FrameEncoding;
use leasehold_sdk::codec::Role;
use serde_json::{Value, json};
use std::sync::Arc;

/// The number of items in a list that are converted concurrently. Each may need a request.
const AT_ONCE: usize = 16;

/// The field that marks a JSON object as an envelope.
const ENVELOPE: &str = "$leasehold";

/// The filter that the HTTP client applies to each body.
#[derive(Debug)]
pub(super) struct Bodies {
    pub profile: Arc<ProfileCodec>,
    /// A client without this filter, which returns values as they are stored.
    pub engine: HttpEngine,
}

impl Filter for Bodies {
    fn request(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>> {
        Box::pin(self.body(places::of(REQUESTS, operation), body))
    }

    fn response(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>> {
        // This response is the result itself, not an object with fields.
        if operation == "get_execution_result" {
            return Box::pin(
                async move { Ok(self.shown(self.profile.codec.decode(body.clone()).await).unwrap_or(body)) },
            );
        }
        Box::pin(self.body(places::of(ANSWERS, operation), body))
    }
}

/// Returns the message of a codec's error.
fn cause(error: EngineError) -> String {
    match error {
        EngineError::Validation { detail, .. } => detail,
        other => other.to_string(),
    }
}

fn text(data: &[u8]) -> String {
    String::from_utf8_lossy(data).into_owned()
}

/// Extracts the bytes from a field's JSON. Returns `None` if it is malformed, which is left for the server to refuse.
fn read(json: &str, form: Form) -> Option<Bytes> {
    let string = || serde_json::from_str::<String>(json).ok();
    match form {
        Form::Json | Form::State => Some(json.to_owned().into()),
        Form::Base64 => STANDARD.decode(string()?).ok().map(Bytes::from),
        // An envelope is always sent as text, so a value whose `encoding` is base64 needs no decoding here.
        Form::Spelled | Form::Reason => string().map(Bytes::from),
    }
}

/// The fields of an object, each with its JSON.
type Fields = Vec<(String, String)>;

/// Replaces the value of the field at `index` with `data`, in that field's form.
fn write(fields: &mut Fields, index: usize, form: Form, data: &Bytes) {
    let string = |text: String| Value::from(text).to_string();
    fields[index].1 = match form {
        // Bytes that are not JSON go into the field `NAME_base64` instead.
        Form::Json if JsonText::new(data.clone()).is_none() => {
            fields[index].0.push_str("_base64");
            string(STANDARD.encode(data))
        }
        Form::Json | Form::State => text(data),
        Form::Base64 => string(STANDARD.encode(data)),
        Form::Reason => string(text(data)),
        Form::Spelled => {
            let (spelled, encoding) = FrameEncoding::spell(data);
            match fields.iter_mut().find(|(name, _)| name == "encoding") {
                Some((_, json)) => *json = json!(encoding).to_string(),
                None => fields.push(("encoding".to_owned(), json!(encoding).to_string())),
            }
            string(spelled)
        }
    };
}

impl Bodies {
    /// Converts the values at all these paths in a body.
    async fn body(&self, places: Vec<PayloadPath>, mut body: Bytes) -> EngineResult<Bytes> {
        for place in places {
            let json = text(&body);
            let Some(top) = Object::parse(&json) else { break };
            body = self.changed(&top, &json, place).await?.into();
        }
        Ok(body)
    }

    /// Returns `json` with the values at the path `place` converted. `json` is a part of the whole body, `top`.
    fn changed<'a>(
        &'a self,
        top: &'a Object<'a>,
        json: &'a str,
        place: PayloadPath,
    ) -> BoxFuture<'a, EngineResult<String>> {
        Box::pin(async move {
            // In a list, the path applies to each item.
            if let Some(items) = items(json) {
                let mut all = Vec::new();
                for some in items.chunks(AT_ONCE) {
                    let changes: Vec<_> = some.iter().map(|item| self.changed(top, item, place)).collect();
                    all.extend(try_join_all(changes).await?);
                }
                return Ok(format!("[{}]", all.join(",")));
            }

            // In an object, descend into the next field of the path. At the end of the path, convert the listed fields.
            let Some(holder) = Object::parse(json) else { return Ok(json.to_owned()) };
            let mut fields: Fields = holder.0.iter().map(|(name, json)| (name.clone(), (*json).to_owned())).collect();
            for (index, (name, json)) in holder.0.iter().enumerate() {
                if let Some((first, path)) = place.path.split_first() {
                    if first == name {
                        fields[index].1 = self.changed(top, json, PayloadPath { path, ..place }).await?;
                    }
                } else if let Some(&(_, form)) = place.members.iter().find(|(member, _)| member == name)
                    && let Some(data) = read(json, form)
                    && let Some(new) = self.value(top, &holder, data, form, place.change).await?
                {
                    write(&mut fields, index, form, &new);
                }
            }
            Ok(written(fields.iter().map(|(name, json)| (name.as_str(), json.clone()))))
        })
    }

    /// Encodes or decodes one value of the object `holder`. Returns `None` if it stays as it is.
    async fn value(
        &self,
        top: &Object<'_>,
        holder: &Object<'_>,
        data: Bytes,
        form: Form,
        change: Change,
    ) -> EngineResult<Option<Bytes>> {
        if change == Change::Decode {
            return Ok(self.decoded(data, form).await);
        }

        let encoded = if form == Form::State {
            self.encoded_state(top, holder, data, change).await
        } else {
            // Choose the salt as the SDKs do, so that a repeated submit is encrypted to the same bytes. Without an
            // idempotency key or a flow id, the salt is random.
            let salt = holder.text("idempotency_key").filter(|key| !key.is_empty()).or_else(|| top.text("flow_id"));
            let salt = salt.unwrap_or_else(|| SignalId::new().to_string());
            let role = match change {
                Change::Payload => Role::Payload(&salt),
                Change::Scheduled => Role::Payload(""),
                Change::Inline => Role::Inline,
                _ => Role::Value,
            };
            self.profile.codec.encoder(&self.engine, || &salt).bytes(Some(&data), role).await
        };

        // Report a codec's failure, such as a missing folder, as invalid input. The server is not at fault, and a retry
        // would not help.
        encoded.map_err(|error| match error {
            EngineError::Transport { backend: "codec", message, .. } => EngineError::invalid_input(message),
            other => other,
        })
    }

    /// Returns a decoded value. On failure, it records the cause and returns `None`, so that the command can still show
    /// the rest of its response.
    fn shown<T>(&self, decoded: EngineResult<T>) -> Option<T> {
        decoded.map_err(|error| self.profile.unread.get_or_init(|| cause(error))).ok()
    }

    /// Decodes a value. Returns `None` if it is plain or cannot be decoded. A reason that cannot be decoded is replaced
    /// by the error's message.
    async fn decoded(&self, data: Bytes, form: Form) -> Option<Bytes> {
        match form {
            Form::State => self.shown(self.decoded_state(data).await)?,
            _ if !data.starts_with(MARK) => None,
            Form::Reason => Some(self.profile.codec.decode(data).await.unwrap_or_else(|error| cause(error).into())),
            _ => self.shown(self.profile.codec.decode(data).await),
        }
    }

    async fn decoded_state(&self, data: Bytes) -> EngineResult<Option<Bytes>> {
        let mut stored = ActorSnapshot::default();
        stored.state = JsonText::new(data);
        Ok(self.profile.codec.open_state(stored).await?.state.map(|state| state.bytes().clone()))
    }

    /// Encodes an actor's state. Returns `None` if it stays as it is.
    ///
    /// A state's *public* fields stay unencrypted beside its envelope. The new state gets the same public fields as the
    /// stored one, so that a profile need not list them.
    async fn encoded_state(
        &self,
        top: &Object<'_>,
        holder: &Object<'_>,
        data: Bytes,
        change: Change,
    ) -> EngineResult<Option<Bytes>> {
        // Skip a state that is already an envelope, as in an export that was made without the codec. Also skip anything
        // but an object, which the server will refuse.
        let is_plain = Object::parse(&text(&data)).is_some_and(|state| state.get(ENVELOPE).is_none());
        let Some(state) = JsonText::new(data.clone()).filter(|_| is_plain) else { return Ok(None) };

        // Read the stored state.
        let [name, key] = ["name", "key"].map(|member| holder.text(member).unwrap_or_default());
        // A malformed namespace can be ignored here, because the server will refuse the request.
        let namespace = holder.text("namespace").and_then(|name| Namespace::try_new(name).ok());
        let read = ReadActor::new(&name, key).in_namespace(namespace);
        let address = format!("{read:?}");
        let stored = match self.engine.read_actor(read).await {
            Err(error) if CliError::from(error.clone()).is_forbidden() => None,
            stored => stored?.state.map(|state| state.bytes().clone()),
        };
        let stored_text = text(stored.as_deref().unwrap_or_default());
        let beside = Object::parse(&stored_text).filter(|stored| stored.get(ENVELOPE).is_some());

        if change == Change::Import {
            // If the state is unchanged, send the stored bytes. The engine compares bytes, and a new salt would make
            // them differ.
            if let Some(stored) = stored
                && let Ok(Some(plain)) = self.decoded_state(stored.clone()).await
                && canonical(&plain) == canonical(&data)
            {
                return Ok(Some(stored));
            }
            if top.get("dry_run") == Some("true") {
                // Send a placeholder. It differs from every stored state, and writes nothing to the folder.
                return Ok(Some(json!({ENVELOPE: {}}).to_string().into()));
            }
        }

        let public: Vec<_> = beside.into_iter().flat_map(|stored| stored.0).map(|(name, _)| name).collect();
        let codec = self.profile.codec.clone().public(&name, public);
        let seed = if change == Change::Import { address } else { SignalId::new().to_string() };
        Ok(Some(codec.encoder(&self.engine, || &seed).state(&name, state).await?.bytes().clone()))
    }
}
