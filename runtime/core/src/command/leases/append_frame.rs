//! `append_frame`: a worker adds frames to the stream of its attempt.
//!
//! The [frames](crate::stream) carry live output, such as a model's tokens. The stream's counters are in its head
//! record.

use super::fencing::{self, OnExpiry, Source};
use crate::command::{ExecutionRule, text};
use crate::decision::{Context, Rejection};
use crate::error::{EngineError, StateKind, ValidationKind};
use crate::ids::{ExecutionId, LeaseFence};
use crate::partition::fnv1a64;
use crate::record::{Execution, Extension, Kinded, RecordKind, Tag};
use crate::stream::{
    FRAME_BYTES_MAX, Frame, FrameId, PATCH_KIND, StoredFrame, StreamHead, StreamId, StreamMode, StreamSummary,
};
use crate::time::TimestampMs;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The maximum number of frames in one append.
const FRAMES_MAX: usize = 256;
/// The maximum total size of their payloads and labels.
const BYTES_MAX: usize = 128 << 10;

/// The most best-effort frames that a worker may keep.
const LIVE_FRAMES_MAX: u32 = 65_536;

/// The most frames of a mode that one append deletes. Later appends delete the rest.
const DELETES_MAX: u64 = 512;

/// Arguments of `append_frame`.
///
/// Refused, in this order, with `retention_limit_exceeded` (size), `execution_not_found`, `stream_closed`
/// (not running), `stale_owner_cannot_append` and `invalid_input` (sequence, patch).
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AppendFrame {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The proof of the lease.
    pub fence: LeaseFence,
    /// From 1 to 256 frames, at most 131,072 bytes together. All are appended, or none.
    pub frames: Vec<Frame>,
    /// A number that increases with each append under this lease. A retry with the last number does not append again,
    /// and is rejected if its frames differ.
    pub sequence: Option<u64>,
}

/// Outcome of `append_frame`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AppendFrameOutcome {
    /// The id of the last frame of the append.
    pub stream_id: FrameId,
    /// The frames ever appended to the stream, trimmed ones included.
    pub frame_count: u64,
    /// The version of the summary, if the append patched it.
    pub summary_version: Option<u64>,
}

/// The digest of a stream's last numbered append. It distinguishes a retry from a reused sequence number.
#[derive(Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
struct AppendDigest(u64);

impl Extension for AppendDigest {
    const TAG: u16 = Tag::AppendDigest as u16;
}

const fn outcome(stream_id: FrameId, summary_version: Option<u64>) -> AppendFrameOutcome {
    AppendFrameOutcome { stream_id, frame_count: stream_id.seq, summary_version }
}

fn check_size(field: &str, bytes: usize, max: usize) -> Result<(), EngineError> {
    if bytes <= max {
        return Ok(());
    }
    let detail = format!("{field}: {bytes} bytes exceed the limit of {max} bytes");
    Err(EngineError::validation(ValidationKind::RetentionLimitExceeded, detail))
}

impl AppendFrame {
    /// Makes an append without a sequence number.
    pub fn new(execution_id: ExecutionId, fence: LeaseFence, frames: impl IntoIterator<Item = Frame>) -> Self {
        Self { execution_id, fence, frames: frames.into_iter().collect(), sequence: None }
    }

    /// Checks sizes and labels, and decodes the payloads.
    fn payloads(&self) -> Result<Vec<Vec<u8>>, EngineError> {
        if !(1..=FRAMES_MAX).contains(&self.frames.len()) {
            return Err(EngineError::invalid_input(format!(
                "frames: an append must have 1 to {FRAMES_MAX} frames, got {}",
                self.frames.len()
            )));
        }

        let mut payloads = Vec::new();
        let mut bytes = 0;
        for frame in &self.frames {
            let payload = frame.encoding.bytes(&frame.payload)?;
            check_size("payload", payload.len(), FRAME_BYTES_MAX)?;
            for (field, label) in [("frame_type", &frame.frame_type), ("correlation_id", &frame.correlation_id)] {
                text::optional(text::label, field, label.as_deref())?;
                bytes += label.as_ref().map_or(0, String::len);
            }
            if frame.live_ms() == Some(0) {
                return Err(EngineError::invalid_input("ttl_ms: must be at least 1"));
            }
            if frame.maxlen_floor.max(frame.maxlen_ceiling) > Some(LIVE_FRAMES_MAX) {
                return Err(EngineError::invalid_input(format!(
                    "maxlen_floor, maxlen_ceiling: must be at most {LIVE_FRAMES_MAX}"
                )));
            }
            bytes += payload.len();
            payloads.push(payload);
        }

        check_size("frames", bytes, BYTES_MAX)?;
        Ok(payloads)
    }

    /// Hashes every part of the frames that readers can see.
    fn digest(&self, payloads: &[Vec<u8>]) -> AppendDigest {
        let parts = self.frames.iter().zip(payloads).flat_map(|(frame, payload)| {
            let correlation_id = frame.correlation_id.as_deref().unwrap_or_default();
            [&payload[..], frame.type_name().as_bytes(), correlation_id.as_bytes(), frame.mode.as_str().as_bytes()]
        });
        AppendDigest(parts.fold(0, |sum, part| fnv1a64(&(sum ^ fnv1a64(part)).to_be_bytes())))
    }

    /// Returns the execution if the caller holds its lease. The errors of the lease check become those of streams.
    fn held(&self, view: &mut View<'_>, context: &Context) -> Result<Arc<Execution>, Rejection> {
        let id = self.execution_id;
        let fence = self.fence.into();
        let held = fencing::validate(view, context, id, &fence, &Source::LeaseHolder, OnExpiry::Report);
        held.map(|held| held.execution).map_err(|rejection| match rejection.error {
            EngineError::Contention { .. } => StateKind::StreamClosed.into(),
            EngineError::State { .. } => StateKind::StaleOwnerCannotAppend.into(),
            _ => rejection,
        })
    }

    /// Folds the patches among the frames into the summary, and returns its version.
    fn summarize(
        &self,
        view: &mut View<'_>,
        stream: StreamId,
        payloads: &[Vec<u8>],
        now: TimestampMs,
    ) -> Result<Option<u64>, EngineError> {
        let mut patches = Vec::new();
        for (frame, payload) in self.frames.iter().zip(payloads).filter(|(frame, _)| frame.mode == StreamMode::Summary)
        {
            if frame.patch_kind.as_ref().is_some_and(|kind| kind != PATCH_KIND) {
                return Err(EngineError::invalid_input(format!("patch_kind: only {PATCH_KIND} is supported")));
            }
            patches.push(payload.as_slice());
        }
        if patches.is_empty() {
            return Ok(None);
        }

        let before = view.named::<StreamSummary>(&stream.key(RecordKind::StreamSummary));
        let summary = before.unwrap_or_else(|| Arc::new(StreamSummary::new(stream, now))).patched(&patches, now)?;
        let version = summary.version;
        view.put_named(summary);
        Ok(Some(version))
    }
}

impl ExecutionRule for AppendFrame {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<AppendFrameOutcome, Rejection> {
        let payloads = self.payloads()?;
        let execution = self.held(view, context)?;

        // Load the stream's head, or start a new one.
        let stream = StreamId { execution_id: execution.id, attempt_index: execution.current_attempt_index() };
        let head = if execution.has_stream() {
            view.named::<StreamHead>(&stream.key(RecordKind::StreamHead))
        } else {
            // This is the execution's first append, so there is no head to load.
            let mut next = (*execution).clone();
            next.extras.change(|extras| extras.has_stream = true);
            next.last_mutation_at = context.now;
            view.put_execution(Arc::new(next));
            None
        };
        let mut head = head.map_or_else(|| StreamHead::new(stream), Arc::unwrap_or_clone);

        // A retry returns the first call's outcome. Sequence numbers are only compared within one lease.
        let digest = self.sequence.map(|_| self.digest(&payloads));
        // `numbered` holds the lease epoch, the sequence number, the last frame id and the summary version of the
        // last append that had a sequence number.
        if let Some((epoch, last, ..)) = head.numbered
            && (epoch, Some(last)) == (self.fence.lease_epoch, self.sequence)
            && head.extensions.get::<AppendDigest>()?.is_some_and(|stored| Some(stored) != digest)
        {
            let detail = format!("sequence: {last} was used for other frames; give each append a higher number");
            return Err(EngineError::invalid_input(detail).into());
        }
        if let (Some(sequence), Some((epoch, last, id, version))) = (self.sequence, head.numbered)
            && epoch == self.fence.lease_epoch
        {
            if sequence == last {
                return Ok(outcome(id, version));
            }
            if sequence < last {
                return Err(EngineError::invalid_input(format!(
                    "sequence: {sequence} is lower than the previous number, {last}; give each append a higher number"
                ))
                .into());
            }
        }

        // Apply the patches to the summary, and store the frames.
        let version = self.summarize(view, stream, &payloads, context.now)?;
        let policy = execution.spec.policy.as_ref().and_then(|policy| policy.stream_policy.as_ref());
        let maxlen = policy.map(|policy| policy.retention_maxlen).filter(|maxlen| *maxlen > 0);
        for (frame, payload) in self.frames.iter().zip(payloads) {
            view.put_new(Arc::new(head.push(frame, payload, maxlen, context.now)?).into_record());
        }

        // Delete old frames. Each mode has its own *track*, which numbers its frames. Those from `stored` up to `first`
        // are trimmed but not yet deleted.
        for (mode, track) in StreamMode::ALL.iter().zip(&mut head.tracks) {
            let until = track.first.min(track.stored + DELETES_MAX);
            for position in std::mem::replace(&mut track.stored, until)..until {
                view.delete_unread(Arc::new(StoredFrame::empty(stream, *mode, position)).into_record());
            }
        }

        // Remember this append, so that a retry is recognised.
        let id = head.last_id();
        if let Some(sequence) = self.sequence {
            head.numbered = Some((self.fence.lease_epoch, sequence, id, version));
        }
        if let Some(digest) = digest {
            head.extensions.set(&digest)?;
        }
        view.put_new(Arc::new(head).into_record());
        Ok(outcome(id, version))
    }
}
