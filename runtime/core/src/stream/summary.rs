//! Applies JSON merge patches to the *summary* of an attempt, a JSON object that holds its accumulated output. A reader
//! that joins late can then get the current state without reading every patch.
//!
//! Values are handled as raw text, so that numbers keep all their digits. A parsed number holds only 64 bits.
//!
//! A patch may nest 16 objects, or 32 levels including arrays. A summary over 256 KiB is rejected with
//! `retention_limit_exceeded`.

use super::frame::StreamId;
use crate::error::{EngineError, ValidationKind};
use crate::record::{Named, RecordKey, RecordKind};
use crate::time::TimestampMs;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The text that stands for a JSON null in a patch, where null itself deletes.
pub const NULL_SENTINEL: &str = "__ff_null__";

/// The one format of patches.
pub const PATCH_KIND: &str = "json-merge-patch";

/// The deepest nesting of merged objects, and of any value.
const MERGE_DEPTH_MAX: u8 = 16;
const VALUE_DEPTH_MAX: u8 = 32;

const DOCUMENT_BYTES_MAX: usize = 256 << 10;

/// The members of a JSON object, each as its text.
type Members = BTreeMap<String, Box<RawValue>>;

/// The record of a summary.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct StreamSummary {
    /// The stream.
    pub stream: StreamId,
    /// A JSON object.
    pub document: String,
    /// The number of patches so far.
    pub version: u64,
    /// The time of the first patch.
    pub first_applied_at: TimestampMs,
    /// The time of the last patch.
    pub last_updated_at: TimestampMs,
}

impl Named for StreamSummary {
    fn key(&self) -> RecordKey {
        self.stream.key(RecordKind::StreamSummary)
    }

    fn weight(&self) -> usize {
        100 + self.document.len()
    }
}

impl StreamSummary {
    pub(crate) fn new(stream: StreamId, now: TimestampMs) -> Self {
        Self { stream, document: "{}".to_owned(), version: 0, first_applied_at: now, last_updated_at: now }
    }

    /// Parses the document.
    pub fn parsed(&self) -> Result<Map<String, Value>, EngineError> {
        serde_json::from_str(&self.document).map_err(corrupt)
    }

    /// Returns the summary after the patches.
    pub(crate) fn patched(&self, patches: &[&[u8]], now: TimestampMs) -> Result<Self, EngineError> {
        let mut document: Members = serde_json::from_str(&self.document).map_err(corrupt)?;
        for patch in patches {
            // Readers parse the whole document, so reject a patch that cannot be parsed into a `Value`.
            if !serde_json::from_slice::<Value>(patch).map_err(not_json)?.is_object() {
                return Err(EngineError::invalid_input("payload: a patch must be a JSON object"));
            }
            merge(&mut document, serde_json::from_slice(patch).map_err(not_json)?, 1)?;
        }
        let document = serde_json::to_string(&document).map_err(corrupt)?;
        if document.len() > DOCUMENT_BYTES_MAX {
            let detail = format!("summary: {} bytes exceed the limit of {DOCUMENT_BYTES_MAX} bytes", document.len());
            return Err(EngineError::validation(ValidationKind::RetentionLimitExceeded, detail));
        }
        Ok(Self { document, version: self.version + patches.len() as u64, last_updated_at: now, ..*self })
    }
}

fn too_deep() -> EngineError {
    EngineError::invalid_input("patch_depth_exceeded")
}

fn corrupt(error: serde_json::Error) -> EngineError {
    EngineError::corruption("stream_summary", "document", &error.to_string())
}

fn not_json(error: serde_json::Error) -> EngineError {
    EngineError::invalid_input(format!("payload: a patch must be JSON: {error}"))
}

/// Returns the members of a value that is an object.
fn members(value: &RawValue) -> Result<Option<Members>, EngineError> {
    value.get().starts_with('{').then(|| serde_json::from_str(value.get())).transpose().map_err(not_json)
}

/// Applies a JSON merge patch: objects merge recursively, `null` deletes a field, and any other value replaces it.
fn merge(target: &mut Members, patch: Members, depth: u8) -> Result<(), EngineError> {
    if depth > MERGE_DEPTH_MAX {
        return Err(too_deep());
    }
    for (key, value) in patch {
        let old = target.remove(&key);
        let new = match members(&value)? {
            Some(inner) => {
                let mut object = old.as_deref().map(members).transpose()?.flatten().unwrap_or_default();
                merge(&mut object, inner, depth + 1)?;
                to_raw_value(&object).map_err(corrupt)?
            }
            None if value.get() == "null" => continue,
            None => restored(&value, depth)?,
        };
        target.insert(key, new);
    }
    Ok(())
}

/// Returns a value without white space, and with a null for each sentinel.
fn restored(value: &RawValue, depth: u8) -> Result<Box<RawValue>, EngineError> {
    if depth > VALUE_DEPTH_MAX {
        return Err(too_deep());
    }
    let text = value.get();
    let written = if let Some(mut object) = members(value)? {
        for member in object.values_mut() {
            *member = restored(member, depth + 1)?;
        }
        to_raw_value(&object)
    } else if text.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(text).map_err(not_json)?;
        to_raw_value(&items.into_iter().map(|item| restored(item, depth + 1)).collect::<Result<Vec<_>, _>>()?)
    } else if text.starts_with('"') {
        let text: String = serde_json::from_str(text).map_err(not_json)?;
        to_raw_value(&Some(text).filter(|text| text != NULL_SENTINEL))
    } else {
        Ok(value.to_owned())
    };
    written.map_err(corrupt)
}
