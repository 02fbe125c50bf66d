//! Reads a request's body within its limits of size and time, decompresses it, and parses it strictly.
//!
//! A body can be UTF-8 or UTF-16. Unknown fields are rejected, except for a field `now`, which is ignored. A whole
//! number may be written as `60000.0`.
//!
//! An upload gets 408 if it pauses for more than 30 s, or averages less than 8 KiB/s after its first 30 s. While the
//! [bound on bodies in flight](crate::bound) is rejecting requests, any upload that takes more than 30 s gets 408.

use crate::api::Api;
use crate::bound::{Rank, Share};
use crate::error::Refusal;
use crate::options::BodyLimits;
use axum::extract::{FromRequest, MatchedPath, Request};
use axum::http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use http_body_util::BodyExt;
use leasehold_input::{JsonError, shown};
use leasehold_wire::exchange;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Fields that every request may carry, and that have no effect. The engine uses the store's clock.
pub(crate) const IGNORED: &[&str] = &["now"];

/// For every this many bytes received, an upload may take one second longer than `body_timeout`.
const BYTES_PER_SECOND_MIN: u64 = 8 << 10;

/// The bytes that are unpacked between two checks of the size.
const UNPACK_STEP: u64 = 64 << 10;

const SEND_LESS: &str = "send less at once, or store large data elsewhere and send a reference to it";

/// A request that is a JSON object.
pub(crate) trait Requested: DeserializeOwned + Send {
    /// The remedy for a body over its limit.
    const WHEN_TOO_LARGE: &str = SEND_LESS;

    /// True if the request submits work. Under memory pressure it is then rejected before those of running work.
    const ADDS_WORK: bool = false;

    /// True if an empty body stands for `{}`.
    const MAY_BE_EMPTY: bool = false;

    /// Returns the largest size of its body.
    fn limit(limits: &BodyLimits) -> usize {
        limits.other
    }
}

/// The request of a route without arguments: no body, `null` or `{}`.
#[derive(Clone, Copy, Debug, Deserialize)]
struct NoFields {}

/// Refuses a body that has fields. Without fields to read, the content type does not matter.
pub(crate) struct NoBody;

impl FromRequest<Api> for NoBody {
    type Rejection = Refusal;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Refusal> {
        let bytes = read(request, api, api.options.limits.other, false, "send no body").await?;
        if !bytes.trim_ascii().is_empty() {
            parse::<Option<NoFields>>(&bytes)?;
        }
        Ok(Self)
    }
}

/// The body, read into `T`.
#[derive(Clone, Debug)]
pub(crate) struct Body<T>(pub T);

impl<T: Requested> FromRequest<Api> for Body<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Refusal> {
        Self::within(T::limit(&api.options.limits), request, api).await
    }
}

impl<T: Requested> Body<T> {
    /// Reads a body of at most `limit` bytes.
    pub async fn within(limit: usize, request: Request, api: &Api) -> Result<Self, Refusal> {
        let is_json = is_json(request.headers());
        let bytes = read(request, api, limit, T::ADDS_WORK, T::WHEN_TOO_LARGE).await?;
        parse_body(&bytes, is_json, T::MAY_BE_EMPTY).map(Self)
    }
}

/// Reads the body of a route that is marked `json(..)` in the table of operations. It has the default size limit.
pub(crate) async fn converted<R, P>(request: Request, api: &Api) -> Result<R, Refusal>
where
    R: leasehold_wire::Request<P> + DeserializeOwned,
{
    let is_json = is_json(request.headers());
    let bytes = read(request, api, api.options.limits.other, false, SEND_LESS).await?;
    parse_body(&bytes, is_json, R::MAY_BE_EMPTY)
}

fn parse_body<T: DeserializeOwned>(bytes: &[u8], is_json: bool, may_be_empty: bool) -> Result<T, Refusal> {
    if may_be_empty && bytes.is_empty() {
        return parse(b"{}");
    }
    if !is_json {
        let error = "invalid JSON: the content type is not application/json";
        let message = format!("{error}; send a JSON body with the header `Content-Type: application/json`");
        return Err(Refusal::worded(StatusCode::UNSUPPORTED_MEDIA_TYPE, error, "invalid_input", message));
    }
    parse(bytes)
}

/// The body of `POST /v1/exchange`: its JSON part, read into `T`, and the raw bytes after it.
pub(crate) struct Headed<T>(pub T, pub Bytes);

impl<T: Requested> FromRequest<Api> for Headed<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Refusal> {
        // Require one of two content types that a page of another origin cannot send without a CORS preflight.
        let headers = request.headers();
        let is_typed = is_json(headers) || headers.get(CONTENT_TYPE).is_some_and(|given| given == exchange::MEDIA);
        let bytes =
            Bytes::from(read(request, api, T::limit(&api.options.limits), T::ADDS_WORK, T::WHEN_TOO_LARGE).await?);
        if !is_typed {
            let message = format!("send this body with the header `Content-Type: {}`", exchange::MEDIA);
            return Err(Refusal::coded(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_input", &message));
        }
        let (head, tail) = exchange::split(&bytes);
        Ok(Self(parse(head)?, bytes.slice_ref(tail)))
    }
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Refusal> {
    let json = leasehold_input::json_bytes(bytes).map_err(|error| Refusal::invalid_input(format!("body: {error}")))?;
    leasehold_input::from_json_ignoring(&json, IGNORED).map_err(|error| invalid_json(&error))
}

fn invalid_json(error: &JsonError) -> Refusal {
    let status = if error.is_syntax { StatusCode::BAD_REQUEST } else { StatusCode::UNPROCESSABLE_ENTITY };
    let message = format!("invalid JSON: {error}");
    Refusal::worded(status, &message, "invalid_input", &message).refusing(error.refused.as_deref())
}

/// Recognizes JSON in any of its registered content types.
fn is_json(headers: &HeaderMap) -> bool {
    let Some(given) = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()) else { return false };
    let essence = given.split_once(';').map_or(given, |(essence, _)| essence).trim().to_ascii_lowercase();
    essence == "application/json" || (essence.starts_with("application/") && essence.ends_with("+json"))
}

/// Returns the whole body, decompressed. `limit` and the shared bound apply both before and after decompression.
///
/// `adds_work` is [`Requested::ADDS_WORK`], and `remedy` is the advice in the error for a body that is too large.
async fn read(request: Request, api: &Api, limit: usize, adds_work: bool, remedy: &str) -> Result<Vec<u8>, Refusal> {
    let (mut parts, mut body) = request.into_parts();
    let share = parts.extensions.remove::<Arc<Share>>().unwrap_or_else(|| Share::new(&api.bound));
    let rank = |size| Rank::of(size, adds_work, &api.options.limits);
    let admit = |size: usize| {
        if size <= limit {
            return share.cover(size, rank(size));
        }
        let route = parts.extensions.get::<MatchedPath>().map_or(parts.uri.path(), MatchedPath::as_str);
        Err(Refusal::too_large(limit, route.to_owned(), remedy))
    };

    // Reserve the declared length before reading, so that an admitted upload can always finish.
    let announced = parts.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0);
    admit(announced)?;

    let started = Instant::now();
    let mut bytes = Vec::new();
    let refusals = api.bound.refusals();
    loop {
        // A slow upload earns extra time only while no other request is being rejected for lack of memory.
        let is_in_the_way = api.bound.has_refused_since(refusals, rank(announced.max(bytes.len())));
        let earned = Duration::from_secs(if is_in_the_way { 0 } else { bytes.len() as u64 / BYTES_PER_SECOND_MIN });
        let patience = api.options.body_timeout.saturating_sub(started.elapsed().saturating_sub(earned));
        let Some(frame) = tokio::time::timeout(patience, body.frame()).await.map_err(|_| too_slow())? else { break };

        let unreadable = |error| {
            let message = format!("the body could not be read: {error}");
            Refusal::worded(StatusCode::BAD_REQUEST, &message, "unreadable_body", &message)
        };
        if let Some(data) = frame.map_err(unreadable)?.data_ref() {
            admit(bytes.len() + data.len())?;
            bytes.reserve(announced.saturating_sub(bytes.len()));
            bytes.extend_from_slice(data);
        }
    }

    unpack(&parts.headers, bytes, &admit)
}

fn too_slow() -> Refusal {
    let message = "the body stopped or came too slowly; check Content-Length and send the request again";
    Refusal::coded(StatusCode::REQUEST_TIMEOUT, "request_timeout", message)
}

/// Undoes `Content-Encoding`. Stops once `admit` refuses the size so far.
fn unpack(
    headers: &HeaderMap,
    bytes: Vec<u8>,
    admit: &dyn Fn(usize) -> Result<(), Refusal>,
) -> Result<Vec<u8>, Refusal> {
    let unsupported =
        |message: &str| Refusal::coded(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_encoding", message);
    let Some(encoding) = headers.get(CONTENT_ENCODING) else {
        let message = "the body is compressed; add the header `Content-Encoding: gzip`";
        return if bytes.starts_with(b"\x1f\x8b") { Err(unsupported(message)) } else { Ok(bytes) };
    };
    // Some clients put a charset there, and some proxies unpack a body but keep the header.
    if bytes.is_empty() || serde_json::from_slice::<serde::de::IgnoredAny>(&bytes).is_ok() {
        return Ok(bytes);
    }
    let encoding = shown(&String::from_utf8_lossy(encoding.as_bytes())).to_ascii_lowercase();
    let mut decoder: Box<dyn Read> = match encoding.as_str() {
        "identity" | "utf-8" | "" => Box::new(&*bytes),
        "gzip" | "x-gzip" => Box::new(MultiGzDecoder::new(&*bytes)),
        "deflate" => Box::new(ZlibDecoder::new(&*bytes)),
        _ => return Err(unsupported(&format!("Content-Encoding is `{encoding}`; use gzip, deflate or none"))),
    };
    let mut unpacked = Vec::new();
    let damaged = |error| Refusal::invalid_input(format!("body: not valid {encoding}: {error}"));
    while decoder.by_ref().take(UNPACK_STEP).read_to_end(&mut unpacked).map_err(damaged)? > 0 {
        admit(unpacked.len())?;
    }
    Ok(unpacked)
}

#[cfg(test)]
mod payload_tests;
#[cfg(test)]
mod tests;
