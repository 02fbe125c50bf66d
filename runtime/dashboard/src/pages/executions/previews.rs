//! Reads a one-line preview of the payload of each execution in a list.
//!
//! The engine can only return a whole payload, one execution at a time. To bound the cost of a page, previews are
//! cached, and a request stops reading after [`READ_BYTES_MAX`]. The next request continues with the remaining rows.

use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::FoundExecution;
use leasehold_core::envelope;
use leasehold_core::erasure::ERASED_TAG;
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The maximum length of a preview, in characters.
const PREVIEW_CHARS_MAX: usize = 120;

/// A larger payload is not parsed, and only its size is shown.
const PARSED_BYTES_MAX: usize = 64 * 1024;

/// The number of payloads that are read concurrently.
const BATCH: usize = 8;

/// A request starts no further batch once it has read this many bytes.
const READ_BYTES_MAX: usize = 4 << 20;

const CACHE_MS: u64 = 60_000;

/// The maximum number of cached previews for viewers with the same permissions. It covers ten full pages.
const CACHED_MAX: usize = 500;

/// A deleted execution's id can be reused, so the key includes the creation time.
type Key = (ExecutionId, TimestampMs);

fn key(row: &FoundExecution) -> Key {
    (row.execution_id, row.created_at.0)
}

#[derive(Clone)]
enum Preview {
    Empty,
    /// The start of the payload.
    Text(String),
    /// Our description of a payload that people cannot read.
    Label(String),
    /// The error that prevented the read.
    Unavailable(String),
}

impl Preview {
    fn of(payload: &[u8]) -> Self {
        match envelope::parse(payload).as_ref().map(|(codec, _)| codec.as_str()) {
            Some("stored") => return Self::Label("In object storage".to_owned()),
            // The engine puts other executions' values inside the payload of a failure hook or a flow's member.
            None if contains_envelope(payload) => return Self::Label("Contains encrypted or stored values".to_owned()),
            // A `plain` envelope only escapes a value that looks like an envelope.
            Some("plain") | None => {}
            Some(_) => return Self::Label("Encrypted".to_owned()),
        }
        if payload.len() > PARSED_BYTES_MAX {
            return Self::Label(format!("Large payload · {}", size(payload.len())));
        }

        // Formats such as Protocol Buffers are often valid UTF-8, but contain control characters.
        let is_binary = |text: &str| text.bytes().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace());
        let Some(text) = str::from_utf8(payload).ok().filter(|text| !is_binary(text)) else {
            return Self::Label(format!("Binary · {}", size(payload.len())));
        };

        let line = json::compact(&leasehold_input::unescaped(text))
            .unwrap_or_else(|_| text.split_whitespace().collect::<Vec<_>>().join(" "));
        match line.char_indices().nth(PREVIEW_CHARS_MAX) {
            Some((end, _)) => Self::Text(format!("{}…", &line[..end])),
            None if line.is_empty() => Self::Empty,
            None => Self::Text(line),
        }
    }
}

/// Returns true if an envelope occurs within the part of a payload that could be parsed, also inside a JSON string.
fn contains_envelope(payload: &[u8]) -> bool {
    let start = String::from_utf8_lossy(&payload[..payload.len().min(PARSED_BYTES_MAX)]);
    let mark = String::from_utf8_lossy(envelope::MARK);
    start.contains(&*mark) || start.contains(&mark.replace('"', "\\\""))
}

/// The previews for the rows of one page.
pub(super) struct Previews(BTreeMap<Key, Preview>);

impl Previews {
    /// Returns `None` if the caller may not read payloads.
    pub async fn read(cx: &Cx, rows: &[FoundExecution]) -> Option<Self> {
        if !cx.has(Scope::Payloads) {
            return None;
        }

        let empty = async { Ok(Mutex::new(BTreeMap::<Key, Preview>::new())) };
        let shared = cx.cached("previews", CACHE_MS, empty).await.ok()?;
        let cache = || shared.lock();
        let mut previews: BTreeMap<_, _> =
            rows.iter().filter_map(|row| Some((key(row), cache().get(&key(row))?.clone()))).collect();

        let missing: Vec<_> = rows.iter().filter(|row| !is_erased(row) && !previews.contains_key(&key(row))).collect();
        let mut bytes_read = 0;
        for batch in missing.chunks(BATCH) {
            let reads: Vec<_> = batch.iter().map(|row| cx.engine.read_execution_context(row.execution_id)).collect();
            let mut is_store_failing = false;
            for (row, read) in batch.iter().zip(join_all(reads).await) {
                let preview = match read {
                    Ok(context) => {
                        bytes_read += context.input_payload.len();
                        Preview::of(&context.input_payload)
                    }
                    // This row stays "Not loaded", so the next request tries it again.
                    Err(error) if error.is_retryable() => {
                        is_store_failing = true;
                        continue;
                    }
                    Err(error) => Preview::Unavailable(sentence(&error)),
                };
                previews.insert(key(row), preview);
            }
            if is_store_failing || bytes_read >= READ_BYTES_MAX {
                break;
            }
        }

        let mut cached = cache();
        if cached.len() + missing.len() > CACHED_MAX {
            cached.clear();
        }
        cached.extend(previews.clone());
        Some(Self(previews))
    }

    /// Renders the preview of one row, or nothing for an empty payload.
    pub fn show(&self, row: &FoundExecution) -> Html {
        html! {
            @match self.0.get(&key(row)) {
                // The cache may still have a preview from before the erasure.
                _ if is_erased(row) => span.preview.label { "Erased" },
                Some(Preview::Empty) => {},
                Some(Preview::Text(text)) => code.preview title=(text) { (text) },
                Some(Preview::Label(label)) => span.preview.label { (label) },
                Some(Preview::Unavailable(error)) => span.preview.label title=(error) { "Payload unavailable" },
                None => span.preview.label title="Reload the page, or open the execution." { "Not loaded" },
            }
        }
    }
}

fn is_erased(row: &FoundExecution) -> bool {
    row.tags.contains_key(ERASED_TAG.0)
}
