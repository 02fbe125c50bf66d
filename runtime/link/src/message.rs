//! Defines how the requests and answers between nodes look in HTTP/2.
//!
//! A *refusal* is an error that the handler has returned on purpose. A *fault* is any other failure of the answering
//! node. A request that stays open receives its answers as items in one response body.
//!
//! | status | body |
//! |---|---|
//! | 200 | The answer. For a request that accepts [`ITEMS`], any number of items |
//! | 400 | The text of a refusal |
//! | other | The text of a fault, after which the outcome is unknown |
//!
//! An item is one byte of [`Kind`], four bytes of length (big-endian), and its content.

use crate::{Failure, MESSAGE_BYTES_MAX};
use bytes::Bytes;
use h2::RecvStream;
use http::StatusCode;

pub(crate) const PATH_PREFIX: &str = "/internal/v1/";
/// The content type of a request, and of a single answer.
pub(crate) const MSGPACK: &str = "application/msgpack";
/// The content type of a stream of items.
pub(crate) const ITEMS: &str = "application/vnd.leasehold.items";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
/// The bytes before an item's content: its kind and its length.
pub(crate) const ITEM_HEAD_BYTES: usize = 5;

/// The meaning of a body or an item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Answer = 0,
    Refusal = 1,
    Fault = 2,
}

impl Kind {
    pub fn of_byte(byte: u8) -> Self {
        match byte {
            0 => Self::Answer,
            1 => Self::Refusal,
            _ => Self::Fault,
        }
    }

    pub fn of_status(status: StatusCode) -> Self {
        match status {
            StatusCode::OK => Self::Answer,
            StatusCode::BAD_REQUEST => Self::Refusal,
            _ => Self::Fault,
        }
    }

    pub fn status(self) -> StatusCode {
        match self {
            Self::Answer => StatusCode::OK,
            Self::Refusal => StatusCode::BAD_REQUEST,
            Self::Fault => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    /// Turns content of this kind into the caller's outcome.
    pub fn outcome(self, content: Bytes) -> Result<Bytes, Failure> {
        match self {
            Self::Answer => Ok(content),
            Self::Refusal => Err(Failure::Refused(String::from_utf8_lossy(&content).into_owned())),
            Self::Fault => Err(Failure::Broken(String::from_utf8_lossy(&content).into_owned())),
        }
    }
}

/// Describes a request or an answer over [`MESSAGE_BYTES_MAX`].
pub(crate) fn too_large(what: &str) -> String {
    format!("the {what} exceeds the limit of {} MiB for messages between nodes; split it", MESSAGE_BYTES_MAX >> 20)
}

/// Reads the next piece of a body, and lets the sender use that share of the flow-control window again. It is
/// cancel-safe.
pub(crate) async fn read_chunk(body: &mut RecvStream) -> Result<Option<Bytes>, h2::Error> {
    let chunk = body.data().await.transpose()?;
    if let Some(chunk) = &chunk {
        body.flow_control().release_capacity(chunk.len())?;
    }
    Ok(chunk)
}

/// Reads a whole body. Returns `None` for one over [`MESSAGE_BYTES_MAX`].
pub(crate) async fn read_body(mut body: RecvStream) -> Result<Option<Bytes>, h2::Error> {
    let first = read_chunk(&mut body).await?.unwrap_or_default();
    // A body that arrives in one piece needs no copy.
    let Some(second) = read_chunk(&mut body).await? else { return Ok(Some(first)) };
    let mut whole = [first, second].concat();
    while let Some(chunk) = read_chunk(&mut body).await? {
        if whole.len() + chunk.len() > MESSAGE_BYTES_MAX {
            return Ok(None);
        }
        whole.extend_from_slice(&chunk);
    }
    Ok(Some(whole.into()))
}
