//! Defines a frame of an attempt's [output stream](crate::stream): as a worker sends it, as a store keeps it and as a
//! reader sees it.
//!
//! A frame's mode says how long it is kept, and each mode numbers its own frames. One mode makes the frame a patch of
//! the attempt's summary, a JSON object that holds its accumulated output.

use super::cursor::FrameId;
use crate::error::EngineError;
use crate::ids::{AttemptIndex, ExecutionId};
use crate::record::{Named, RecordKey, RecordKind};
use crate::state::wire_enum;
use crate::time::TimestampMs;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The largest payload of a frame.
pub const FRAME_BYTES_MAX: usize = 65_536;

wire_enum!(
    /// The rule by which a frame is kept.
    #[derive(Default)]
    StreamMode {
        /// Kept up to about 256 MiB for each attempt, or up to the policy's `retention_maxlen`.
        #[default]
        Durable = "durable",
        /// A merge patch of the summary. The newest 64 are kept as frames.
        Summary = "summary",
        /// Kept for about twice its ttl at the stream's rate.
        BestEffort = "best_effort",
    }
);

wire_enum!(
    /// The class of a frame. It names the type of a frame that has none.
    #[derive(Default)]
    FrameKind {
        /// Ordinary output.
        #[default]
        Stdout = "stdout",
        /// Diagnostic output.
        Stderr = "stderr",
        /// A structured event.
        Event = "event",
        /// Binary data.
        Blob = "blob",
    }
);

wire_enum!(
    /// The way in which a text carries bytes.
    #[derive(Default)]
    FrameEncoding {
        /// The text is the bytes.
        #[default]
        Utf8 = "utf8",
        /// Standard base64 with padding.
        Base64 = "base64",
    }
);

impl FrameEncoding {
    /// Returns bytes as text, in base64 unless they are UTF-8.
    pub fn spell(bytes: &[u8]) -> (String, Self) {
        match std::str::from_utf8(bytes) {
            Ok(text) => (text.to_owned(), Self::Utf8),
            Err(_) => (STANDARD.encode(bytes), Self::Base64),
        }
    }

    /// Returns the bytes that a text carries.
    pub fn bytes(self, text: &str) -> Result<Vec<u8>, EngineError> {
        match self {
            Self::Utf8 => Ok(text.into()),
            Self::Base64 => STANDARD
                .decode(text)
                .map_err(|error| EngineError::invalid_input(format!("payload: not base64: {error}"))),
        }
    }
}

/// A piece of output to append.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Frame {
    /// The content, at most 65,536 bytes after decoding.
    pub payload: String,
    /// The encoding of `payload`. The default is `utf8`.
    #[serde(default)]
    pub encoding: FrameEncoding,
    /// The class. The default is `stdout`.
    #[serde(default)]
    pub kind: FrameKind,
    /// A label of at most 256 bytes. The default is the kind.
    pub frame_type: Option<String>,
    /// A second label of at most 256 bytes.
    pub correlation_id: Option<String>,
    /// The rule by which it is kept. The default is `durable`.
    #[serde(default)]
    pub mode: StreamMode,
    /// The format of a summary's patch. Only `json-merge-patch` exists.
    pub patch_kind: Option<String>,
    /// The time for which a best-effort frame matters, 30,000 by default. Frames are kept for about twice as long,
    /// estimated from the rate of writing. A stream with only such frames appears empty after twice this time without a
    /// write.
    pub ttl_ms: Option<u32>,
    /// The fewest best-effort frames to keep, at most 65,536. The default is 64.
    pub maxlen_floor: Option<u32>,
    /// The most best-effort frames to keep, at most 65,536. The default is 16,384.
    pub maxlen_ceiling: Option<u32>,
    /// The weight of the latest interval in the measured rate. The default is 0.2.
    pub ema_alpha: Option<f64>,
}

impl Frame {
    /// Makes a durable frame of text or any other bytes.
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        let (payload, encoding) = FrameEncoding::spell(bytes.as_ref());
        Self { payload, encoding, ..Self::default() }
    }

    /// Makes a merge patch of the attempt's summary.
    pub fn summary(patch: &serde_json::Value) -> Self {
        Self { payload: patch.to_string(), kind: FrameKind::Event, mode: StreamMode::Summary, ..Self::default() }
    }

    /// Keeps the frame only for readers that are at most about `ttl_ms` behind.
    pub fn best_effort(self, ttl_ms: u32) -> Self {
        Self { mode: StreamMode::BestEffort, ttl_ms: Some(ttl_ms), ..self }
    }

    /// Sets the type.
    pub fn of_type(self, frame_type: impl Into<String>) -> Self {
        Self { frame_type: Some(frame_type.into()), ..self }
    }

    /// Returns the type that readers see.
    pub(crate) fn type_name(&self) -> &str {
        self.frame_type.as_deref().filter(|name| !name.is_empty()).unwrap_or(self.kind.as_str())
    }

    /// Returns the ttl of a best-effort frame.
    pub(crate) fn live_ms(&self) -> Option<u32> {
        (self.mode == StreamMode::BestEffort).then_some(self.ttl_ms.unwrap_or(30_000))
    }
}

impl<T: AsRef<[u8]>> From<T> for Frame {
    fn from(bytes: T) -> Self {
        Self::new(bytes)
    }
}

/// Names the stream of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, bincode::Encode, bincode::Decode)]
pub struct StreamId {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The attempt.
    pub attempt_index: AttemptIndex,
}

impl StreamId {
    /// Returns the key of the stream's record of this kind: its counters (`StreamHead`) or its summary.
    pub fn key(self, kind: RecordKind) -> RecordKey {
        kind.key(&[self.execution_id.uuid().as_bytes(), &self.attempt_index.0.to_be_bytes()])
    }

    /// Returns the key of a frame.
    pub fn frame_key(self, mode: StreamMode, place: u64) -> RecordKey {
        let uuid = self.execution_id.uuid();
        let attempt = self.attempt_index.0.to_be_bytes();
        RecordKind::StoredFrame.key(&[uuid.as_bytes(), &attempt, &[mode as u8], &place.to_be_bytes()])
    }
}

/// The record of a frame. It never changes.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct StoredFrame {
    /// Its stream.
    pub stream: StreamId,
    /// Its mode.
    pub mode: StreamMode,
    /// Its number among the frames of its mode, from 0.
    pub place: u64,
    /// Its id.
    pub id: FrameId,
    /// Its type.
    pub frame_type: String,
    /// The worker's second label.
    pub correlation_id: Option<String>,
    /// The version of the summary that it made.
    pub summary_version: Option<u64>,
    /// The ttl of a best-effort frame.
    pub ttl_ms: Option<u32>,
    /// The content.
    pub payload: Vec<u8>,
}

impl Named for StoredFrame {
    fn key(&self) -> RecordKey {
        self.stream.frame_key(self.mode, self.place)
    }

    // Estimates the bytes that the frame takes in memory.
    fn weight(&self) -> usize {
        200 + self.payload.len() + self.frame_type.len() + self.correlation_id.as_ref().map_or(0, String::len)
    }

    fn stand_in(&self) -> Option<Self> {
        Some(Self::empty(self.stream, self.mode, self.place))
    }
}

impl StoredFrame {
    /// Makes a frame that has only its key.
    pub(crate) fn empty(stream: StreamId, mode: StreamMode, place: u64) -> Self {
        let (id, frame_type, payload) = Default::default();
        Self { stream, mode, place, id, frame_type, correlation_id: None, summary_version: None, ttl_ms: None, payload }
    }

    /// Returns the frame as readers see it. `fenced` is true if its attempt was cut off, so that the output is partial.
    pub fn shown(&self, fenced: bool) -> StreamFrame {
        let (payload, encoding) = FrameEncoding::spell(&self.payload);
        StreamFrame {
            id: self.id,
            attempt_index: self.stream.attempt_index,
            ts: TimestampMs(self.id.ms as i64),
            frame_type: self.frame_type.clone(),
            mode: self.mode,
            place: Some(self.place),
            fenced,
            correlation_id: self.correlation_id.clone(),
            summary_version: self.summary_version,
            ttl_ms: self.ttl_ms,
            encoding,
            payload,
        }
    }
}

/// A frame as readers see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StreamFrame {
    /// Its id.
    pub id: FrameId,
    /// The attempt that wrote it.
    pub attempt_index: AttemptIndex,
    /// The time of the append.
    pub ts: TimestampMs,
    /// Its type.
    pub frame_type: String,
    /// The rule by which it is kept.
    pub mode: StreamMode,
    /// Its number among the attempt's frames of that mode, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<u64>,
    /// True if its attempt has been cut off, so that the output is partial.
    pub fenced: bool,
    /// The worker's second label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correlation_id: Option<String>,
    /// The version of the summary that it made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary_version: Option<u64>,
    /// The ttl of a best-effort frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u32>,
    /// The encoding of `payload`: `base64` unless the bytes are UTF-8.
    pub encoding: FrameEncoding,
    /// The content.
    pub payload: String,
}

impl StreamFrame {
    /// Returns the bytes that were appended.
    pub fn bytes(&self) -> Result<Vec<u8>, EngineError> {
        self.encoding.bytes(&self.payload)
    }
}
