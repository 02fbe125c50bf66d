//! Counts the frames of an attempt's [output stream](crate::stream), and decides which are kept, so that a stream
//! cannot grow without bound.
//!
//! Each [mode](crate::stream) has its own `Track`, which numbers its frames from 0. That number is a frame's *place*.
//!
//! `StreamHead` is the record with those counters, and lets an append proceed without reading any frame.

use super::cursor::FrameId;
use super::frame::{Frame, StoredFrame, StreamId, StreamMode};
use crate::error::EngineError;
use crate::ids::LeaseEpoch;
use crate::record::{Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::time::TimestampMs;
use std::ops::Range;

/// The number of the newest summary patches that stay readable as frames.
const PATCHES_KEPT: u64 = 64;

/// The size up to which durable frames are kept, unless the policy gives a number. It bounds a stream that never ends.
const DURABLE_BYTES_KEPT: u64 = 256 << 20;

/// The number of durable frames that are kept whatever their size, unless the policy gives a number.
const DURABLE_FRAMES_KEPT: u64 = 10_000;

/// The total size of the durable frames that were ever appended to a stream.
#[derive(bincode::Encode, bincode::Decode)]
struct DurableBytes(u64);

impl Extension for DurableBytes {
    const TAG: u16 = Tag::DurableBytes as u16;
}

/// The frames of one mode, by their places.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Track {
    /// The place of the first frame that the store still has. The frames from here up to `first` wait for their
    /// deletion.
    pub stored: u64,
    /// The place of the first frame that readers see.
    pub first: u64,
    /// The place that the next frame gets.
    pub next: u64,
    /// The id of the newest frame.
    pub last_id: FrameId,
    /// The largest size of a frame so far, from which readers work out how many to load at once.
    pub weight_max: u32,
}

/// The counters of a stream.
#[derive(Clone, Debug, PartialEq, bincode::Encode, bincode::Decode)]
pub struct StreamHead {
    /// The stream.
    pub stream: StreamId,
    /// The frames of each mode, in the order of [`StreamMode::ALL`].
    pub tracks: [Track; 3],
    /// The average rate of best-effort frames.
    pub rate_hz: f64,
    /// The time at which the stream appears empty, if it has had only best-effort frames.
    pub expires_at: Option<TimestampMs>,
    /// The last append that had a sequence number, so that its retry gets the same response: the lease epoch, that
    /// number, the last frame's id and the summary's version.
    pub numbered: Option<(LeaseEpoch, u64, FrameId, Option<u64>)>,
    /// Its optional fields.
    pub extensions: Extensions,
}

impl Named for StreamHead {
    fn key(&self) -> RecordKey {
        self.stream.key(RecordKind::StreamHead)
    }
}

impl StreamHead {
    /// Makes the head of a stream without frames.
    pub fn new(stream: StreamId) -> Self {
        let (tracks, extensions) = Default::default();
        Self { stream, tracks, rate_hz: 0.0, expires_at: None, numbered: None, extensions }
    }

    /// Returns the id of the newest frame. Its `seq` counts all frames ever appended.
    pub fn last_id(&self) -> FrameId {
        self.tracks.iter().map(|track| track.last_id).max().unwrap_or_default()
    }

    /// Returns the places of the frames that readers see.
    pub fn visible(&self, mode: StreamMode, now: TimestampMs) -> Range<u64> {
        let track = &self.tracks[mode as usize];
        if self.expires_at.is_some_and(|at| at <= now) { track.next..track.next } else { track.first..track.next }
    }

    /// Adds a frame and returns its record. If its mode then has too many frames, the oldest are hidden.
    ///
    /// Durable frames are limited to `maxlen` frames, or by their total size if `maxlen` is `None`.
    pub(crate) fn push(
        &mut self,
        frame: &Frame,
        payload: Vec<u8>,
        maxlen: Option<u64>,
        now: TimestampMs,
    ) -> Result<StoredFrame, EngineError> {
        let last = self.last_id();
        let id = FrameId { ms: last.ms.max(now.0.max(0) as u64), seq: last.seq + 1 };

        // Best-effort frames that have expired stay hidden. The stream gets a new expiry time only if all its frames
        // are best-effort, which is so if their number (`live.end`) equals that of all frames (`last.seq`).
        let ttl_ms = frame.live_ms();
        let live = self.visible(StreamMode::BestEffort, now);
        self.tracks[StreamMode::BestEffort as usize].first = live.start;
        self.expires_at = ttl_ms.filter(|_| live.end == last.seq).map(|ttl_ms| now.plus(2 * u64::from(ttl_ms)));

        let track = self.tracks[frame.mode as usize];
        let stored = StoredFrame {
            id,
            frame_type: frame.type_name().to_owned(),
            correlation_id: frame.correlation_id.clone(),
            summary_version: (frame.mode == StreamMode::Summary).then_some(track.next + 1),
            ttl_ms,
            payload,
            ..StoredFrame::empty(self.stream, frame.mode, track.next)
        };

        // Work out how many frames of this mode to keep, and hide the older ones.
        let kept = match (ttl_ms, maxlen) {
            (Some(ttl_ms), _) => self.measure(frame, ttl_ms, id.ms),
            _ if frame.mode == StreamMode::Summary => PATCHES_KEPT,
            (None, Some(maxlen)) => maxlen,
            (None, None) => self.weigh(&stored)?,
        };
        let track = &mut self.tracks[frame.mode as usize];
        track.next += 1;
        track.first = track.first.max(track.next.saturating_sub(kept));
        track.last_id = id;
        track.weight_max = track.weight_max.max(stored.weight() as u32);
        Ok(stored)
    }

    /// Counts the size of a durable frame, and returns the number of frames to keep. The head does not know the size of
    /// each older frame, so it uses their average. That keeps all frames until their total exceeds the limit.
    fn weigh(&mut self, frame: &StoredFrame) -> Result<u64, EngineError> {
        let total = self.extensions.get::<DurableBytes>()?.map_or(0, |bytes| bytes.0) + frame.weight() as u64;
        self.extensions.set(&DurableBytes(total))?;
        let fitting = u128::from(DURABLE_BYTES_KEPT) * u128::from(frame.place + 1) / u128::from(total);
        Ok(u64::try_from(fitting).unwrap_or(u64::MAX).max(DURABLE_FRAMES_KEPT))
    }

    /// Updates the rate, and returns the number of best-effort frames to keep.
    fn measure(&mut self, frame: &Frame, ttl_ms: u32, at_ms: u64) -> u64 {
        let track = self.tracks[StreamMode::BestEffort as usize];
        if track.next > 0 {
            // The rate is an exponential moving average, in which the latest interval has the weight `alpha`.
            let alpha = frame.ema_alpha.filter(|alpha| *alpha > 0.0 && *alpha <= 1.0).unwrap_or(0.2);
            self.rate_hz = alpha * 1000.0 / (at_ms - track.last_id.ms).max(1) as f64 + (1.0 - alpha) * self.rate_hz;
        }

        // Keep the frames of twice the ttl: dividing by 500 converts milliseconds to seconds and doubles them.
        let floor = frame.maxlen_floor.unwrap_or(64).max(1);
        let ceiling = frame.maxlen_ceiling.unwrap_or(16_384).max(floor);
        ((self.rate_hz * f64::from(ttl_ms) / 500.0).ceil() as u64).clamp(floor.into(), ceiling.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{AttemptIndex, ExecutionId};

    #[test]
    fn durable_frames_are_trimmed_only_beyond_their_total_size() {
        let execution_id = ExecutionId::from_parts(0, uuid::Uuid::nil());
        let mut head = StreamHead::new(StreamId { execution_id, attempt_index: AttemptIndex(0) });
        let now = TimestampMs(0);
        let mut push = |count: u64, bytes: usize| {
            for _ in 0..count {
                head.push(&Frame::default(), vec![0; bytes], None, now).unwrap();
            }
            head.visible(StreamMode::Durable, now)
        };

        push(1, 65_536);
        assert_eq!(push(60_000, 4000), 0..60_001);
        let kept = push(20_000, 4000);
        assert!((63_000..64_000).contains(&(kept.end - kept.start)), "{kept:?}");
    }
}
