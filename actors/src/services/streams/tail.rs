//! Tails a stream: reads the store until it has caught up, and then receives new frames from the owner's buffer.
//!
//! The node that owns the partition copies each committed [frame](super) to an in-memory buffer (`shared/tails.rs`), so
//! a reader that keeps up needs no reads of the store. The buffer's *version* changes after anything that its frames do
//! not show, such as the end of the attempt. The tail then reads the store again.

use super::page::{self, Page, Query};
use crate::engine::EngineHandle;
use crate::shared::tails::TailPermit;
use leasehold_contract::EngineResult;
use leasehold_core::stream::{FrameId, StoredFrame};
use std::sync::Arc;

pub(super) struct Tail {
    pub engine: EngineHandle,
    pub query: Query,
    /// This tail's registration with the buffer.
    permit: TailPermit,
    /// The version of the buffer and the number of the newest frame, while the tail has caught up.
    caught_up: Option<(u64, u64)>,
    /// The version of the buffer at which this node last owned the partition.
    owned_at: Option<u64>,
}

impl Tail {
    pub fn open(engine: &EngineHandle, query: Query) -> EngineResult<Self> {
        let permit = engine.env.tails.open(query.stream.execution_id)?;
        Ok(Self { engine: engine.clone(), query, permit, caught_up: None, owned_at: None })
    }

    /// Moves to the beginning of the next attempt.
    pub fn next_attempt(&mut self) {
        self.query.stream.attempt_index = self.query.stream.attempt_index.next();
        self.query.from = FrameId::default();
        self.look_again();
    }

    /// Makes the next call of [`Self::next`] read the store, instead of waiting for new frames.
    pub fn look_again(&mut self) {
        self.caught_up = None;
    }

    /// Waits for the frames after number `seen`. Returns `None` if they must be read from the store instead.
    async fn pushed(&mut self, version: u64, seen: u64) -> EngineResult<Option<Vec<Arc<StoredFrame>>>> {
        let id = self.query.stream.execution_id;
        if self.owned_at != Some(version) && id.partition() < self.engine.partition_count() {
            // This call is only a ping. A response proves that the partition's actor runs here, and if that actor stops
            // later, the version changes.
            self.engine.router.lease_expires_here(id).await?;
            self.owned_at = Some(version);
        }
        Ok(self.permit.pushed(version, self.query.stream, seen).await)
    }

    /// Returns the next page, which may be empty. A tail that has caught up first waits for a change.
    pub async fn next(&mut self) -> EngineResult<Page> {
        let (version, page) = if let Some((version, seen)) = self.caught_up.take()
            && let Some(mut frames) = self.pushed(version, seen).await?
        {
            let last_id = frames.last().map_or_default(|frame| frame.id);
            frames.retain(|frame| self.query.shows(frame.mode) && frame.id >= self.query.from);
            let has_more = frames.len() > self.query.limit;
            frames.truncate(self.query.limit);
            (version, Page { frames, has_more, last_id, ..Page::default() })
        } else {
            let _permit = self.engine.env.tails.catch_up(&*self.engine.env.clock).await?;
            (self.permit.version(), page::read(&self.engine, &self.query).await?)
        };

        self.caught_up = (!page.has_more).then_some((version, page.last_id.seq));
        if let Some(last) = page.frames.last() {
            self.query.from = last.id.successor();
        }
        Ok(page)
    }
}
