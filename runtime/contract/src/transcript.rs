//! Assembles the output of a followed execution into its text, leaving out what a retry has replaced.
//!
//! The output arrives as [frames](crate::streams), which are durable, best effort, or patches to the attempt's summary.
//!
//! A frame's `correlation_id` names the step that wrote it. Output is *withdrawn*, which removes it from the text, when
//! the code that wrote it runs again:
//!
//! * A step's output is withdrawn when the step is retried, or writes again in a later attempt.
//! * Output outside steps is withdrawn by any new attempt.
//!
//! `tests/sdks/vectors/transcripts.json` has the cases.

use crate::{EngineError, EngineResult, FollowItem, StreamCloseReason, StreamFrame, StreamMode};
use leasehold_core::error::ValidationKind;
use leasehold_core::ids::AttemptIndex;
use leasehold_core::state::PublicState;

/// The `frame_type` of a mark that withdraws the earlier frames with its `correlation_id`.
pub const STEP_RETRY: &str = "step_retry";

/// The output of an execution, without the output of failed tries and lost attempts.
///
/// Add every item of `follow`, starting with the first.
///
/// After a replay, the old output of a repeated step normally disappears with the first new frame. If the handler
/// writes only JSON frames, the old output stays until that step writes again. That is because the SDK then holds back
/// the empty [`STEP_RETRY`] frame, which would break readers that parse every frame as JSON.
///
/// A transcript keeps the text of finished steps, and does not interleave the text of parallel steps.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    parts: Vec<Part>,
    /// The attempt of the last frame.
    attempt: Option<AttemptIndex>,
    /// The `place` that this attempt's next durable frame should have. A frame's `place` is its position, from 0, among
    /// the attempt's frames of the same mode.
    next_place: u64,
    /// The reason for which the last attempt with frames ended.
    closed_by: Option<StreamCloseReason>,
}

/// The frames of one step, or adjacent frames outside steps.
#[derive(Clone, Debug)]
struct Part {
    step: Option<String>,
    attempt: AttemptIndex,
    bytes: Vec<u8>,
}

impl Transcript {
    /// Applies the next item.
    ///
    /// # Errors
    ///
    /// `retention_limit_exceeded` if durable frames are missing before the item. It is applied even then, so you can
    /// go on. `invalid_input` for a frame whose base64 is invalid.
    pub fn add(&mut self, item: &FollowItem) -> EngineResult<()> {
        match self.add_after_gap(item)? {
            0 => Ok(()),
            missing => Err(EngineError::validation(
                ValidationKind::RetentionLimitExceeded,
                format!(
                    "the transcript is missing {missing} durable frames; \
                     add every item from the start of the stream, or raise stream_policy.retention_maxlen to keep more"
                ),
            )),
        }
    }

    /// Applies the next item, and returns the number of durable frames that are missing before it.
    ///
    /// Missing best-effort frames and summary patches do not count, because a stream is meant to drop those. Fails for
    /// a frame whose base64 is invalid.
    pub fn add_after_gap(&mut self, item: &FollowItem) -> EngineResult<u64> {
        match item {
            FollowItem::Frame(frame) => {
                self.add_frame(frame)?;
                if let Some(place) = frame.place.filter(|_| frame.mode == StreamMode::Durable) {
                    // The gap is the distance from the expected position. If 3 was expected and this frame has 5, two
                    // frames are missing.
                    return Ok(place.saturating_sub(std::mem::replace(&mut self.next_place, place + 1)));
                }
            }
            FollowItem::Closed { reason, .. } => self.closed_by = Some(*reason),
            FollowItem::Ended(end) => {
                // If a later attempt completed without writing a frame, no frame has withdrawn the earlier output.
                let is_superseded = self.closed_by.is_some_and(|reason| reason != StreamCloseReason::AttemptSuccess);
                if is_superseded && end.public_state == PublicState::Completed {
                    self.withdraw(None);
                }
            }
            FollowItem::Skipped { .. } => {}
        }
        Ok(0)
    }

    /// Returns the output so far.
    pub fn bytes(&self) -> Vec<u8> {
        self.parts.iter().map(|part| part.bytes.as_slice()).collect::<Vec<_>>().concat()
    }

    /// Returns the text so far. Invalid UTF-8 is replaced, and the start of a character waits for its rest.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for Part { bytes, .. } in &self.parts {
            let last = bytes.utf8_chunks().last().map_or_default(|chunk| chunk.invalid());
            let is_unfinished = str::from_utf8(last).is_err_and(|error| error.error_len().is_none());
            let end = bytes.len() - if is_unfinished { last.len() } else { 0 };
            text.push_str(&String::from_utf8_lossy(&bytes[..end]));
        }
        text
    }

    /// Withdraws the output that a frame replaces, and then appends the frame's own.
    fn add_frame(&mut self, frame: &StreamFrame) -> EngineResult<()> {
        let step = frame.correlation_id.as_deref().filter(|step| !step.is_empty());
        let attempt = frame.attempt_index;
        // A new attempt numbers its frames from 0, and repeats the code outside steps.
        if self.attempt.replace(attempt) != Some(attempt) {
            self.next_place = 0;
            self.withdraw(None);
        }

        // A step starts over if it is retried, or if its earlier output is from another attempt.
        let is_mark = frame.frame_type == STEP_RETRY;
        if is_mark || self.open_part(step).is_some_and(|part| part.attempt != attempt) {
            self.withdraw(step);
        }
        // Neither a retry mark nor a patch to the summary is part of the text.
        if is_mark || frame.mode == StreamMode::Summary {
            return Ok(());
        }

        let bytes = frame.bytes()?;
        match self.open_part(step) {
            Some(part) => part.bytes.extend(bytes),
            None => self.parts.push(Part { step: step.map(str::to_owned), attempt, bytes }),
        }
        Ok(())
    }

    /// Returns the part to which the next frame of a step is appended. `None` stands for the output outside steps.
    fn open_part(&mut self, step: Option<&str>) -> Option<&mut Part> {
        match step {
            Some(_) => self.parts.iter_mut().rfind(|part| part.step.as_deref() == step),
            None => self.parts.last_mut().filter(|part| part.step.is_none()),
        }
    }

    /// Removes all output of a step, or with `None` all output outside steps.
    fn withdraw(&mut self, step: Option<&str>) {
        self.parts.retain(|part| part.step.as_deref() != step);
    }
}
