//! Encodes the values in the body of a request, and decodes those of an answer. All other text stays as it is.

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

/// The items of a list that are changed at once. Each may need a request.
const AT_ONCE: usize = 16;

const ENVELOPE: &str = "$leasehold";

#[derive(Debug)]
pub(super) struct Bodies {
    pub profile: Arc<ProfileCodec>,
    /// Shows values as they are stored.
    pub engine: HttpEngine,
}

impl Filter for Bodies {
    fn request(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>> {
        Box::pin(self.body(places::of(REQUESTS, operation), body))
    }

    fn response(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>> {
        if operation == "get_execution_result" {
            return Box::pin(
                async move { Ok(self.shown(self.profile.codec.decode(body.clone()).await).unwrap_or(body)) },
            );
        }
        Box::pin(self.body(places::of(ANSWERS, operation), body))
    }
}

/// Returns the sentence of a codec's error.
fn cause(error: EngineError) -> String {
    match error {
        EngineError::Validation { detail, .. } => detail,
        other => other.to_string(),
    }
}

fn text(data: &[u8]) -> String {
    String::from_utf8_lossy(data).into_owned()
}

/// Returns the value of a member, unless it lacks its form. The server refuses such a request.
fn read(json: &str, form: Form) -> Option<Bytes> {
    let string = || serde_json::from_str::<String>(json).ok();
    match form {
        Form::Json | Form::State => Some(json.to_owned().into()),
        Form::Base64 => STANDARD.decode(string()?).ok().map(Bytes::from),
        // An envelope is never spelled in base64.
        Form::Spelled | Form::Reason => string().map(Bytes::from),
    }
}

/// The members of an object, each with its JSON.
type Fields = Vec<(String, String)>;

fn write(fields: &mut Fields, index: usize, form: Form, data: &Bytes) {
    let string = |text: String| Value::from(text).to_string();
    fields[index].1 = match form {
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
    async fn body(&self, places: Vec<PayloadPath>, mut body: Bytes) -> EngineResult<Bytes> {
        for place in places {
            let json = text(&body);
            let Some(top) = Object::parse(&json) else { break };
            body = self.changed(&top, &json, place).await?.into();
        }
        Ok(body)
    }

    /// Follows the path of a place, from a part of the body `top`.
    fn changed<'a>(
        &'a self,
        top: &'a Object<'a>,
        json: &'a str,
        place: PayloadPath,
    ) -> BoxFuture<'a, EngineResult<String>> {
        Box::pin(async move {
            if let Some(items) = items(json) {
                let mut all = Vec::new();
                for some in items.chunks(AT_ONCE) {
                    let changes: Vec<_> = some.iter().map(|item| self.changed(top, item, place)).collect();
                    all.extend(try_join_all(changes).await?);
                }
                return Ok(format!("[{}]", all.join(",")));
            }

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

    /// Returns `None` for a value that stays as it is.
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
            // The SDKs give a repeat the same salt.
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

        // A missing folder is no fault of the server, and no repeat mends it.
        encoded.map_err(|error| match error {
            EngineError::Transport { backend: "codec", message, .. } => EngineError::invalid_input(message),
            other => other,
        })
    }

    /// Notes a failure, and lets the command show the rest of its answer.
    fn shown<T>(&self, decoded: EngineResult<T>) -> Option<T> {
        decoded.map_err(|error| self.profile.unread.get_or_init(|| cause(error))).ok()
    }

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

    /// Keeps the public fields that the stored state has, so that a profile need not list them.
    async fn encoded_state(
        &self,
        top: &Object<'_>,
        holder: &Object<'_>,
        data: Bytes,
        change: Change,
    ) -> EngineResult<Option<Bytes>> {
        // An export without the codec holds envelopes. Anything but an object is for the server to refuse.
        let is_plain = Object::parse(&text(&data)).is_some_and(|state| state.get(ENVELOPE).is_none());
        let Some(state) = JsonText::new(data.clone()).filter(|_| is_plain) else { return Ok(None) };

        let [name, key] = ["name", "key"].map(|member| holder.text(member).unwrap_or_default());
        // The server refuses the request of a malformed one.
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
            // The engine compares bytes, which differ with each salt.
            if let Some(stored) = stored
                && let Ok(Some(plain)) = self.decoded_state(stored.clone()).await
                && canonical(&plain) == canonical(&data)
            {
                return Ok(Some(stored));
            }
            if top.get("dry_run") == Some("true") {
                // It differs from each stored state, and puts nothing into the folder.
                return Ok(Some(json!({ENVELOPE: {}}).to_string().into()));
            }
        }

        let public: Vec<_> = beside.into_iter().flat_map(|stored| stored.0).map(|(name, _)| name).collect();
        let codec = self.profile.codec.clone().public(&name, public);
        let seed = if change == Change::Import { address } else { SignalId::new().to_string() };
        Ok(Some(codec.encoder(&self.engine, || &seed).state(&name, state).await?.bytes().clone()))
    }
}
