//! The output of an attempt: frames, their summary and the marker that closes them.
//!
//! A stream has one head and one record for each frame. Each mode numbers and trims its own frames, so that no
//! mode evicts another. The closed marker is derived from the attempt and is never stored.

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
