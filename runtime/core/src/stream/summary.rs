//! Folds JSON merge patches into the summary of an attempt.

use super::frame::StreamId;
use crate::error::{EngineError, ValidationKind};
use crate::record::{KeptKind, Named, RecordKey};
use crate::time::TimestampMs;
use serde_json::{Map, Value};

/// The text that stands for a JSON null in a patch, where null itself deletes.
pub const NULL_SENTINEL: &str = "__ff_null__";

/// The one format of patches.
pub const PATCH_KIND: &str = "json-merge-patch";

/// The deepest nesting of merged objects, and of any value.
const MERGE_DEPTH_MAX: u8 = 16;
const VALUE_DEPTH_MAX: u8 = 32;

const DOCUMENT_BYTES_MAX: usize = 256 << 10;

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
        self.stream.key(KeptKind::StreamSummary)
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
        serde_json::from_str(&self.document)
            .map_err(|error| EngineError::corruption("stream_summary", "document", &error.to_string()))
    }

    /// Returns the summary after the patches.
    pub(crate) fn patched(&self, patches: &[&[u8]], now: TimestampMs) -> Result<Self, EngineError> {
        let mut document = self.parsed()?;
        for patch in patches {
            match serde_json::from_slice(patch) {
                Ok(Value::Object(patch)) => merge(&mut document, patch, 1)?,
                Ok(_) => return Err(EngineError::invalid_input("payload: a patch must be a JSON object")),
                Err(error) => {
                    return Err(EngineError::invalid_input(format!("payload: a patch must be JSON: {error}")));
                }
            }
        }
        let document = Value::Object(document).to_string();
        if document.len() > DOCUMENT_BYTES_MAX {
            let detail = format!("summary: {} bytes, at most {DOCUMENT_BYTES_MAX}", document.len());
            return Err(EngineError::validation(ValidationKind::RetentionLimitExceeded, detail));
        }
        Ok(Self { document, version: self.version + patches.len() as u64, last_updated_at: now, ..*self })
    }
}

fn too_deep() -> EngineError {
    EngineError::invalid_input("patch_depth_exceeded")
}

fn merge(target: &mut Map<String, Value>, patch: Map<String, Value>, depth: u8) -> Result<(), EngineError> {
    if depth > MERGE_DEPTH_MAX {
        return Err(too_deep());
    }
    for (key, value) in patch {
        let old = target.remove(&key);
        let new = match value {
            Value::Null => continue,
            Value::Object(inner) => {
                let mut object = if let Some(Value::Object(object)) = old { object } else { Map::new() };
                merge(&mut object, inner, depth + 1)?;
                Value::Object(object)
            }
            mut other => {
                restore_nulls(&mut other, depth)?;
                other
            }
        };
        target.insert(key, new);
    }
    Ok(())
}

fn restore_nulls(value: &mut Value, depth: u8) -> Result<(), EngineError> {
    if *value == NULL_SENTINEL {
        *value = Value::Null;
    }
    match value {
        _ if depth > VALUE_DEPTH_MAX => Err(too_deep()),
        Value::Array(items) => items.iter_mut().try_for_each(|item| restore_nulls(item, depth + 1)),
        Value::Object(members) => members.values_mut().try_for_each(|item| restore_nulls(item, depth + 1)),
        _ => Ok(()),
    }
}
