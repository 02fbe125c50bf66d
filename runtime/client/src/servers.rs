//! Sends a call to one of several addresses, and fails over to the next.
//!
//! A call starts at the preferred address, which stays the same until a call fails there. The call moves on to the
//! next address only if the failed try certainly had no effect, or if the call is safe to repeat. One pass over all
//! addresses is a *round*, and [`Rounds`] decides whether another follows.
//!
//! If any try had an unknown outcome, that is the error of the whole call, unless a server later gives a final
//! response.

use crate::call::Call;
use crate::client::Client;
use crate::error::Error;
use crate::message::{Download, Request, Response};
use crate::rounds::Rounds;
use bytes::Bytes;
use hyper::StatusCode;
use leasehold_contract::retry::is_overload;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use leasehold_wire::Envelope;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// The time limits of a call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    /// The time that one address has to answer.
    pub deadline: Duration,
    /// The time within which another round may begin.
    pub patience: Duration,
    /// The time for which a 429 is retried.
    pub overload: Duration,
}

impl Times {
    /// Returns the time for which a 429 is retried, which is at most the deadline.
    pub fn overload_limit(self) -> Duration {
        self.overload.min(self.deadline)
    }
}

/// The cause of a failed request, in the terms of HTTP.
#[derive(Clone, Copy, Debug)]
pub enum Cause<'a> {
    /// No response came.
    Unanswered(&'a Error),
    /// The response has an error status. A proxy's own page has no envelope.
    Refused(StatusCode, Option<&'a Envelope>),
}

type Map = dyn Fn(&str, Cause<'_>, EngineError) -> EngineError + Send + Sync;

/// The function of [`HttpEngine::map_errors`](crate::HttpEngine::map_errors).
#[derive(Clone)]
pub(crate) struct ErrorMap(pub Arc<Map>);

impl Default for ErrorMap {
    fn default() -> Self {
        Self(Arc::new(|_, _, error| error))
    }
}

impl std::fmt::Debug for ErrorMap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ErrorMap")
    }
}

/// The addresses of one engine; at least one.
#[derive(Debug)]
pub(crate) struct Servers {
    pub clients: Vec<Client>,
    /// The address that calls try first. It moves on when that address fails.
    preferred: AtomicUsize,
    /// Set by the first successful call, which proves that the addresses lead to a server.
    has_reached_server: AtomicBool,
    /// Each running call holds a clone, so the reference count gives their number.
    in_flight: Arc<()>,
}

impl Servers {
    pub fn new(clients: Vec<Client>) -> Self {
        Self {
            clients,
            preferred: AtomicUsize::new(0),
            has_reached_server: AtomicBool::new(false),
            in_flight: Arc::default(),
        }
    }

    pub fn in_flight(&self) -> usize {
        Arc::strong_count(&self.in_flight) - 1
    }

    /// Returns the body of the answer, or `None` if the server has nothing.
    pub async fn send(&self, call: &Call, times: Times, map: &ErrorMap) -> EngineResult<Option<Bytes>> {
        let response = self.respond(call, times, map).await?;
        Ok(response.filter(|response| response.status != StatusCode::NO_CONTENT).map(|response| response.bytes))
    }

    /// Returns the whole answer, or `None` for the "not found" of an optional call.
    pub async fn respond(&self, call: &Call, times: Times, map: &ErrorMap) -> EngineResult<Option<Response>> {
        let answer = self.send_with_failover(call, times, map, Wait::ForBody).await?;
        Ok(if let Some(Answer::Whole(response)) = answer { Some(response) } else { None })
    }

    /// Returns the answer as soon as its headers have arrived.
    pub async fn open(&self, call: &Call, times: Times, map: &ErrorMap) -> EngineResult<Option<Download>> {
        let answer = self.send_with_failover(call, times, map, Wait::ForHeaders).await?;
        Ok(if let Some(Answer::Open(download)) = answer { Some(download) } else { None })
    }

    /// Tries the addresses in turn, until one gives a final response or the call must not be sent again.
    async fn send_with_failover(
        &self,
        call: &Call,
        times: Times,
        ErrorMap(map): &ErrorMap,
        wait: Wait,
    ) -> EngineResult<Option<Answer>> {
        let _in_flight = self.in_flight.clone();
        let first = if call.is_for_one_node { 0 } else { self.preferred.load(Ordering::Relaxed) };
        let mut index = first;
        let mut unknown_outcome = None;
        let mut rounds = Rounds::new(times.patience.min(times.deadline), call.wait, times.overload_limit());

        loop {
            let client = &self.clients[index];
            let answer = send_once(client, call.request(times.deadline)?, wait).await;
            if answer.as_ref().is_ok_and(Answer::is_success) {
                self.has_reached_server.store(true, Ordering::Relaxed);
            }

            // Return a final response. For any other, find out whether the request may have taken effect.
            let (error, may_have_run) = match answer {
                Ok(open @ Answer::Open(_)) => return Ok(Some(open)),
                Ok(Answer::Whole(response)) if self.is_outage(call, &response) => {
                    rounds.connection_broke();
                    let own = Envelope::read(&response.bytes);
                    let error = proxy_outage_error(call, client, response.status);
                    (map(call.name, Cause::Refused(response.status, own.as_ref()), error), true)
                }
                Ok(Answer::Whole(response)) => match read_response(call, response, &**map) {
                    Err(error) if is_work_moving(&error) => {
                        rounds.come_back_after(error.retry_after_ms());
                        (error, false)
                    }
                    Err(error) if is_overload(&error) => {
                        rounds.overloaded(error.retry_after_ms());
                        (error, false)
                    }
                    Err(error) if is_address_fault(&error) => (error, true),
                    // This error says nothing about an earlier try, which may still have taken effect.
                    Err(error) if error.is_retryable() || matches!(error.code(), "unauthorized" | "unavailable") => {
                        return Err(unknown_outcome.unwrap_or(error));
                    }
                    answer => return answer,
                },
                Err(error @ Error::Url { .. }) => return Err(EngineError::invalid_input(error.to_string())),
                Err(cause) => {
                    if matches!(cause, Error::Broken(_)) {
                        rounds.connection_broke();
                    }
                    let (error, was_sent) = unanswered(call, client, &cause);
                    (map(call.name, Cause::Unanswered(&cause), error), was_sent)
                }
            };
            if matches!(error, EngineError::OutcomeUnknown { .. }) {
                unknown_outcome = Some(error.clone());
            }

            // A call for one particular node never fails over, but it does wait out an overload.
            if call.is_for_one_node && is_overload(&error) && rounds.next().await {
                continue;
            }

            let failed = index;
            index = (index + 1) % self.clients.len();
            // Advance the preferred address only if it is still the failed one. Other calls may have moved on already.
            self.preferred.compare_exchange(failed, index, Ordering::Relaxed, Ordering::Relaxed).unwrap_or_default();

            let may_resend = !call.is_for_one_node && (!may_have_run || call.repeatable);
            let is_round_over = index == first;
            if !may_resend || (is_round_over && !rounds.next().await) {
                return Err(unknown_outcome.unwrap_or(error));
            }
        }
    }

    /// Returns true if the response comes from a proxy that could not reach a server.
    fn is_outage(&self, call: &Call, response: &Response) -> bool {
        let envelope = || Envelope::read(&response.bytes);
        match response.status.as_u16() {
            // A gateway's own JSON may have an `error` field too, but it has no `code`.
            500.. => envelope().is_none_or(|envelope| envelope.code.is_none()),
            // Some proxies respond with 404 while no server is up. Others use it to block writes permanently, so it
            // counts only for reads.
            404 => call.reads && self.has_reached_server.load(Ordering::Relaxed) && envelope().is_none(),
            _ => false,
        }
    }
}

/// The part of a successful response that a call waits for.
#[derive(Clone, Copy)]
enum Wait {
    ForBody,
    /// The caller reads the body as a stream.
    ForHeaders,
}

enum Answer {
    Whole(Response),
    Open(Download),
}

impl Answer {
    fn is_success(&self) -> bool {
        match self {
            Self::Whole(response) => response.status.is_success(),
            Self::Open(_) => true,
        }
    }
}

async fn send_once(client: &Client, request: Request<'_>, wait: Wait) -> Result<Answer, Error> {
    if matches!(wait, Wait::ForBody) {
        return client.send(request).await.map(Answer::Whole);
    }
    let deadline = request.deadline;
    let download = client.download(request).await?;
    if download.status().is_success() {
        return Ok(Answer::Open(download));
    }
    download.finish(deadline).await.map(Answer::Whole)
}

/// Returns true if the failure may be specific to this address, so that another one may succeed.
fn is_address_fault(error: &EngineError) -> bool {
    matches!(error.root(), EngineError::Transport { .. } | EngineError::OutcomeUnknown { .. })
}

/// Returns true if a node did nothing because its work is moving to another.
pub(crate) fn is_work_moving(error: &EngineError) -> bool {
    matches!(
        error.root(),
        EngineError::PartitionUnavailable { .. } | EngineError::ResourceExhausted { pool: "draining", .. }
    )
}

/// Converts an error status into the engine's error. Returns `None` for the "not found" of an optional call.
fn read_response(call: &Call, response: Response, map: &Map) -> EngineResult<Option<Answer>> {
    if response.status.is_success() {
        return Ok(Some(Answer::Whole(response)));
    }

    let limited = response.too_many_requests();
    let Response { status, bytes, .. } = response;
    // Do not quote a proxy's error page, because it may echo the request's headers.
    let foreign = || Envelope { error: foreign_refusal(call, status), ..Envelope::default() };
    let own = Envelope::read(&bytes);
    let envelope = own.clone().unwrap_or_else(foreign);

    // A code such as `execution_not_found` means that the thing is absent. A missing route is still an error.
    let names_a_thing = envelope.error.ends_with("_not_found") && !envelope.error.contains(' ');
    if call.optional && status == StatusCode::NOT_FOUND && names_a_thing {
        return Ok(None);
    }

    if let Some(cause) = &envelope.cause {
        tracing::debug!(op = call.name, ?cause, "the server reported a store error");
    }
    let error = limited.unwrap_or_else(|| envelope.into_error(status.as_u16(), call.name));
    Err(map(call.name, Cause::Refused(status, own.as_ref()), error))
}

/// Describes an error response that does not come from a server.
fn foreign_refusal(call: &Call, status: StatusCode) -> String {
    let reason = status.canonical_reason().unwrap_or_default();
    if matches!(status, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) {
        return format!("{reason} for {}; check the address, and that a proxy forwards this path", call.bare_path());
    }
    reason.to_owned()
}

/// Returns the error for a proxy that could not reach a server. It does not quote the proxy's page, which may echo
/// headers.
fn proxy_outage_error(call: &Call, client: &Client, status: StatusCode) -> EngineError {
    if !call.reads {
        return EngineError::OutcomeUnknown { op: call.name };
    }
    let message = format!("{}: a proxy returned {status}", client.url());
    EngineError::Transport { backend: "http", kind: BackendErrorKind::Transport, message }
}

/// Returns the error of a call without a response, and true if the request may have arrived.
fn unanswered(call: &Call, client: &Client, error: &Error) -> (EngineError, bool) {
    let (kind, was_sent) = match error {
        Error::Connect(_) => (BackendErrorKind::Transport, false),
        Error::Tls { .. } | Error::Token | Error::Authority(_) | Error::Url { .. } => (BackendErrorKind::Auth, false),
        Error::Broken(_) => (BackendErrorKind::Transport, true),
        Error::Late(_) => (BackendErrorKind::Timeout, true),
        Error::TooLarge(_) => (BackendErrorKind::Protocol, true),
    };
    tracing::debug!(op = call.name, url = client.url(), %error, "a request got no response");
    if was_sent && !call.reads {
        return (EngineError::OutcomeUnknown { op: call.name }, true);
    }
    (EngineError::Transport { backend: "http", kind, message: format!("{}: {error}", client.url()) }, was_sent)
}
