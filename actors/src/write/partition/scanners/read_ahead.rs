//! Reads the next ready executions after a claim that has missed the cache, so that later claims wait for no load.
//!
//! The results go into `generation.backlog`, which has one buffer for each [group](leasehold_backend::ReadyGroup) and
//! is separate from the record cache. An execution moves from there into the cache when a claim chooses it.
//!
//! The [window](crate::write::partition::scanners::window) of the group's queue says which executions are next.

use super::backlog::Read;
use super::ready::group_of;
use super::window::Window;
use crate::write::partition::PartitionMsg;
use crate::write::partition::commit::weight;
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;
use leasehold_backend::{Loaded, ReadyGroup, StoreResult, Wanted};
use leasehold_core::codec;
use leasehold_core::record::{BlobKey, BlobKind, Record, RecordKey};
use std::sync::Arc;
use uuid::Uuid;

/// The maximum number of executions to read ahead in one group.
const DEPTH_MAX: usize = 128;

/// A payload larger than this multiple of the usual execution size is not read ahead.
const OUTLIER_FACTOR: usize = 4;

const fn payload_of(execution: Uuid) -> BlobKey {
    BlobKey { execution, kind: BlobKind::Payload }
}

impl State {
    fn is_cached(&self, id: Uuid) -> bool {
        self.generation.cache.knows_blob(&payload_of(id)) && self.generation.cache.knows(&RecordKey::Execution(id))
    }

    /// Truncates the candidates so that their missing payloads fit into one load.
    pub(crate) fn fit_into_load(&self, candidates: &mut Vec<Uuid>) {
        let most = self.env.loads.blobs_max();
        if candidates.len() > most {
            let mut missing = candidates.iter().enumerate().filter(|(_, id)| !self.is_cached(**id));
            let count = missing.nth(most).map_or(candidates.len(), |(index, _)| index);
            candidates.truncate(count);
        }
    }

    /// Brings the record and the payload of a candidate into the cache. Returns true if its claim must wait.
    pub(crate) fn want_candidate(&mut self, id: Uuid) -> bool {
        if self.is_cached(id) {
            return false;
        }

        // Remember the cache miss, so that `read_ahead` acts after this claim.
        self.generation.backlog.is_needed = true;
        // A read-ahead is already fetching it. Wait for that read, and move it ahead of other background reads.
        if self.generation.backlog.get(id).is_some_and(|item| matches!(item.read, Read::Coming(_))) {
            self.env.prioritise_loads(self.partition);
            return true;
        }

        let key = RecordKey::Execution(id);
        let payload = payload_of(id);
        // Ignore the buffered copy if a load is pending. The record could otherwise change before that load returns,
        // and the result would bring the old version back.
        if let Some(item) = self.generation.backlog.take(id).filter(|_| !self.generation.loads.awaits(&key, &payload)) {
            if let Some(Ok(execution)) = item.record.as_deref().map(codec::decode) {
                self.generation.cache.loaded(key.clone(), Some(Record::Execution(Arc::new(execution))));
            }
            if item.payload.is_some() {
                self.generation.cache.loaded_blob(payload, item.payload);
            }
        }

        // `want` requests a load, and returns true, if the record is still not cached.
        let lacks_record = self.want(&[key]);
        // An execution that is known not to exist has no payload to wait for.
        let lacks_payload = !self.generation.cache.knows_blob(&payload)
            && (lacks_record || self.generation.cache.execution(id).is_some());
        if lacks_payload {
            self.generation.loads.want_blob(payload);
        }
        lacks_record || lacks_payload
    }

    /// Reads ahead in a claim's group if the claim missed the cache. The claimed executions provide the size estimate.
    pub(crate) fn read_ahead(&mut self, claimed: &[Uuid]) {
        if !std::mem::take(&mut self.generation.backlog.is_needed) {
            return;
        }

        let Some(sample) = claimed.iter().find_map(|id| self.generation.cache.execution(*id)) else { return };
        let Ok(record) = codec::encode(&**sample) else { return };
        let payloads: usize = claimed.iter().map(|id| weight::of_blob(self.generation.cache.payload(*id))).sum();
        let group = group_of(sample);
        let bytes = record.len() + payloads / claimed.len();
        self.read_next(&group, bytes);

        // Claims have reached this partition, so they will soon reach others. Spare a slow store the extra reads.
        // `note_use` returns true at most once for each window.
        let is_first_claim = self.generation.ready.window_mut(&group).is_some_and(Window::note_use);
        if is_first_claim && !self.env.loads.allowance.is_reduced() {
            self.dispatcher.announce_upcoming(group, bytes);
        }
    }

    /// Reads what the first claims of a group will need, if its window has only had its short first scan.
    pub(crate) fn prepare_for_claims(&mut self, group: &ReadyGroup, bytes: usize) {
        // `end_preview` lets the window scan further, and returns true at most once.
        if self.serves() && self.generation.ready.window_mut(group).is_some_and(Window::end_preview) {
            self.want(&[RecordKey::Lane(group.lane_id.clone())]);
            self.read_next(group, bytes);
        }
    }

    /// Reads the next executions of a group. `bytes` is the estimated size of each.
    pub(crate) fn read_next(&mut self, group: &ReadyGroup, bytes: usize) {
        // `share` is the size of this group's buffer in bytes, and `allowance` the current size limit of one load.
        // Leave half of the buffer for scanned records further back in the queue.
        let room = (self.generation.backlog.share() / 2).min(self.env.loads.allowance.size());
        let depth = (room / bytes).min(DEPTH_MAX);

        let mut unasked = Vec::new();
        let mut is_urgent = false;
        for (index, (rank, id)) in self.generation.ready.unreserved(group).take(depth).enumerate() {
            let read = self.generation.backlog.get(id).map_or(Read::Unasked, |item| item.read);
            if read != Read::Ended && !self.is_cached(id) {
                is_urgent |= index < depth.div_ceil(2).min(self.env.options.claim_batch as usize);
                unasked.extend((read == Read::Unasked).then_some((rank, id)));
            }
        }

        // Read in batches of at least a third of the depth, unless the next claim needs one of these executions.
        if !unasked.is_empty() && (is_urgent || unasked.len() >= depth / 3) {
            self.begin_read(group, &unasked, bytes);
        }
        if is_urgent {
            self.env.prioritise_loads(self.partition);
        }
    }

    /// Reads only what the cache lacks. Uncached records have no staged changes, so the store has their current
    /// version.
    fn begin_read(&mut self, group: &ReadyGroup, positions: &[(i64, Uuid)], bytes: usize) {
        let Some(number) = self.generation.backlog.begin_read(group, positions, bytes, self.env.clock.monotonic())
        else {
            return;
        };

        let ids = || positions.iter().map(|(_, id)| *id);
        let keys = ids().filter(|id| self.generation.backlog.get(*id).is_some_and(|item| item.record.is_none()));
        let keys = keys.map(RecordKey::Execution).filter(|key| !self.generation.cache.knows(key)).collect();
        let blobs = ids().map(payload_of).filter(|key| !self.generation.cache.knows_blob(key)).collect();

        let myself = self.myself.clone();
        let mut wanted = Wanted::new(self.partition, keys, blobs);
        // Skip unusually large payloads, which would push many others out of the buffer.
        wanted.blob_bytes_max = Some(OUTLIER_FACTOR * bytes);
        let done = move |wanted, result| drop(myself.cast(PartitionMsg::ReadAhead { number, wanted, result }));
        self.env.load_ahead(wanted, Box::new(done));
    }

    /// Buffers the result of a read-ahead, and resumes the claims that may have waited for it.
    pub(crate) fn read_ended(&mut self, number: u64, wanted: &Wanted, result: StoreResult<Loaded>) {
        // After a failure, the claims load their own records and report the error if it persists.
        let loaded = result.inspect_err(|error| tracing::debug!(%error, "a read ahead failed")).unwrap_or_default();
        self.generation.backlog.end_read(number, wanted, loaded);

        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Claim(request, sink, chosen) if self.serves() && !chosen.is_empty() => {
                    self.claim_candidates(request, sink, chosen);
                }
                other => self.parked.push_back(other),
            }
        }
    }
}
