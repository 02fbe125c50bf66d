//! Defines the HTTP client's request, its buffered response and its streamed download, and bounds the time and the size
//! of a response's body.

use crate::error::Error;
use crate::overload::retry_after_ms;
use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use leasehold_contract::EngineError;
use leasehold_wire::{ERASED_HEADER, Envelope, STATE_HEADER};
use std::fmt;
use std::time::Duration;

/// The deadline of a request that sets none. It exceeds the longest wait that a server grants.
pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(90);

/// The largest body that is read into memory.
pub(crate) const BODY_BYTES_MAX: usize = 64 << 20;

pub(crate) const JSON: &str = "application/json";

/// A request. Its path begins with a slash and is already encoded.
#[derive(Clone)]
#[must_use]
pub struct Request<'a> {
    pub(crate) method: Method,
    pub(crate) path: &'a str,
    /// The content type and the body.
    pub(crate) body: Option<(&'static str, Bytes)>,
    pub(crate) deadline: Duration,
}

impl<'a> Request<'a> {
    /// Creates a request without a body.
    pub const fn new(method: Method, path: &'a str) -> Self {
        Self { method, path, body: None, deadline: DEADLINE_DEFAULT }
    }

    /// Creates a `GET` request.
    pub const fn get(path: &'a str) -> Self {
        Self::new(Method::GET, path)
    }

    /// Creates a `POST` request.
    pub const fn post(path: &'a str) -> Self {
        Self::new(Method::POST, path)
    }

    /// Sets the body to JSON text, which is sent unchanged.
    pub fn json(self, text: impl Into<Bytes>) -> Self {
        Self { body: Some((JSON, text.into())), ..self }
    }

    /// Limits the time for connecting, sending and receiving.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }
}

impl fmt::Debug for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request").field("method", &self.method).field("path", &self.path).finish_non_exhaustive()
    }
}

/// A complete response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status.
    pub status: StatusCode,
    /// The body.
    pub bytes: Bytes,
    /// The header with the final state of an execution.
    pub(crate) state: Option<HeaderValue>,
    /// True if a missing result was erased.
    pub(crate) is_erased: bool,
    pub(crate) retry_after_ms: Option<u64>,
}

impl Response {
    /// Returns the error of a 429 from a node or a proxy, with the pause that its body or else its header advises.
    pub fn too_many_requests(&self) -> Option<EngineError> {
        if self.status != StatusCode::TOO_MANY_REQUESTS {
            return None;
        }
        let mut envelope = Envelope::read(&self.bytes).unwrap_or_default();
        envelope.retry_after_ms = envelope.retry_after_ms.or(self.retry_after_ms);
        Some(envelope.into_error(self.status.as_u16(), "request"))
    }
}

/// A response whose body is still arriving.
#[derive(Debug)]
pub struct Download(pub(crate) hyper::Response<Incoming>);

impl Download {
    /// Returns the status.
    pub fn status(&self) -> StatusCode {
        self.0.status()
    }

    /// Returns the next part of the body, or `None` at its end. A body shorter than announced is an error.
    pub async fn chunk(&mut self, deadline: Duration) -> Result<Option<Bytes>, Error> {
        within(deadline, async {
            while let Some(frame) = self.0.body_mut().frame().await {
                if let Ok(bytes) = frame.map_err(|error| Error::broken(&error))?.into_data() {
                    return Ok(Some(bytes));
                }
            }
            Ok(None)
        })
        .await
    }

    /// Reads the rest of the body into memory.
    pub async fn finish(self, deadline: Duration) -> Result<Response, Error> {
        within(deadline, self.collect()).await
    }

    pub(crate) async fn collect(self) -> Result<Response, Error> {
        let status = self.status();
        let state = self.0.headers().get(STATE_HEADER).cloned();
        let is_erased = self.0.headers().get(ERASED_HEADER).is_some_and(|value| value == "true");
        let retry_after_ms = retry_after_ms(self.0.headers());
        match Limited::new(self.0.into_body(), BODY_BYTES_MAX).collect().await {
            Ok(body) => Ok(Response { status, bytes: body.to_bytes(), state, is_erased, retry_after_ms }),
            Err(error) if error.is::<LengthLimitError>() => Err(Error::TooLarge(BODY_BYTES_MAX)),
            Err(error) => Err(Error::broken(&*error)),
        }
    }
}

pub(crate) async fn within<T>(deadline: Duration, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(deadline, work).await.unwrap_or(Err(Error::Late(deadline)))
}
