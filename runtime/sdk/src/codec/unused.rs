//! Deletes the large values (*objects*) in the codec's object storage to which no value in the engine refers.
//!
//! A *sweep* reads all the engine's values to find the names in use. It then marks each old unused object, by changing
//! its [note](super::notes), a small file that records that this engine owns the object. Only a later sweep deletes the
//! object, so a backup of the engine's store that was made after the mark still finds all its objects.

use super::envelope::{Codec, NAME_BYTES, Store, is_name, outage};
use super::notes::{Listed, Notes};
use super::walk::{Visitor, walk};
use bytes::Bytes;
use leasehold_contract::{Engine, EngineError, EngineResult};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::collections::BTreeSet;

const NO_IDENTITY: &str = "the engine's store has no id";

/// Collects the names of the objects to which the engine's values refer.
struct Used(BTreeSet<String>);

#[async_impl]
impl Visitor for Used {
    async fn value(&mut self, _: &str, data: Bytes) {
        // A name may be nested anywhere in a value, so take every run of bytes that has the form of one.
        let names = data.windows(NAME_BYTES).filter(|name| is_name(name));
        self.0.extend(names.map(|name| String::from_utf8_lossy(name).into_owned()));
    }
}

/// The mode of a sweep.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sweep {
    DryRun,
    Remove,
}

impl Codec {
    /// Returns the codec's object storage, or an error if it has none.
    fn objects(&self) -> EngineResult<&dyn Store> {
        let store = self.0.store.as_ref().map(|(store, _)| &**store);
        store.ok_or_else(|| {
            EngineError::invalid_input("the client's codec has no store; configure the one that your workers use")
        })
    }

    /// Makes an engine the owner of the objects that have none or that belong to a copy of its store, and counts them.
    pub(crate) async fn adopt(&self, engine: &dyn Engine) -> EngineResult<u64> {
        let store_id = engine.store_id().await?.ok_or_else(|| EngineError::invalid_input(NO_IDENTITY))?;
        let notes = Notes { store: self.objects()?, store_id: &store_id };
        let mut count = notes.take_over().await?.len() as u64;
        for (name, listed) in notes.list().await? {
            if listed.is_unowned() {
                notes.claim(&name).await?;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Marks this engine's unused objects, and deletes and returns those that were marked before `before`. A dry run
    /// changes nothing.
    pub(crate) async fn sweep(
        &self,
        engine: &dyn Engine,
        before: TimestampMs,
        mode: Sweep,
    ) -> EngineResult<Vec<String>> {
        let store = self.objects()?;
        let Some(store_id) = engine.store_id().await? else {
            tracing::warn!(
                reason = NO_IDENTITY,
                "did not delete unused payloads from the codec's store, because it is unknown which ones belong to \
                 this server"
            );
            return Ok(Vec::new());
        };
        let mut used = Used(BTreeSet::new());

        // Read everything twice, because the engine may copy a name to a place that the first pass has already read.
        for _ in 0..2 {
            walk(engine, &mut used).await?;
        }

        let sweeper = Sweeper { notes: Notes { store, store_id: &store_id }, before, mode };
        let marked = sweeper.mark(&used.0).await?;
        sweeper.remove(marked).await
    }
}

/// The two phases of a sweep, which run once the names in use are known.
struct Sweeper<'a> {
    notes: Notes<'a>,
    /// Objects and marks from after this time are left alone.
    before: TimestampMs,
    mode: Sweep,
}

impl Sweeper<'_> {
    /// Returns true if the engine has a note, and neither that nor the object is new.
    fn is_old(&self, listed: Listed) -> bool {
        listed.noted_at.is_some() && listed.noted_at.max(listed.written_at) <= Some(self.before)
    }

    /// Marks old unused objects, and clears the marks of used ones. Returns the unused objects that were already
    /// marked.
    async fn mark(&self, used: &BTreeSet<String>) -> EngineResult<Vec<String>> {
        let notes = self.notes;
        let writes = self.mode == Sweep::Remove;
        let mut marked = Vec::new();
        let mut unowned = 0_u64;
        let mut foreign = 0_u64;
        for (name, listed) in notes.list().await? {
            if listed.is_unowned() {
                // Without a note, the object may belong to any engine.
                unowned += 1;
            } else if used.contains(&name) {
                // This engine uses the object, so its note must exist and must not say `unused`.
                if writes && (listed.noted_at.is_none() || notes.is_marked(&name).await?) {
                    notes.claim(&name).await?;
                }
            } else if listed.noted_at.is_none() {
                // Only other engines own the object.
                foreign += 1;
            } else if self.is_old(listed) {
                // A mark does not count if the object was written after it.
                if listed.noted_at >= listed.written_at && notes.is_marked(&name).await? {
                    marked.push(name);
                } else if writes {
                    notes.mark(&name).await?;
                }
            }
        }

        if unowned > 0 {
            tracing::warn!(unowned, "kept codec objects without an owner; `adopt_objects` assigns them to this engine");
        }
        if foreign > 0 {
            tracing::warn!(
                foreign,
                "kept codec objects of another engine; if this store has replaced their owner, as after a restore, \
                 call `adopt_objects`, and otherwise check the client's address and store"
            );
        }
        Ok(marked)
    }

    /// Deletes marked objects, and returns their names. If another engine also owns one, only this engine's note is
    /// deleted.
    async fn remove(&self, marked: Vec<String>) -> EngineResult<Vec<String>> {
        if marked.is_empty() {
            return Ok(marked);
        }
        // Another sweep may have set a mark since the first list.
        let all = self.notes.list().await?;
        let mut removed = Vec::new();
        for name in marked {
            let Some(listed) = all.get(&name).copied().filter(|listed| self.is_old(*listed)) else { continue };
            if listed.has_other_notes || listed.written_at.is_none() {
                // Another engine owns the object too, or the object is already gone.
                if self.mode == Sweep::Remove {
                    self.notes.remove(&name).await?;
                }
            } else if self.mode == Sweep::DryRun || self.delete(&name).await? {
                removed.push(name);
            }
        }
        Ok(removed)
    }

    /// Deletes an object. Returns false, and restores the object if necessary, if a writer has reused it meanwhile.
    ///
    /// A writer stores its note before its object. So either the check after the delete sees that note, or the writer
    /// stores the object again after the delete.
    async fn delete(&self, name: &str) -> EngineResult<bool> {
        let store = self.notes.store;
        if !self.notes.is_marked(name).await? {
            return Ok(false);
        }
        let data = store.get(name).await.map_err(|cause| outage("store failed to read a value", &cause))?;
        let is_still_marked = match store.delete(name).await {
            Ok(()) => self.notes.is_marked(name).await,
            // A delete that timed out may still have happened.
            Err(cause) => Err(outage("store failed to delete a value", &cause)),
        };
        if is_still_marked == Ok(true) {
            self.notes.remove(name).await?;
        } else {
            store.put(name, data).await.map_err(|cause| outage(&format!("store failed to restore {name}"), &cause))?;
        }
        is_still_marked
    }
}
