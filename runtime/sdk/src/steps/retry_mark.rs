//! Lets the readers of an output stream discard the output of a failed try.
//!
//! A step's body can append pieces of output, called *frames*, to its execution's stream, and a retry appends them
//! again. So each frame is labelled with its step. Before a retry, the worker appends a *mark*: a frame of the type
//! `step_retry`, which tells readers to discard (*withdraw*) the earlier frames with that label.
//!
//! The payload of a mark depends on who reads it:
//!
//! * In a durable actor or an ordered task, it is always `{"step":"NAME"}`.
//! * Elsewhere, readers may not know about marks, so the payload must not disturb them. After text, which readers
//!   concatenate, it is empty. After JSON, which they parse, it repeats the last value.
//!
//! An ordered task, like an actor's method, is a message in a mailbox, so `context.actor()` is set for both.

use super::bodies::BodyKind;
use super::current::RUN;
use super::site::{Shared, Site};
use crate::worker::Coded;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{AppendFrameOutcome, EngineError, EngineResult, Frame, STEP_RETRY, StreamMode};
use leasehold_core::stream::FrameEncoding;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

/// The engine's limits on the frames and the bytes of one append.
const APPEND_FRAMES_MAX: usize = 256;
const APPEND_BYTES_MAX: usize = 128 << 10;

/// Begins the payload of a mark in a mailbox, which readers hide.
const MAILBOX_MARK: &str = r#"{"step":""#;

tokio::task_local! {
    /// Set while a body is polled, so that `append_marked` knows which try is writing.
    static TRY: Arc<TryOutput>;
}

/// The try in whose body a value was cloned. A task that the body spawns has no task-local variable to find it by.
#[derive(Default)]
pub(crate) struct OriginTry(Option<Arc<TryOutput>>);

impl Clone for OriginTry {
    fn clone(&self) -> Self {
        Self(TRY.try_with(Arc::clone).ok().or_else(|| self.0.clone()))
    }
}

impl fmt::Debug for OriginTry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OriginTry").field(&self.0.as_ref().map(|output| &output.label)).finish()
    }
}

/// The frames that one try of a body has written.
pub(super) struct TryOutput {
    run: Weak<Shared>,
    /// The step's label, which becomes the `correlation_id` of its frames.
    label: String,
    /// True if the try must write a mark before its first frame, because the step may have earlier frames that nothing
    /// has withdrawn. There are two cases. In a later attempt of a mailbox's message, readers may rely on marks alone
    /// to drop an earlier attempt's output. And if the execution has parked because of a bug in this step, the try
    /// before the park was final, so it wrote no mark.
    owes_mark: bool,
    /// True once the try has appended a frame.
    has_emitted: AtomicBool,
    /// True once another try is to follow.
    is_withdrawn: AtomicBool,
    /// The payload of its mark outside a mailbox. It is `None` until the try writes a frame other than a summary, then
    /// the last payload while all were JSON, and empty for good once one was not.
    mark_payload: Mutex<Option<String>>,
}

impl TryOutput {
    /// Observes the frames of a body.
    pub fn observe<'a, T: 'a>(site: &Site, body: BoxFuture<'a, T>) -> (Arc<Self>, BoxFuture<'a, T>) {
        let label = site.run.state().journal.label(&site.name);
        let has_parked = site.run.state().journal.bugs.tries_before_park(&site.name).is_some();
        let owes_mark = has_parked || (site.run.context.actor().is_some() && site.run.task.claimed.attempt_index.0 > 0);
        let this = Arc::new(Self {
            run: Arc::downgrade(&site.run),
            label,
            owes_mark,
            has_emitted: AtomicBool::new(false),
            is_withdrawn: AtomicBool::new(false),
            mark_payload: Mutex::default(),
        });
        (this.clone(), TRY.scope(this, body).boxed())
    }

    /// Remembers the payload that a mark would repeat after these frames.
    fn note(&self, frames: &[Frame]) {
        let mut payload = self.mark_payload.lock();
        for frame in frames.iter().filter(|frame| frame.mode != StreamMode::Summary) {
            let has_text = payload.as_deref() == Some("") || !is_json(frame);
            *payload = Some(if has_text { String::new() } else { frame.payload.clone() });
        }
    }

    fn mark(&self, context: &Coded) -> Frame {
        mark(context, &self.label, self.mark_payload.lock().as_deref().unwrap_or_default())
    }

    /// Tells readers to discard the frames of this try, because another try follows.
    pub async fn withdraw(&self, site: &Site) {
        let context = &site.run.context;
        self.is_withdrawn.store(true, Ordering::Relaxed);
        // Outside a mailbox, a try that has written only summary frames gets no mark.
        let has_output = context.actor().is_some() || self.mark_payload.lock().is_some();
        if self.has_emitted.load(Ordering::Relaxed)
            && has_output
            && let Err(error) = site.as_body(BodyKind::Plain, append(context, vec![self.mark(context)])).await
        {
            site.warn(&format!("could not write the retry marker to the output stream: {error}"));
        }
    }
}

fn is_json(frame: &Frame) -> bool {
    frame.encoding == FrameEncoding::Utf8 && serde_json::from_str::<IgnoredAny>(&frame.payload).is_ok()
}

/// Returns the mark that withdraws the frames with this label. `last_json` is the value to repeat, or empty.
fn mark(context: &Coded, label: &str, last_json: &str) -> Frame {
    let payload = match context.actor() {
        Some(_) => serde_json::json!({ "step": label }).to_string(),
        // A leading space keeps the JSON valid, and keeps readers from taking it for a mailbox's mark.
        None if last_json.starts_with(MAILBOX_MARK) => format!(" {last_json}"),
        None => last_json.to_owned(),
    };
    let mut mark = Frame::new(payload).of_type(STEP_RETRY);
    mark.correlation_id = Some(label.to_owned());
    mark
}

/// Appends a handler's frames, with the labels and the marks that their readers need.
pub(crate) async fn append_marked(
    context: &Coded,
    origin: &OriginTry,
    mut frames: Vec<Frame>,
) -> EngineResult<AppendFrameOutcome> {
    // Find the try that is writing. Frames from outside any step get no label.
    let is_spawned = RUN.try_with(|_| ()).is_err();
    let Some(this) = TRY.try_with(Arc::clone).ok().or_else(|| origin.0.clone().filter(|_| is_spawned)) else {
        return append(context, frames).await;
    };
    if this.is_withdrawn.load(Ordering::Relaxed) {
        let label = &this.label;
        return Err(EngineError::invalid_input(format!(
            "the try of step {label:?} has failed, so it cannot send frames"
        )));
    }

    // The try's first append may need a mark before it.
    this.note(&frames);
    if !this.has_emitted.swap(true, Ordering::Relaxed) {
        // This step writes again, so it must not be withdrawn as forgotten: that mark would cover the new frames too.
        if let Some(run) = this.run.upgrade() {
            run.state().stale_output.note_rewritten(&this.label);
        }
        if this.owes_mark {
            append(context, vec![this.mark(context)]).await?;
        }
    }

    // Labels add bytes. If only they push the frames over the limit, the frames go in two appends.
    let fitted_before = fitting(&frames)? == frames.len();
    for frame in &mut frames {
        frame.correlation_id.get_or_insert_with(|| this.label.clone());
    }
    let count = fitting(&frames)?;
    if fitted_before && (1..frames.len()).contains(&count) {
        append(context, frames.drain(..count).collect()).await?;
    }
    append(context, frames).await
}

/// Counts the first frames whose bytes fit into one append.
fn fitting(frames: &[Frame]) -> EngineResult<usize> {
    let mut bytes = 0;
    for (count, frame) in frames.iter().enumerate() {
        bytes += frame.encoding.bytes(&frame.payload)?.len();
        bytes += frame.frame_type.iter().chain(&frame.correlation_id).map(String::len).sum::<usize>();
        if bytes > APPEND_BYTES_MAX {
            return Ok(count);
        }
    }
    Ok(frames.len())
}

/// Appends frames, and then withdraws the output of the *forgotten* steps, whose outcomes a retry or a replay has
/// discarded, because they may never run again. Each is withdrawn once, by the first append that may do so. Those marks
/// have no value to repeat, so outside a mailbox they wait for an append with a frame that is not JSON.
fn append(context: &Coded, frames: Vec<Frame>) -> BoxFuture<'_, EngineResult<AppendFrameOutcome>> {
    Box::pin(async move {
        let count = frames.len() as u64;
        let has_stale = RUN.try_with(|run| !run.state().stale_output.is_empty()).unwrap_or_default();
        let may_mark = has_stale && (context.actor().is_some() || !frames.iter().all(is_json));

        let outcome = context.append_frames(frames).await?;
        // The stream holds only these frames, so they are the first of this attempt. Only the run that writes those
        // withdraws the forgotten steps.
        if outcome.frame_count == count {
            RUN.try_with(|run| run.state().stale_output.note_stream_opened()).unwrap_or_default();
        }
        if may_mark {
            while let Some(labels) = take_stale_labels() {
                context.append_frames(labels.iter().map(|label| mark(context, label, "")).collect()).await?;
            }
        }
        Ok(outcome)
    })
}

/// Takes the labels of as many forgotten steps as one append can withdraw.
fn take_stale_labels() -> Option<Vec<String>> {
    RUN.try_with(|run| run.state().stale_output.take_labels(APPEND_FRAMES_MAX)).ok()?
}
