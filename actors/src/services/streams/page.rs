//! Reads a page of an attempt's [frames](super) from the store.
//!
//! Each mode of a stream, such as durable or best-effort, stores its frames under its own consecutive numbers, called
//! places. Frame ids are ordered across all modes, so a page merges the modes by id.
//!
//! The stream's `StreamHead`, which summarises it, is read in one snapshot with the attempt, which says whether the
//! stream is closed. Frames never change, so later loads agree with that snapshot, except that trimmed frames are
//! absent.
//!
//! The head has one track of counters for each mode. A `Run` here is the unread frames of one mode, and not a run of a
//! handler.

use crate::engine::EngineHandle;
use leasehold_contract::{EngineResult, FrameVisibility, StreamFrames};
use leasehold_core::record::{AttemptKey, Execution, Kinded, Named, Record, RecordKey};
use leasehold_core::stream::{Closure, FrameId, StoredFrame, StreamHead, StreamId, StreamMode};
use leasehold_core::time::Rfc3339;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// The most frames and bytes of one load.
const LOAD_FRAMES: usize = 256;
const LOAD_BYTES: usize = 512 << 10;

/// The number of frames that `seek` loads in each round of its search.
const PROBES: u64 = 8;

/// The frames that a reader wants. Both ends are included.
pub(super) struct Query {
    pub stream: StreamId,
    pub from: FrameId,
    pub to: FrameId,
    pub visibility: FrameVisibility,
    pub limit: usize,
    pub bytes: usize,
}

impl Query {
    pub fn shows(&self, mode: StreamMode) -> bool {
        self.visibility == FrameVisibility::All || mode != StreamMode::BestEffort
    }
}

/// Frames, with the state of their stream.
#[derive(Default)]
pub(super) struct Page {
    pub frames: Vec<Arc<StoredFrame>>,
    pub has_more: bool,
    /// The id of the stream's newest frame.
    pub last_id: FrameId,
    /// When and why the stream was closed, once its attempt has ended.
    pub closure: Option<Closure>,
    /// The execution. It is absent if the frames came from the owner's buffer instead of the store (see `tail.rs`).
    pub execution: Option<Arc<Execution>>,
}

impl Page {
    /// Converts the page to a response.
    pub fn shown(&self) -> StreamFrames {
        let fenced = self.closure.is_some_and(Closure::is_fenced);
        let mut shown = StreamFrames::default();
        shown.frames = self.frames.iter().map(|frame| frame.shown(fenced)).collect();
        shown.has_more = self.has_more;
        (shown.closed_at, shown.closed_reason) = self.closure.map(|closed| (Rfc3339(closed.at), closed.reason)).unzip();
        shown
    }
}

async fn load(engine: &EngineHandle, stream: StreamId, keys: &[RecordKey]) -> EngineResult<Vec<Option<Record>>> {
    let loaded = engine.env.backend.load(stream.execution_id.home(), keys, &[]).await;
    Ok(loaded.map_err(engine.store_failed("read_stream"))?.records)
}

/// Loads one record of a stream, which `T` selects: its head or its summary document.
///
/// Also returns a page without frames, which has the execution and says whether the stream is closed.
pub(super) async fn open<T: Kinded>(engine: &EngineHandle, stream: StreamId) -> EngineResult<(Option<Arc<T>>, Page)> {
    if stream.execution_id.partition() >= engine.partition_count() {
        return Ok((None, Page::default()));
    }
    let attempt = AttemptKey { execution: stream.execution_id.uuid(), index: stream.attempt_index };
    let keys = [RecordKey::Execution(attempt.execution), RecordKey::Attempt(attempt), stream.key(T::KEPT)];
    let records = load(engine, stream, &keys).await?;
    let [Some(Record::Execution(execution)), earlier, record] = records.as_slice() else {
        return Ok((None, Page::default()));
    };
    if execution.is_being_removed() {
        return Ok((None, Page::default()));
    }

    // A stream is closed if its attempt has ended. Only earlier attempts have a record of their own.
    let closure = match earlier {
        Some(Record::Attempt(attempt)) => Closure::of_ended(attempt),
        _ => Closure::of_current(execution).filter(|_| execution.current_attempt_index() == stream.attempt_index),
    };
    Ok((
        record.as_ref().and_then(Record::named),
        Page { closure, execution: Some(execution.clone()), ..Page::default() },
    ))
}

/// The unread frames of one mode.
struct Run {
    mode: StreamMode,
    places: Range<u64>,
    loaded: VecDeque<Arc<StoredFrame>>,
}

/// Reads the frames that the query asks for, oldest first, until the page has its limit of frames or bytes.
pub(super) async fn read(engine: &EngineHandle, query: &Query) -> EngineResult<Page> {
    let (head, mut page) = open::<StreamHead>(engine, query.stream).await?;
    let Some(head) = head else { return Ok(page) };
    page.last_id = head.last_id();

    let mut runs = Vec::new();
    let mut bytes = 0;
    for &mode in StreamMode::ALL {
        if query.shows(mode) && head.tracks[mode as usize].last_id >= query.from {
            runs.push(Run { mode, places: seek(engine, &head, mode, query.from).await?, loaded: VecDeque::new() });
        }
    }

    loop {
        // The merge needs the next frame of each mode. `weight_max`, the size of a mode's largest frame, bounds each
        // load.
        for Run { mode, places, loaded } in &mut runs {
            while loaded.is_empty() && places.start < places.end {
                let fitting = LOAD_BYTES / head.tracks[*mode as usize].weight_max.max(1) as usize;
                let count = fitting.clamp(1, LOAD_FRAMES).min(query.limit + 1 - page.frames.len());
                let keys: Vec<_> =
                    places.by_ref().take(count).map(|place| head.stream.frame_key(*mode, place)).collect();
                let records = load(engine, head.stream, &keys).await?;
                loaded.extend(records.iter().flatten().filter_map(Record::named::<StoredFrame>));
            }
        }

        // Move the frame with the lowest id to the page.
        let oldest = runs.iter_mut().min_by_key(|run| run.loaded.front().map_or(FrameId::MAX, |frame| frame.id));
        let Some(frame) = oldest.and_then(|run| run.loaded.pop_front()).filter(|frame| frame.id <= query.to) else {
            return Ok(page);
        };
        if page.frames.len() == query.limit || bytes >= query.bytes {
            return Ok(Page { has_more: true, ..page });
        }
        bytes += frame.weight();
        page.frames.push(frame);
    }
}

/// Returns the places of a mode's frames with the id `from` or later. It tries a guess first, and then narrows the
/// range by loading several frames at once.
async fn seek(engine: &EngineHandle, head: &StreamHead, mode: StreamMode, from: FrameId) -> EngineResult<Range<u64>> {
    let visible = head.visible(mode, engine.env.time.now());
    // No frame has a lower id, so the reader wants all of them.
    if from.ms == 0 && from.seq <= 1 {
        return Ok(visible);
    }

    // Count back from this mode's end by the number of frames from `from` to the stream's newest. The guess is exact if
    // no frame of another mode follows `from`.
    let guess = visible.end.saturating_sub((head.last_id().seq + 1).saturating_sub(from.seq)).max(visible.start);
    let mut low = visible.start;
    let mut high = visible.end;
    let mut probes: Vec<_> = (guess.saturating_sub(1).max(low)..high.min(guess + 1)).collect();
    while low < high {
        let keys: Vec<_> = probes.iter().map(|place| head.stream.frame_key(mode, *place)).collect();
        let records = load(engine, head.stream, &keys).await?;
        for (place, record) in probes.into_iter().zip(records) {
            if record.and_then(|record| record.named::<StoredFrame>()).is_some_and(|frame| frame.id >= from) {
                high = place;
                break;
            }
            low = place + 1;
        }
        probes = (1..=PROBES).map(|step| low + (high - low) * step / (PROBES + 1)).collect();
        probes.dedup();
    }
    Ok(low..visible.end)
}
