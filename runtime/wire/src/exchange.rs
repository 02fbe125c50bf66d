//! Defines the format of `POST /v1/exchange`. Like a batch, it carries several calls of a worker in one request, but it
//! encodes completions and tasks compactly.
//!
//! The request and the response have the content type `application/octet-stream`. Each consists of a JSON header, the
//! byte `0x1E` (shown here as `␞`), and then the raw results or payloads in order. This is a request and its response:
//!
//! `{"completions": [["HANDLE", 4, "json"]], "items": [{"poll_tasks": {…}}]}␞true`
//!
//! `{"items": [0, {"outcome": "polled", "answer": [["ID", "HANDLE", 6, 1700000000000, 1700000030000, {…}]]}]}␞"Why?"`
//!
//! * A completion consists of the handle, the result's size and its encoding. Without a result, the size and the
//!   encoding are `null`.
//! * The request's `items` are the same as in a batch.
//! * The response's `items` begin with `0` (success) or an error for each completion. The responses to the other calls
//!   follow.
//! * A task consists of `id`, `handle`, the payload's size, `created_at`, `lease_expires_at`, and the fields that
//!   differ from the previous task. `null` means that a field is absent.
//! * The first task lists the fields that differ from these defaults: `attempt_index`, `priority`, `retry_count` and
//!   `lease_reclaim_count` are 0, and `tags` is empty.
//! * A task has no `fence`, `lease_id` or `attempt_id`, because its handle works on every route.
//! * If a task has `"suspension_unread": true`, fetch its suspension with `GET /v1/executions/{E}/suspension`.
//!
//! A poll can wait for work only if it is the only call in the request. If a request's only call fails, the whole
//! request fails with that call's HTTP error status.
//!
//! The exchange has the same limits, scopes and lease checks as a batch.
//!
//! The code here calls the JSON header the head, and the raw bytes the tail.

mod tasks;

pub use tasks::{Row, pack, unpack};

use crate::base64::Base64;
use bytes::Bytes;
use leasehold_contract::{CommandSource, CompleteExecution, EngineResult, Handle};
use leasehold_core::handle::{BackendTag, HandleKind};
use serde::{Deserialize, Serialize};

/// The route.
pub const PATH: &str = "/v1/exchange";

/// The content type of requests and answers.
pub const MEDIA: &str = "application/octet-stream";

/// Separates the head from the tail. JSON text cannot contain this byte.
const SEPARATOR: u8 = 0x1e;

/// Returns the head and the tail of a body. Without a separator, all is head.
pub fn split(body: &[u8]) -> (&[u8], &[u8]) {
    body.iter().position(|byte| *byte == SEPARATOR).map_or((body, &[][..]), |at| (&body[..at], &body[at + 1..]))
}

/// Builds a body from the head as JSON, the separator, and the tail.
pub fn join(head: &impl Serialize, tail: &[Bytes]) -> serde_json::Result<Bytes> {
    let mut body = serde_json::to_vec(head)?;
    body.reserve(1 + tail.iter().map(Bytes::len).sum::<usize>());
    body.push(SEPARATOR);
    for bytes in tail {
        body.extend_from_slice(bytes);
    }
    Ok(body.into())
}

/// Takes the next bytes off a tail. They are copied, so that a value which lives long does not keep the whole body.
pub fn take(tail: &mut &[u8], size: usize) -> Option<Bytes> {
    tail.split_off(..size).map(Bytes::copy_from_slice)
}

/// A completion: the handle, the size of the result in the tail, and the result's encoding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Completion(Base64, Option<usize>, Option<String>);

impl Completion {
    /// Returns the compact form of a completion. That form needs a handle, so this returns `None` unless the lease
    /// holder sends the completion, with a whole fence and an attempt index.
    pub fn of(args: &CompleteExecution, tag: BackendTag) -> Option<Self> {
        let fence = args.fence.shape().ok()?.filter(|_| args.source == CommandSource::LeaseHolder)?;
        // The last argument is the lease's duration, which a completion does not use.
        let handle = Handle::short(tag, args.execution_id, args.attempt_index?, fence, 0);
        Some(Self(handle.into(), args.result_payload.as_ref().map(Bytes::len), args.result_encoding.clone()))
    }

    /// Returns the size of the result, if there is one.
    pub const fn size(&self) -> Option<usize> {
        self.1
    }

    /// Returns the command for the store `backend`.
    pub fn command(self, result_payload: Option<Bytes>, backend: BackendTag) -> EngineResult<CompleteExecution> {
        let handle = Handle { backend, kind: HandleKind::Fresh, opaque: self.0.decoded("handle")?.into() };
        let held = handle.decode(backend)?;
        Ok(CompleteExecution {
            execution_id: held.execution_id,
            fence: held.fence().into(),
            attempt_index: Some(held.attempt_index),
            result_payload,
            result_encoding: self.2,
            source: CommandSource::LeaseHolder,
        })
    }
}
