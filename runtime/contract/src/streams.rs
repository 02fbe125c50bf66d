//! The types of the operations that read a handler's live output.
//!
//! Each attempt has one *stream*, which consists of pieces called *frames*. A frame is stored durably, is kept only
//! briefly (best effort), or patches the attempt's *summary*, a JSON document.
//!
//! `read_stream` returns a range of an attempt's frames, and `tail_stream` waits for new ones. `follow_execution`
//! delivers the frames of all attempts, and then the execution's outcome.

use crate::feed::{Feed, Resumable};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::state::PublicState;
use leasehold_core::stream::{PATCH_KIND, StreamSummary};
use leasehold_core::time::Rfc3339;
use serde::ser::{Error as _, SerializeStruct};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use leasehold_core::stream::{
    FRAME_BYTES_MAX, Frame, FrameEncoding, FrameId, FrameKind, NULL_SENTINEL, StreamCloseReason, StreamCursor,
    StreamFrame, StreamMode,
};

/// The most frames of one read.
pub const STREAM_READ_MAX: u32 = 10_000;

/// The longest wait of `tail_stream`.
pub const TAIL_BLOCK_MS_MAX: u64 = 30_000;

/// The frames that a reader wants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FrameVisibility {
    /// Every frame.
    #[default]
    #[serde(alias = "")]
    All,
    /// Durable frames and patches of the summary.
    ExcludeBestEffort,
}

/// Arguments of `read_stream`. Refused with `invalid_input` and with `resource_exhausted` of `stream_ops`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReadStream {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The attempt, from 0.
    pub attempt_index: u32,
    /// The first position, included. The default is `start`.
    pub from: Option<StreamCursor>,
    /// The last position, included. The default is `end`.
    pub to: Option<StreamCursor>,
    /// The most frames, from 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
    /// The frames to return. The default is `all`.
    pub visibility: Option<FrameVisibility>,
}

impl ReadStream {
    /// Reads the first page of a stream.
    pub const fn new(execution_id: ExecutionId, attempt_index: u32) -> Self {
        Self { execution_id, attempt_index, from: None, to: None, limit: None, visibility: None }
    }
}

/// Arguments of `tail_stream`. Refused with `invalid_input` and with `resource_exhausted` of `stream_tails`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TailStream {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The attempt, from 0.
    pub attempt_index: u32,
    /// The id of the last frame seen. The default is `0-0`, the beginning.
    pub after: Option<StreamCursor>,
    /// The longest wait for a frame, at most 30 seconds. The default is no wait.
    pub block_ms: Option<u64>,
    /// The most frames, from 1 to 10,000. The default is 50.
    pub limit: Option<u32>,
    /// The frames to return. The default is `all`.
    pub visibility: Option<FrameVisibility>,
}

impl TailStream {
    /// Tails from the beginning, without waiting.
    pub const fn new(execution_id: ExecutionId, attempt_index: u32) -> Self {
        Self { execution_id, attempt_index, after: None, block_ms: None, limit: None, visibility: None }
    }
}

/// A page of a stream. A reader has everything once `closed_at` is set and `has_more` is false.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StreamFrames {
    /// The frames, oldest first. A page ends early after about 4 MiB.
    pub frames: Vec<StreamFrame>,
    /// True if the range has frames after this page.
    pub has_more: bool,
    /// When the stream stopped accepting frames.
    pub closed_at: Option<Rfc3339>,
    /// The reason for closing.
    pub closed_reason: Option<StreamCloseReason>,
}

/// Arguments of `read_summary`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReadSummary {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The attempt, from 0.
    pub attempt_index: u32,
}

impl ReadSummary {
    /// Names the summary of an attempt.
    pub const fn new(execution_id: ExecutionId, attempt_index: u32) -> Self {
        Self { execution_id, attempt_index }
    }
}

/// Outcome of `read_summary`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SummaryRead {
    /// The summary. It is absent before the first patch.
    pub summary: Option<SummaryDocument>,
    /// True if the attempt has been cut off.
    pub fenced: bool,
}

/// The result of all patches of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SummaryDocument {
    /// A JSON object. Over HTTP its numbers have the digits of their patches.
    pub document: serde_json::Value,
    /// The text of `document`. It is present only if parsing changes a number, such as an integer beyond 64 bits.
    pub document_json: Option<String>,
    /// The number of patches so far.
    pub version: u64,
    /// The format of the patches.
    pub patch_kind: String,
    /// The time of the first patch.
    pub first_applied_at: Rfc3339,
    /// The time of the last patch.
    pub last_updated_at: Rfc3339,
}

impl SummaryDocument {
    /// Reads a summary's record.
    pub fn of(summary: &StreamSummary) -> crate::EngineResult<Self> {
        let document = serde_json::Value::from(summary.parsed()?);
        let rewritten = document.to_string();
        Ok(Self {
            document,
            document_json: (rewritten != summary.document).then(|| summary.document.clone()),
            version: summary.version,
            patch_kind: PATCH_KIND.to_owned(),
            first_applied_at: Rfc3339(summary.first_applied_at),
            last_updated_at: Rfc3339(summary.last_updated_at),
        })
    }
}

impl Serialize for SummaryDocument {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields =
            serializer.serialize_struct("SummaryDocument", 5 + usize::from(self.document_json.is_some()))?;
        if let Some(text) = &self.document_json {
            let exact: &serde_json::value::RawValue = serde_json::from_str(text).map_err(S::Error::custom)?;
            fields.serialize_field("document", exact)?;
            fields.serialize_field("document_json", text)?;
        } else {
            fields.serialize_field("document", &self.document)?;
        }
        fields.serialize_field("version", &self.version)?;
        fields.serialize_field("patch_kind", &self.patch_kind)?;
        fields.serialize_field("first_applied_at", &self.first_applied_at)?;
        fields.serialize_field("last_updated_at", &self.last_updated_at)?;
        fields.end()
    }
}

/// Arguments of `follow_execution`.
///
/// Refused with `invalid_input`, `execution_not_found` and `resource_exhausted` of `stream_tails`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FollowExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The cursor of the last item seen, `<attempt>:<ms>-<seq>`. The default is `0:0-0`, the beginning.
    pub cursor: Option<String>,
}

impl FollowExecution {
    /// Follows from the first attempt.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id, cursor: None }
    }
}

impl Resumable<Followed> for FollowExecution {
    fn id(item: &Followed) -> Option<String> {
        Some(item.cursor.clone())
    }

    fn resume(&mut self, id: &str) -> crate::EngineResult<()> {
        self.cursor = Some(id.to_owned());
        Ok(())
    }
}

/// Outcome of `follow_execution`.
pub type FollowFeed = Feed<Followed>;

/// An item of `follow_execution` with its position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Followed {
    /// The cursor that resumes after this item.
    pub cursor: String,
    /// The item.
    #[serde(flatten)]
    pub item: FollowItem,
}

/// A piece of an execution's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
#[non_exhaustive]
pub enum FollowItem {
    /// A frame. Its `place` numbers the frames from 0, separately for each attempt and mode.
    ///
    /// When a step is retried, a frame with the `frame_type` `step_retry` tells readers to discard the step's earlier
    /// frames. A stream keeps its newest 256 MiB or so of durable frames, unless the policy sets
    /// `stream_policy.retention_maxlen`.
    Frame(StreamFrame),
    /// Frames that were trimmed before the reader reached them.
    Skipped {
        /// Their number.
        count: u64,
    },
    /// The end of an attempt that wrote frames. Later frames belong to a new attempt.
    Closed {
        /// The attempt.
        attempt_index: AttemptIndex,
        /// The reason.
        reason: StreamCloseReason,
        /// True if the attempt was cut off. This marks all its frames.
        fenced: bool,
    },
    /// The end of the execution. It is the last item.
    Ended(FollowEnd),
}

/// The outcome of a followed execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FollowEnd {
    /// The state in which it ended.
    pub public_state: PublicState,
    /// The result, if it has one.
    pub result: Option<String>,
    /// The encoding of `result`: `base64` unless the bytes are UTF-8.
    pub encoding: FrameEncoding,
    /// The reason why it did not complete.
    pub failure_reason: Option<String>,
    /// True if the execution was erased, so that its frames and its result are gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub erased: bool,
}

impl FollowEnd {
    /// Describes an end.
    pub fn new(public_state: PublicState, result: Option<&[u8]>, failure_reason: Option<String>) -> Self {
        let (result, encoding) = result.map(FrameEncoding::spell).unzip();
        Self { public_state, result, encoding: encoding.unwrap_or_default(), failure_reason, erased: false }
    }
}
