//! Defines the output stream of an attempt.
//!
//! A *frame* is one piece of output. Its *mode* says how long it is kept: durably, as a patch of the attempt's summary,
//! or only briefly (best effort). A stream has one record for each frame, and a `StreamHead` with its counters. Each
//! mode numbers and trims its own frames, so that no mode evicts another. Whether a stream is closed is derived from
//! its attempt, and is never stored.

mod closure;
mod cursor;
mod frame;
mod head;
mod summary;

pub use closure::{Closure, StreamCloseReason};
pub use cursor::{FrameId, StreamCursor};
pub use frame::{FRAME_BYTES_MAX, Frame, FrameEncoding, FrameKind, StoredFrame, StreamFrame, StreamId, StreamMode};
pub use head::{StreamHead, Track};
pub use summary::{NULL_SENTINEL, PATCH_KIND, StreamSummary};
