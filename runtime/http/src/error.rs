//! Defines [`Refusal`], the error response of every route, and maps the engine's errors to it.
//!
//! Its body is a JSON object such as this one:
//!
//! ```json
//! {"error": "unhealthy: fleet mail has stopped", "code": "unhealthy", "message": "fleet mail has stopped",
//!  "kind": "unhealthy", "retryable": true}
//! ```
//!
//! * `code` identifies the error for programs. It is the engine's own code if there is one.
//! * `message` gives the cause for people, often with a remedy.
//! * `error` is a coarser name, sometimes with a detail, and several codes can share one. Programs may compare it, so
//!   its text stays as it is, while `message` may be improved.
//! * `kind` is the broad class of the problem, and `retryable` says whether a retry may succeed. Both are present only
//!   if a retry could make sense: on contention, 429 and 5xx.
//!
//! The engine's errors map to a status and an `error` as follows.
//!
//! | Error | Status | `error` |
//! |---|---|---|
//! | A denial of access | 401, 403, 409 | `code: detail` |
//! | `NotFound` | 404 | its code |
//! | `Validation` | 400 | `code: detail` |
//! | `Conflict` | 409 | its code |
//! | `Contention` | 409; 429 for a reached limit, 500 for exhausted retries | its code |
//! | `State` | 409 | [`state_name`] |
//! | `ResourceExhausted` | 429 | the message |
//! | `Unavailable`, `OutcomeUnknown`, `PartitionUnavailable`, API keys that cannot be checked | 503 | the message |
//! | anything else | 500 | the message |

use axum::Json;
use axum::http::header::{CACHE_CONTROL, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use leasehold_access::Denial;
use leasehold_contract::EdgeSnapshot;
use leasehold_core::error::{ConflictKind, ContentionKind, EngineError, RefusedField, StateKind, ValidationKind};
use leasehold_wire::{Details, Envelope, Facts, ItemError, Named};

/// Why a request was not carried out, or why its outcome is unknown.
#[derive(Clone, Debug)]
pub(crate) struct Refusal(Box<Inner>);

#[derive(Clone, Debug)]
struct Inner {
    status: StatusCode,
    envelope: Envelope,
    /// True if trouble with the store can lead to this refusal.
    from_store: bool,
}

impl Refusal {
    /// Builds an error of the HTTP server itself, with `error`, `code` and `message` given separately.
    ///
    /// Programs may compare `error`, so its text must never change.
    pub fn worded(status: StatusCode, error: impl Into<String>, code: &str, message: impl Into<String>) -> Self {
        let code = Some(code.to_owned());
        let message = Some(message.into());
        let envelope = Envelope { error: error.into(), code, message, ..Envelope::default() };
        Self(Box::new(Inner { status, envelope, from_store: false }))
    }

    /// Like [`Self::worded`], but builds `error` from the other two, as `code: message`.
    pub fn coded(status: StatusCode, code: &str, message: &str) -> Self {
        Self::worded(status, format!("{code}: {message}"), code, message)
    }

    /// A 404 whose `error` is its code.
    pub fn not_found(code: &str, message: &str) -> Self {
        Self::worded(StatusCode::NOT_FOUND, code, code, message)
    }

    /// Replaces the message. `error` stays.
    pub fn with_message(mut self, message: String) -> Self {
        self.0.envelope.message = Some(message);
        self
    }

    /// Adds the name of the request field that was refused, and the reason, in a form that programs can read.
    pub fn refusing(mut self, refused: Option<&RefusedField>) -> Self {
        self.0.envelope.fault = refused.map(Into::into);
        self
    }

    /// Appends a remedy or a further fact to the message.
    pub fn with_hint(self, hint: &str) -> Self {
        let message = format!("{}; {hint}", self.message());
        self.with_message(message)
    }

    /// Marks a refusal after which another try may succeed.
    fn retryable(mut self, kind: &str) -> Self {
        self.0.envelope.kind = Some(kind.to_owned());
        self.0.envelope.retryable = Some(true);
        self
    }

    /// Says where in the request the refused argument is, in both `error` and `message`.
    ///
    /// With the place `members[2]`, `invalid_input: name: missing` becomes `invalid_input: members[2]: name: missing`.
    pub fn at(mut self, place: &str) -> Self {
        let Envelope { error, message, .. } = &mut self.0.envelope;
        // The detail is the part of `error` after its code. A text that does not contain it gets the place in front.
        let detail = error.split_once(": ").map_or(error.as_str(), |(_, detail)| detail).to_owned();
        for text in message.iter_mut().chain([error]) {
            text.insert_str(text.rfind(&detail).unwrap_or(0), &format!("{place}: "));
        }
        self
    }

    /// Replaces the engine's generic message with the store's current problem, if the store may be the cause.
    pub fn caused_by(mut self, trouble: impl FnOnce() -> Option<String>) -> Self {
        if self.0.from_store
            && let Some(cause) = trouble()
        {
            let envelope = &mut self.0.envelope;
            envelope.error = format!("{}: {cause}", envelope.code.as_deref().unwrap_or_default());
            envelope.message = Some(cause.clone());
            envelope.cause = Some(cause);
        }
        self
    }

    /// Builds the 409 for a create whose idempotency key or id belongs to an execution that was submitted differently.
    ///
    /// `differs` names the parts that differ, such as `payload`.
    pub fn different(execution: Named, differs: Vec<String>) -> Self {
        let detail = if differs == [leasehold_contract::DIFFERS_UNKNOWN] {
            "the idempotency key belongs to a finished execution that was removed, \
             so this request cannot be compared with the original"
                .to_owned()
        } else {
            format!(
                "the idempotency key or id belongs to an execution with a different {}; use a new key or id",
                differs.join(", ")
            )
        };
        let mut refusal = Self::coded(StatusCode::CONFLICT, "idempotency_conflict", &detail);
        refusal.0.envelope.details = Some(Details::Different { execution, differs });
        refusal
    }

    /// Returns true for a 404 that may be due to retention having deleted the execution or flow.
    pub fn may_be_removed(&self) -> bool {
        matches!(self.0.envelope.error.as_str(), "execution_not_found" | "flow_not_found" | "result_not_found")
    }

    /// Adds the time up to which retention has deleted finished work.
    pub fn removed_up_to(self, at: leasehold_core::time::Rfc3339) -> Self {
        self.with_hint(&format!("if it ended by {at}, retention may have removed it"))
    }

    /// Builds the 503 for a request that needs a connection for a long time, when none is free.
    pub fn overloaded(detail: &str) -> Self {
        let mut refusal = Self::coded(StatusCode::SERVICE_UNAVAILABLE, "too_many_connections", detail);
        refusal.0.envelope.retry_after_ms = Some(1000);
        refusal.retryable("resource_exhausted")
    }

    /// Builds the 400 for an invalid argument.
    pub fn invalid_input(detail: impl Into<String>) -> Self {
        EngineError::invalid_input(detail).into()
    }

    /// Builds the 400 for a missing field.
    pub fn missing(field: &str) -> Self {
        Self::invalid_input(format!("{field}: missing"))
    }

    /// Builds the 413 for a body over its size limit.
    pub fn too_large(limit_bytes: usize, route: String, remedy: &str) -> Self {
        let (code, message) =
            ("payload_too_large", format!("the request body is limited to {limit_bytes} bytes; {remedy}"));
        let mut refusal = Self::worded(StatusCode::PAYLOAD_TOO_LARGE, code, code, message);
        refusal.0.envelope.limit_bytes = Some(limit_bytes);
        refusal.0.envelope.route = Some(route);
        refusal
    }

    /// Builds the 401 for a caller without a valid API key.
    pub fn unauthorized() -> Self {
        let error = "missing or invalid Authorization header";
        Self::worded(StatusCode::UNAUTHORIZED, error, "unauthorized", error).with_hint(
            "send `Authorization: Bearer KEY` with an API key that has not expired and was not revoked or rotated",
        )
    }

    /// Converts a denial of access. Every wrong API key gets the same response, so that it reveals nothing about other
    /// keys.
    fn denied(denial: Denial, error: &EngineError) -> Self {
        if denial == Denial::Unauthorized {
            return Self::unauthorized();
        }
        let status = StatusCode::from_u16(denial.status()).unwrap_or(StatusCode::FORBIDDEN);
        let mut refusal = Self::coded(status, denial.code(), Denial::detail(error).unwrap_or_default());
        refusal.0.envelope.facts = Facts::of(error);
        refusal
    }

    /// Builds the 503 for credentials that cannot be checked now. It must not be a 401, because that makes workers
    /// exit.
    fn cannot_verify(error: &EngineError) -> Self {
        let mut refusal = Self::worded(StatusCode::SERVICE_UNAVAILABLE, error.to_string(), error.code(), cause(error));
        refusal.0.envelope.facts = Facts::of(error);
        refusal.0.envelope.retry_after_ms = Some(1000);
        refusal.retryable(kind(error.root()))
    }

    /// Builds the 503 of a failed health check.
    pub fn unhealthy(reason: &str) -> Self {
        Self::coded(StatusCode::SERVICE_UNAVAILABLE, "unhealthy", reason).retryable("unhealthy")
    }

    /// Builds the 504 response for a request that took too long, and may still take effect.
    pub fn late(reason: &str) -> Self {
        Self::worded(StatusCode::GATEWAY_TIMEOUT, reason, "outcome_unknown", reason).retryable("timeout")
    }

    /// Replaces the status.
    pub fn with_status(mut self, status: StatusCode) -> Self {
        self.0.status = status;
        self
    }

    /// The status.
    pub fn status(&self) -> StatusCode {
        self.0.status
    }

    /// Returns the code.
    pub fn code(&self) -> &str {
        self.0.envelope.code.as_deref().unwrap_or_default()
    }

    /// Returns the cause, for people.
    pub fn message(&self) -> &str {
        self.0.envelope.message.as_deref().unwrap_or_default()
    }
}

impl From<Refusal> for ItemError {
    fn from(refusal: Refusal) -> Self {
        Self { status: refusal.status().as_u16(), envelope: refusal.0.envelope }
    }
}

impl From<EngineError> for Refusal {
    fn from(error: EngineError) -> Self {
        if let Some(denial) = Denial::of(&error) {
            return Self::denied(denial, &error);
        }
        let root = error.root();
        // `leasehold_access` uses the backend name `keys` when it cannot check credentials, as during a store outage.
        if let EngineError::Transport { backend: "keys", .. } = root {
            return Self::cannot_verify(&error);
        }
        if let EngineError::Conflict { kind: ConflictKind::IdempotencyConflict(first) } = root {
            return Self::different(first.execution_id.into(), first.parts.clone());
        }

        let status = status(root);
        let may_retry = matches!(root, EngineError::Contention { .. })
            || status == StatusCode::TOO_MANY_REQUESTS
            || status.is_server_error();
        let details = match root {
            EngineError::Contention { kind: ContentionKind::ExecutionNotActive(at) } => {
                Some(Details::NotActive((**at).clone()))
            }
            EngineError::Conflict { kind: ConflictKind::DependencyAlreadyExists(edge) } => {
                Some(Details::Existing(Box::new(EdgeSnapshot::from(&**edge))))
            }
            _ => None,
        };
        let envelope = Envelope {
            error: name(root, status),
            code: Some(error.code().to_owned()),
            message: Some(cause(&error)),
            kind: may_retry.then(|| kind(root).to_owned()),
            retryable: may_retry.then(|| error.is_retryable()),
            retry_after_ms: error.retry_after_ms(),
            details,
            facts: Facts::of(&error),
            fault: error.refused().map(Into::into),
            ..Envelope::default()
        };

        let from_store = matches!(
            root,
            EngineError::Contention { kind: ContentionKind::RetryExhausted }
                | EngineError::ResourceExhausted { pool: "store", .. }
                | EngineError::PartitionUnavailable { .. }
                | EngineError::OutcomeUnknown { .. }
                | EngineError::Timeout { .. }
        );
        Self(Box::new(Inner { status, envelope, from_store }))
    }
}

/// Returns the text of an error without its code.
fn cause(error: &EngineError) -> String {
    if let EngineError::Contextual { source, context } = error {
        return format!("{context}: {}", cause(source));
    }
    let text = error.to_string();
    text.strip_prefix(error.code()).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(&text).to_owned()
}

const fn status(error: &EngineError) -> StatusCode {
    match error {
        EngineError::NotFound { .. } => StatusCode::NOT_FOUND,
        EngineError::Validation { .. } => StatusCode::BAD_REQUEST,
        EngineError::Contention {
            kind: ContentionKind::RateLimitExceeded | ContentionKind::ConcurrencyLimitExceeded,
        }
        | EngineError::ResourceExhausted { .. } => StatusCode::TOO_MANY_REQUESTS,
        EngineError::Contention { kind: ContentionKind::RetryExhausted } => StatusCode::INTERNAL_SERVER_ERROR,
        EngineError::Contention { .. } | EngineError::Conflict { .. } | EngineError::State { .. } => {
            StatusCode::CONFLICT
        }
        EngineError::Unavailable { .. }
        | EngineError::OutcomeUnknown { .. }
        | EngineError::PartitionUnavailable { .. } => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Returns the field `error`.
fn name(error: &EngineError, status: StatusCode) -> String {
    match error {
        EngineError::Validation { kind, detail, .. } => {
            let code = match kind {
                ValidationKind::Corruption | ValidationKind::HandleFromOtherBackend => "validation_error",
                other => other.code(),
            };
            let detail = if detail.is_empty() { kind.meaning() } else { detail };
            format!("{code}: {detail}")
        }
        EngineError::State { kind } => state_name(*kind).to_owned(),
        EngineError::Conflict { kind: ConflictKind::AlreadyMemberOfDifferentFlow(_) } => "conflict".to_owned(),
        other if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => other.to_string(),
        other => other.code().to_owned(),
    }
}

/// Returns the field `error` for a call that the state of the execution or flow prevents.
///
/// Some states keep their own code, and the others fall into two groups. `already_satisfied` covers both a request that
/// has already taken effect and a lease that was lost, so a client must read `code` to tell them apart.
const fn state_name(kind: StateKind) -> &'static str {
    match kind {
        StateKind::ExecutionNotTerminal
        | StateKind::MaxReplaysExhausted
        | StateKind::ReplayNotAllowed
        | StateKind::NotRunnable
        | StateKind::Terminal
        | StateKind::FlowAlreadyTerminal
        | StateKind::BudgetExceeded
        | StateKind::BudgetSoftExceeded => kind.code(),

        StateKind::StaleLease
        | StateKind::LeaseExpired
        | StateKind::LeaseRevoked
        | StateKind::StaleOwnerCannotAppend
        | StateKind::AlreadySuspended
        | StateKind::WaitpointClosed
        | StateKind::DuplicateSignal
        | StateKind::GrantAlreadyExists
        | StateKind::OkAlreadyApplied
        | StateKind::AttemptAlreadyTerminal
        | StateKind::StreamClosed
        | StateKind::StreamAlreadyClosed
        | StateKind::AlreadySatisfied => "already_satisfied",

        StateKind::TargetNotSignalable
        | StateKind::ResumeConditionNotMet
        | StateKind::ExecutionNotInFlow
        | StateKind::AttemptNotStarted
        | StateKind::ExecutionNotEligibleForAttempt
        | StateKind::MaxRetriesExhausted
        | StateKind::ExecutionNotSuspended
        | StateKind::WaitpointNotOpen
        | StateKind::WaitpointNotPending
        | StateKind::PendingWaitpointExpired
        | StateKind::NotBlockedByDeps
        | StateKind::DepsNotSatisfied => "state_conflict",
    }
}

/// Returns the field `kind`.
const fn kind(error: &EngineError) -> &'static str {
    match error {
        EngineError::Contention { .. } => "contention",
        EngineError::Transport { kind, .. } => kind.as_str(),
        EngineError::Bug { .. } => "bug",
        EngineError::ResourceExhausted { .. } => "resource_exhausted",
        EngineError::Unavailable { .. } => "unavailable",
        EngineError::Timeout { .. } => "timeout",
        EngineError::OutcomeUnknown { .. } => "outcome_unknown",
        EngineError::PartitionUnavailable { .. } => "partition_unavailable",
        EngineError::StreamDisconnected { .. } => "stream_disconnected",
        EngineError::StreamBackpressure => "stream_backpressure",
        _ => "other",
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let Inner { status, ref envelope, from_store } = *self.0;
        // A cached 404 would hide a token or a result that exists a moment later.
        let mut response = (status, [(CACHE_CONTROL, "no-store")], Json(envelope)).into_response();
        if let Some(ms) = envelope.retry_after_ms {
            // The header counts in whole seconds, and 0 would mean at once.
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(ms.div_ceil(1000).max(1)));
        }
        if status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if from_store || status.is_server_error() || self.may_be_removed() {
            // The middleware in `gate.rs` takes the refusal from here. It adds the store's problem or a hint about
            // retention, and logs the server's own failures.
            response.extensions_mut().insert(self);
        }
        response
    }
}

#[cfg(test)]
mod tests;
