//! Encodes the values in the arguments of a call to the engine, by wrapping them in [envelopes](super::envelope).
//!
//! An [`Encoder`] serves one call to the engine, and has a method for each kind of argument that holds values. A
//! value's *salt* makes equal values encode differently. The encoder derives it from a seed that the caller passes and
//! from a counter, so a retry of the call produces the same bytes.
//!
//! "The store" here is the codec's object storage for large values, and not the engine's store.

use super::envelope::{Codec, Large, TRANSFERS_MAX, UNDECODED, is_marked, refused};
use super::notes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold_contract::{
    Engine, EngineError, EngineResult, FinishMessages, Frame, PutSchedule, ScheduledExecution, ScheduledFlow,
};
use leasehold_core::command::{REASON_BYTES_MAX, fitted};
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::{Binary, ChildRequest, JsonText, NewEntry};
use leasehold_core::stream::{FrameEncoding, StreamMode};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// Queued uploads are sent once they hold this many bytes, which bounds the encoded copies in memory.
const QUEUED_BYTES_MAX: usize = 32 << 20;

/// A reason is no longer shortened once it is this short, even if its envelope is still too large.
const REASON_BYTES_MIN: usize = 64;

pub(super) type Object = BTreeMap<String, Box<RawValue>>;

/// The use of a value, which decides its salt and whether it may move to the store.
#[derive(Clone, Copy, Debug)]
pub enum Role<'a> {
    /// A payload with its salt. The engine compares it with earlier submits, so all SDKs must choose the same salt.
    Payload(&'a str),
    /// Any other value that moves to the store if it is large.
    Value,
    /// A value that never moves to the store, because no read lists all such values and a cleanup could not find them.
    Inline,
}

/// One pass over the values of a call. Each gets a salt of its own.
pub struct Encoder<'a> {
    codec: &'a Codec,
    /// The engine that is recorded as the owner of uploaded objects, so that only its cleanup deletes them.
    owner: &'a dyn Engine,
    seed: String,
    /// The number of salts derived so far.
    count: u32,
    /// The uploads that wait to be sent together. Without a queue, each is sent at once.
    queue: Option<Vec<Large<'a>>>,
}

impl Codec {
    /// Returns the encoder of one call. A retry of the call needs the same seed, so that the engine recognises it, and
    /// any other call needs a different one. `owner` is recorded as the owner of uploaded objects.
    #[doc(hidden)]
    pub fn encoder<'a, S: Debug>(&'a self, owner: &'a dyn Engine, seed: impl FnOnce() -> S) -> Encoder<'a> {
        let seed = if self.is_set() { format!("{:?}", seed()) } else { String::new() };
        Encoder { codec: self, owner, seed, count: 0, queue: None }
    }

    /// As [`Self::encode`]. It records the engine as the owner of an object.
    async fn encode_for(&self, owner: &dyn Engine, data: Bytes, salt: &[u8]) -> EngineResult<Bytes> {
        let (encoded, large) = self.split(data, salt)?;
        if let Some(Large { store, name, data }) = large {
            notes::put(store, owner, &name, data).await.map_err(|cause| refused(&cause))?;
        }
        Ok(encoded)
    }
}

impl Debug for Encoder<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Encoder").finish_non_exhaustive()
    }
}

fn malformed(error: impl std::fmt::Display) -> EngineError {
    EngineError::invalid_input(format!("payload: {error}"))
}

impl Encoder<'_> {
    /// Uploads objects in parallel. The encoded values may be used only after [`Self::flush`].
    pub(crate) fn parallel(mut self) -> Self {
        self.queue = Some(Vec::new());
        self
    }

    /// Sends the queued uploads.
    pub(crate) async fn flush(&mut self) -> EngineResult<()> {
        let queue = self.queue.as_mut().map_or_default(std::mem::take);
        let mut uploads = Vec::new();
        for Large { store, name, data } in &queue {
            uploads.push(notes::put(*store, self.owner, name, data.clone()));
        }
        try_join_all(uploads).await.map(drop).map_err(|cause| refused(&cause))
    }

    /// Returns true if all values so far are in the store, or have failed.
    pub(crate) fn is_flushed(&self) -> bool {
        self.queue.as_ref().is_none_or(Vec::is_empty)
    }

    /// Encodes a value. If it is large, uploads it or queues its upload.
    async fn place(&mut self, data: Bytes, salt: &[u8]) -> EngineResult<Bytes> {
        let Some(queue) = &mut self.queue else { return self.codec.encode_for(self.owner, data, salt).await };
        let (encoded, large) = self.codec.split(data, salt)?;
        queue.extend(large);

        let bytes: usize = queue.iter().map(|large| large.data.len()).sum();
        if queue.len() >= TRANSFERS_MAX || bytes >= QUEUED_BYTES_MAX {
            self.flush().await?;
        }
        Ok(encoded)
    }

    /// Returns the salt of the call's next value.
    fn salt(&mut self) -> Vec<u8> {
        self.count += 1;
        format!("{} {}", self.seed, self.count).into_bytes()
    }

    /// Encodes a value. Returns `None` if it stays as it is.
    pub async fn bytes(&mut self, data: Option<&Bytes>, role: Role<'_>) -> EngineResult<Option<Bytes>> {
        let codec = self.codec;
        let Some(data) = data.filter(|data| codec.changes(data)).cloned() else { return Ok(None) };
        let salt = match role {
            Role::Payload(salt) => salt.into(),
            Role::Value => self.salt(),
            Role::Inline => return codec.inline(data, &self.salt()).map(Some),
        };
        let encoded = Box::pin(self.place(data.clone(), &salt)).await?;
        Ok(Some(if matches!(role, Role::Payload(_)) { codec.with_digests(encoded, &data, &salt) } else { encoded }))
    }

    /// Encodes the state of an actor, and adds its public fields.
    pub async fn state(&mut self, actor: &str, plain: JsonText) -> EngineResult<JsonText> {
        let Some(encoded) = self.bytes(Some(plain.bytes()), Role::Value).await? else { return Ok(plain) };
        let whole = match self.codec.0.public.get(actor).filter(|_| is_marked(&encoded)) {
            Some(public) => with_public_fields(&encoded, plain.bytes(), public).into(),
            None => encoded,
        };
        JsonText::new(whole).ok_or_else(|| malformed("the codec's output is not valid JSON"))
    }

    pub(crate) async fn json(&mut self, json: &mut Option<JsonText>, role: Role<'_>) -> EngineResult<()> {
        if let Some(new) = self.bytes(json.as_ref().map(JsonText::bytes), role).await? {
            *json = JsonText::new(new);
        }
        Ok(())
    }

    async fn binary(&mut self, binary: &mut Option<Binary>, role: Role<'_>) -> EngineResult<()> {
        if let Some(new) = self.bytes(binary.as_ref().map(Binary::bytes), role).await? {
            *binary = Some(Binary::new(new));
        }
        Ok(())
    }

    /// Encodes a text that never moves to the store.
    pub(crate) fn text(&mut self, text: String) -> EngineResult<String> {
        let salt = self.salt();
        self.codec.inline(text.into(), &salt).map(|new| String::from_utf8_lossy(&new).into_owned())
    }

    /// Encodes the reason of a failure if the codec covers reasons. Encoding makes it longer, so it is shortened by a
    /// third at a time until the envelope fits.
    pub(crate) fn reason(&mut self, reason: &mut String) -> EngineResult<()> {
        let mut most = REASON_BYTES_MAX;
        // Without the option `reasons`, only a reason that looks like an envelope is encoded, to escape it. A reason
        // that reports a failure to decode is never encoded, because operators must be able to read it.
        if !(self.codec.0.reasons || is_marked(reason.as_bytes())) || reason.starts_with(UNDECODED) {
            return Ok(());
        }
        loop {
            let new = self.text(fitted(reason, most))?;
            if new.len() <= REASON_BYTES_MAX || most <= REASON_BYTES_MIN {
                *reason = new;
                return Ok(());
            }
            most = most * 2 / 3;
        }
    }

    /// Encodes the payload of a child, an undo or a message.
    async fn child(&mut self, child: Option<&mut ChildRequest>, role: Role<'_>) -> EngineResult<()> {
        let Some(child) = child else { return Ok(()) };
        self.json(&mut child.payload, role).await?;
        self.binary(&mut child.input_payload, role).await
    }

    /// Encodes new journal entries. The payload of a child is salted with the id of its parent, so it is the same in
    /// each run.
    pub(crate) async fn entries(
        mut self,
        parent: ExecutionId,
        mut entries: Vec<NewEntry>,
    ) -> EngineResult<Vec<NewEntry>> {
        self = self.parallel();
        for entry in &mut entries {
            self.json(&mut entry.value, Role::Value).await?;
            self.binary(&mut entry.value_base64, Role::Value).await?;
            self.child(entry.undo.as_deref_mut(), Role::Value).await?;
            if let Some(child) = entry.child.as_deref_mut() {
                self.child(Some(child), Role::Payload(&parent.uuid().to_string())).await?;
            }
            if let Some(reason) = &mut entry.reason {
                self.reason(reason)?;
            }
        }
        self.flush().await?;
        Ok(entries)
    }

    /// Encodes frames of output. Summary frames stay readable, because the engine merges them.
    pub(crate) fn frames(mut self, frames: &mut [Frame]) -> EngineResult<()> {
        for frame in frames.iter_mut().filter(|frame| frame.mode != StreamMode::Summary) {
            let data = frame.encoding.bytes(&frame.payload)?;
            if self.codec.changes(&data) {
                let salt = self.salt();
                (frame.payload, frame.encoding) = FrameEncoding::spell(&self.codec.inline(data.into(), &salt)?);
            }
        }
        Ok(())
    }

    /// Encodes an actor's new state, and the results, tells, reminders and rejections of its messages.
    pub(crate) async fn finish(mut self, actor: &str, mut finish: FinishMessages) -> EngineResult<FinishMessages> {
        self = self.parallel();
        if let Some(plain) = finish.state.take() {
            finish.state = Some(self.state(actor, plain).await?);
        }
        for message in &mut finish.messages {
            self.json(&mut message.result, Role::Value).await?;
            for tell in &mut message.tells {
                self.child(Some(tell), Role::Value).await?;
            }
            for reminder in &mut message.reminders {
                self.child(reminder.message.as_mut(), Role::Inline).await?;
            }
            if let Some(rejected) = &mut message.rejected {
                self.reason(&mut rejected.reason)?;
            }
        }
        self.flush().await?;
        Ok(finish)
    }
}

/// Adds the public fields of a state to its envelope. A state that is no object has none.
fn with_public_fields(envelope: &[u8], state: &[u8], public: &[String]) -> Vec<u8> {
    // Leave off the closing brace, to append the fields.
    let mut whole = envelope[..envelope.len() - 1].to_vec();
    let fields = serde_json::from_slice::<Object>(state);
    for (name, value) in fields.iter().flatten().filter(|(name, _)| public.contains(name)) {
        whole.extend(format!(",{}:{value}", serde_json::Value::from(name.as_str())).bytes());
    }
    whole.push(b'}');
    whole
}

/// The payload of a schedule's execution or member, as JSON or as base64.
pub(super) type PayloadFields<'a> = (&'a mut Option<Box<RawValue>>, &'a mut Option<String>);

impl Codec {
    /// Encodes the payloads of schedules. The salt is empty, so declaring a schedule again gives the same bytes.
    pub(crate) async fn encode_schedules(&self, owner: &dyn Engine, schedules: &mut [PutSchedule]) -> EngineResult<()> {
        for schedule in schedules {
            for (json, binary) in targets(schedule.execution.as_mut(), schedule.flow.as_mut()) {
                let data = payload_of(json.as_deref(), binary.as_deref())?;
                set_payload((json, binary), &self.encode_for(owner, data, b"").await?)?;
            }
        }
        Ok(())
    }
}

/// Replaces a payload in whichever of the two fields holds it.
pub(super) fn set_payload((json, binary): PayloadFields<'_>, data: &[u8]) -> EngineResult<()> {
    if let Some(json) = json {
        *json = serde_json::from_slice(data).map_err(malformed)?;
    } else if let Some(binary) = binary {
        *binary = STANDARD.encode(data);
    }
    Ok(())
}

/// Returns the bytes of a payload, from whichever of the two fields holds it.
pub(super) fn payload_of(json: Option<&RawValue>, binary: Option<&str>) -> EngineResult<Bytes> {
    match json {
        Some(json) => Ok(json.get().to_owned().into()),
        None => FrameEncoding::Base64.bytes(binary.unwrap_or_default()).map(Bytes::from),
    }
}

/// Returns the payload fields of the execution, or of each flow member, that a schedule submits.
pub(super) fn targets<'a>(
    execution: Option<&'a mut ScheduledExecution>,
    flow: Option<&'a mut ScheduledFlow>,
) -> Vec<PayloadFields<'a>> {
    let members = flow.into_iter().flat_map(|flow| &mut flow.members);
    let own = execution.map(|execution| (&mut execution.payload, &mut execution.input_payload));
    members.map(|member| (&mut member.payload, &mut member.input_payload)).chain(own).collect()
}
