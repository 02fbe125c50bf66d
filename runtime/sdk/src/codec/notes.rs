//! Records which engines own an [object](super::envelope), so that several engines can share the codec's object
//! storage.
//!
//! A *note* is the small object `NAME.STORE_ID` next to the object `NAME`. It contains `used`, or `unused` once a
//! [sweep](super::unused) has marked the object. The note's modification time is then the time of the mark.
//!
//! A sweep deletes the objects that an engine has stopped referring to, and must not delete those of another engine.
//! `STORE_ID` identifies the engine's own store, and differs for a copy of it.

use super::envelope::{BoxError, Store, is_name, outage};
use bytes::Bytes;
use leasehold_contract::{Engine, EngineResult};
use leasehold_core::envelope::are_copies;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};

const USED: Bytes = Bytes::from_static(b"used");
const UNUSED: Bytes = Bytes::from_static(b"unused");

/// The notes of one engine.
#[derive(Clone, Copy)]
pub(super) struct Notes<'a> {
    pub store: &'a dyn Store,
    pub store_id: &'a str,
}

/// The facts that a listing of the store shows about one object and its notes.
#[derive(Clone, Copy, Default)]
pub(super) struct Listed {
    /// The time of the object itself, or `None` if only notes exist.
    pub written_at: Option<TimestampMs>,
    /// The time of this engine's note.
    pub noted_at: Option<TimestampMs>,
    pub has_other_notes: bool,
}

impl Listed {
    /// Returns true for an object without any note, as version 0.3.0 of the SDK writes it.
    pub const fn is_unowned(self) -> bool {
        self.noted_at.is_none() && !self.has_other_notes
    }
}

/// Uploads an object. Its note is written first, so that a concurrent sweep sees the note in time.
pub(super) async fn put(store: &dyn Store, owner: &dyn Engine, name: &str, data: Bytes) -> Result<(), BoxError> {
    match owner.store_id().await {
        Ok(Some(store_id)) => store.put(&Notes { store, store_id: &store_id }.name(name), USED).await?,
        Ok(None) => {}
        Err(error) => {
            tracing::warn!(
                name,
                %error,
                "could not record the owner of a codec object; cleanup will skip it until you call `adopt_objects`"
            );
        }
    }
    store.put(name, data).await
}

impl Notes<'_> {
    /// Returns the name of this engine's note for an object.
    fn name(self, object: &str) -> String {
        format!("{object}.{}", self.store_id)
    }

    /// Lists the storage, and groups each object with its notes. Files with other names are ignored.
    pub async fn list(self) -> EngineResult<BTreeMap<String, Listed>> {
        let mut found = BTreeMap::<String, Listed>::new();
        for (whole, time) in self.entries().await? {
            let (name, owner) = whole.split_once('.').map_or((&*whole, None), |(name, owner)| (name, Some(owner)));
            if !is_name(name.as_bytes()) {
                continue;
            }
            let listed = found.entry(name.to_owned()).or_default();
            match owner {
                None => listed.written_at = Some(time),
                Some(owner) if owner == self.store_id => listed.noted_at = Some(time),
                Some(_) => listed.has_other_notes = true,
            }
        }
        Ok(found)
    }

    /// Replaces the notes written by copies of this engine's store, such as the original of a restored backup, with
    /// this engine's own. Returns the names of their objects.
    pub async fn take_over(self) -> EngineResult<BTreeSet<String>> {
        let mut taken = BTreeSet::new();
        for (whole, _) in self.entries().await? {
            let Some((name, owner)) = whole.split_once('.') else { continue };
            if is_name(name.as_bytes()) && owner != self.store_id && are_copies(owner, self.store_id) {
                self.claim(name).await?;
                Notes { store_id: owner, ..self }.remove(name).await?;
                taken.insert(name.to_owned());
            }
        }
        Ok(taken)
    }

    async fn entries(self) -> EngineResult<Vec<(String, TimestampMs)>> {
        self.store.list().await.map_err(|cause| outage("store failed to list its objects", &cause))
    }

    /// Returns true if this engine's note says that the object is unused.
    pub async fn is_marked(self, object: &str) -> EngineResult<bool> {
        let note = self.store.get(&self.name(object)).await;
        Ok(note.map_err(|cause| outage("store failed to read an owner note", &cause))? == UNUSED)
    }

    /// Records that this engine uses the object.
    pub async fn claim(self, object: &str) -> EngineResult<()> {
        self.write(object, USED).await
    }

    /// Records that this engine no longer refers to the object.
    pub async fn mark(self, object: &str) -> EngineResult<()> {
        self.write(object, UNUSED).await
    }

    async fn write(self, object: &str, note: Bytes) -> EngineResult<()> {
        self.store
            .put(&self.name(object), note)
            .await
            .map_err(|cause| outage("store failed to write an owner note", &cause))
    }

    pub async fn remove(self, object: &str) -> EngineResult<()> {
        self.store
            .delete(&self.name(object))
            .await
            .map_err(|cause| outage("store failed to delete an owner note", &cause))
    }
}
