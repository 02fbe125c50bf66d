//! Decodes the values in a claimed task or in a response of the engine. An encoded value is wrapped in an
//! [envelope](super::envelope).
//!
//! Each `open_*` method decodes the values in one kind of response. A value is *stale* if this codec would now write it
//! with another layer or key.
//!
//! A large value is kept in object storage, so decoding it needs a download. The engine composes some payloads from
//! several values, each in its own envelope.

use super::encoder::{Object, PayloadFields, payload_of, set_payload, targets};
use super::envelope::{Codec, STORED, TRANSFERS_MAX, is_marked, unreadable};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt};
use leasehold_contract::{
    ActorSnapshot, ActorTask, EngineResult, Feed, FollowItem, Followed, ScheduleAnswer, SuspensionView, Task,
};
use leasehold_core::hook::HOOK_TAG;
use leasehold_core::state::PublicState;
use leasehold_core::steps::{EntryKind, JsonText, StepEntry};
use leasehold_core::stream::FrameEncoding;
use serde_json::value::{RawValue, to_raw_value};
use std::sync::Arc;

/// A decoded value inside a payload that the engine has composed.
struct Part {
    /// False if the value is not JSON, in which case `value` is a base64 string.
    is_json: bool,
    value: Box<RawValue>,
}

fn raw(value: &impl serde::Serialize) -> EngineResult<Box<RawValue>> {
    to_raw_value(value).map_err(unreadable)
}

/// Returns the results in order. The first failure drops the other downloads.
fn in_parallel<'a, T: Send + 'a>(
    downloads: Vec<BoxFuture<'a, EngineResult<T>>>,
) -> BoxFuture<'a, EngineResult<Vec<T>>> {
    futures::stream::iter(downloads).buffered(TRANSFERS_MAX).try_collect().boxed()
}

/// Returns true if the data may contain an envelope anywhere. This is a cheap check before parsing.
pub(super) fn mentions_envelope(data: &[u8]) -> bool {
    std::str::from_utf8(data).is_ok_and(|text| text.contains("$leasehold"))
}

/// Returns the envelope of an actor's state in its usual form, or `None` if the state has none. It removes the fields
/// that `Codec::public` has copied beside the envelope, and the whitespace that an editor may have put around its key.
pub(super) fn unindented(data: &[u8]) -> Option<Bytes> {
    data.strip_prefix(b"{")?.trim_ascii_start().strip_prefix(br#""$leasehold""#)?;
    let whole: Object = serde_json::from_slice(data).ok()?;
    Some(format!(r#"{{"$leasehold":{}}}"#, whole.get("$leasehold")?).into()).filter(|data: &Bytes| is_marked(data))
}

impl Codec {
    pub(crate) async fn open_bytes(&self, data: Option<Bytes>) -> EngineResult<Option<Bytes>> {
        let Some(data) = data else { return Ok(None) };
        self.decode(data).await.map(Some)
    }

    async fn open_text(&self, text: &mut Option<String>) -> EngineResult<()> {
        if let Some(text) = text.as_mut().filter(|text| is_marked(text.as_bytes())) {
            let plain = self.decode(text.clone().into()).await?;
            *text = String::from_utf8_lossy(&plain).into_owned();
        }
        Ok(())
    }

    /// Decodes the reason of a failure. If that fails, the reason becomes the decoding error, because a client still
    /// needs the rest of the response.
    pub(crate) async fn open_reason(&self, reason: &mut Option<String>) {
        if let Err(error) = self.open_text(reason).await {
            *reason = Some(error.to_string());
        }
    }

    /// Decodes journal entries. Those that need a download are decoded in parallel.
    pub(crate) async fn open_entries(&self, entries: &mut [StepEntry]) -> EngineResult<()> {
        let mut downloads = Vec::new();
        for entry in entries {
            if entry.bytes().is_some_and(|data| data.starts_with(STORED)) {
                downloads.push(self.open_entry(entry).boxed());
            } else {
                self.open_entry(entry).await?;
            }
        }
        if !downloads.is_empty() {
            in_parallel(downloads).await?;
        }
        Ok(())
    }

    async fn open_entry(&self, entry: &mut StepEntry) -> EngineResult<()> {
        if let Some(data) = entry.bytes().filter(|data| is_marked(data)).cloned() {
            let value = self.decode(data).await?;
            *entry = std::mem::take(entry).with_value(value);
        }
        let opened = self.open_text(&mut entry.reason).await;

        // Ignore a reason that does not decode in two cases:
        // * A `kept` entry records a failed undo, and its reason may have been truncated.
        // * The reason of a cancellation never passed through a codec.
        if entry.kind != EntryKind::Kept && entry.outcome != Some(PublicState::Cancelled) {
            opened?;
        }
        Ok(())
    }

    /// Decodes the payloads of the undos in journal entries.
    pub(crate) async fn open_undos(&self, entries: &mut [StepEntry]) -> EngineResult<()> {
        for entry in entries {
            let Some(undo) = entry.undo.as_deref_mut() else { continue };
            if let Some(data) = undo.bytes().filter(|data| is_marked(data)).cloned() {
                let payload = self.decode(data).await?;
                *undo = std::mem::take(undo).with_payload(payload);
            }
        }
        Ok(())
    }

    pub(crate) async fn open_suspension(&self, view: &mut SuspensionView) -> EngineResult<()> {
        for keyed in &mut view.signals {
            keyed.signal.payload = self.open_bytes(keyed.signal.payload.take()).await?;
        }
        self.open_text(&mut view.continuation_metadata_pointer).await
    }

    /// Decodes the state of an actor.
    #[doc(hidden)]
    pub async fn open_state(&self, stored: ActorSnapshot) -> EngineResult<ActorSnapshot> {
        self.open_stored(stored).await.map(|(stored, _)| stored)
    }

    /// Decodes the state of an actor, and also returns true if it is stale.
    pub(crate) async fn open_stored(&self, mut stored: ActorSnapshot) -> EngineResult<(ActorSnapshot, bool)> {
        let Some(state) = &stored.state else { return Ok((stored, false)) };
        let Some(envelope) = unindented(state.bytes()) else { return Ok((stored, self.has_layers())) };
        let (data, is_stale) = self.decode_stored(envelope.clone()).await?;
        if data != envelope {
            stored.state = Some(JsonText::new(data).ok_or_else(|| unreadable("the state is not valid JSON"))?);
        }
        Ok((stored, is_stale))
    }

    pub(crate) async fn open_schedule(&self, mut answer: ScheduleAnswer) -> EngineResult<ScheduleAnswer> {
        self.open_targets(targets(answer.execution.as_mut(), answer.flow.as_mut())).await?;
        Ok(answer)
    }

    /// Decodes the payloads of a schedule. Returns true if one of them was stale.
    pub(super) async fn open_targets(&self, targets: Vec<PayloadFields<'_>>) -> EngineResult<bool> {
        let mut has_stale = false;
        for (json, binary) in targets {
            let (data, is_stale) = self.decode_stored(payload_of(json.as_deref(), binary.as_deref())?).await?;
            set_payload((json, binary), &data)?;
            has_stale |= is_stale;
        }
        Ok(has_stale)
    }

    /// Decodes the state and the batched messages of an actor, and also returns true if the state is stale.
    pub(crate) async fn open_actor(&self, mut actor: ActorTask) -> EngineResult<(ActorTask, bool)> {
        let (stored, is_stale) = self.open_stored(actor.stored).await?;
        actor.stored = stored;

        // The followers are the queued messages that came with the claim, to run in one batch. The batch ends before a
        // message that needs a download or cannot be decoded. That message gets its own claim.
        for mut follower in std::mem::take(&mut actor.followers) {
            let data = follower.payload.bytes().clone();
            if data.starts_with(STORED) {
                break;
            }
            if is_marked(&data) {
                let Some(payload) = self.decode(data).await.ok().and_then(JsonText::new) else { break };
                follower.payload = payload;
            }
            actor.followers.push(follower);
        }
        Ok((actor, is_stale))
    }

    /// Decodes a task's payload, and the signals of the suspension that it resumes from.
    pub(crate) async fn open_task(&self, task: &mut Task) -> EngineResult<()> {
        // The engine composes the payload of a flow member with results, and that of an `after_failure` task.
        let is_composed = task.payload_encoding.as_deref() == Some("json+results") || task.tags.contains_key(HOOK_TAG);
        if is_marked(&task.payload) {
            task.payload = self.decode(task.payload.clone()).await?;
        } else if is_composed && mentions_envelope(&task.payload) {
            task.payload = Box::pin(self.open_parts(&task.payload)).await?;
        }
        let Some(view) = &mut task.suspension else { return Ok(()) };
        self.open_suspension(Arc::make_mut(view)).await
    }

    /// Decodes the values that the engine has put together: the results of upstreams, or the reason of a failure.
    async fn open_parts(&self, data: &[u8]) -> EngineResult<Bytes> {
        let mut whole: Object = serde_json::from_slice(data).map_err(unreadable)?;
        // Decode the failure's reason and the task's own payload, where present.
        if let Some(stored) = whole.get_mut("reason") {
            let mut reason = serde_json::from_str(stored.get()).map_err(unreadable)?;
            self.open_text(&mut reason).await?;
            *stored = raw(&reason)?;
        }
        if let Some(stored) = whole.get_mut("payload").map(std::mem::take) {
            let Part { is_json, value } = self.open_part(&stored).await?;
            whole.insert(if is_json { "payload" } else { "payload_base64" }.to_owned(), value);
        }

        // A decoded result that is not JSON moves from `results` to `results_base64`.
        let parse = |name: &str| serde_json::from_str::<Object>(whole.get(name).map_or("{}", |part| part.get()));
        let stored = parse("results").map_err(unreadable)?;
        let mut binary = parse("results_base64").map_err(unreadable)?;
        let mut json = Object::new();
        let downloads = stored.values().map(|part| self.open_part(part).boxed()).collect();
        let opened = in_parallel(downloads).await?;
        for (name, Part { is_json, value }) in stored.into_keys().zip(opened) {
            let results = if is_json { &mut json } else { &mut binary };
            results.insert(name, value);
        }

        if let Some(results) = whole.get_mut("results") {
            *results = raw(&json)?;
        }
        if !binary.is_empty() {
            whole.insert("results_base64".to_owned(), raw(&binary)?);
        }
        serde_json::to_vec(&whole).map(Bytes::from).map_err(unreadable)
    }

    /// Decodes one value of a composed payload.
    async fn open_part(&self, stored: &RawValue) -> EngineResult<Part> {
        let data = self.decode(stored.get().to_owned().into()).await?;
        match serde_json::from_slice(&data) {
            Ok(json) => Ok(Part { is_json: true, value: json }),
            Err(_) => Ok(Part { is_json: false, value: raw(&STANDARD.encode(&data))? }),
        }
    }

    /// Decodes a frame of output, or the result or failure at the end of a followed execution.
    async fn open_item(self, mut item: FollowItem) -> EngineResult<FollowItem> {
        // The item's value as text, with the field that says whether that text is UTF-8 or base64.
        let spelled = match &mut item {
            FollowItem::Frame(frame) => Some((&mut frame.payload, &mut frame.encoding)),
            FollowItem::Ended(end) => {
                self.open_reason(&mut end.failure_reason).await;
                end.result.as_mut().zip(Some(&mut end.encoding))
            }
            _ => None,
        };
        if let Some((text, encoding)) = spelled
            && is_marked(text.as_bytes())
        {
            (*text, *encoding) = FrameEncoding::spell(&self.decode(std::mem::take(text).into()).await?);
        }
        Ok(item)
    }

    pub(crate) fn open_feed(&self, feed: Feed<Followed>) -> Feed<FollowItem> {
        let codec = self.clone();
        Feed::new(feed.and_then(move |followed| codec.clone().open_item(followed.item)))
    }
}
