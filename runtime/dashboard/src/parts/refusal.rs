//! Shows why something cannot be read or done.

use super::mark::{Tone, mark};
use axum::http::StatusCode;
use leasehold_access::{Denial, Scope};
use leasehold_contract::EngineError;
use leasehold_core::error::ValidationKind;
use maud::{Html, html};

/// Returns the cause and the remedy of an error as a sentence, without its code.
pub(crate) fn sentence(error: &EngineError) -> String {
    let root = error.root();
    let text = match root {
        EngineError::Unavailable { op } if !op.contains(' ') => format!("this server does not support `{op}`"),
        EngineError::Unavailable { op } => (*op).to_owned(),
        _ => root.to_string(),
    };
    let clause = text.strip_prefix(root.code()).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(&text);
    as_sentence(&without_api_name(clause, Denial::of(error).is_some()))
}

/// Rewords a message that starts with the API's name of a field, or with that of a denied operation.
fn without_api_name(clause: &str, is_denial: bool) -> String {
    let length = clause.find(|sign: char| !sign.is_ascii_lowercase() && sign != '_').unwrap_or(0);
    let (name, rest) = clause.split_at(length);
    match (name, rest.strip_prefix(": ")) {
        // The viewer has not entered a condition: the form carries it in a hidden field.
        (_, Some(cause)) if name.starts_with("if_") => format!("your page is out of date: {cause}"),
        ("expires" | "expires_in_ms", Some(_)) => format!("expires after{rest}"),
        ("in" | "confined", Some(_)) => format!("namespace{rest}"),
        (_, Some(_)) => name.trim_end_matches("_ms").replace('_', " ") + rest,
        _ if is_denial && name.contains('_') && (rest.starts_with(" needs ") || rest.starts_with(" changes ")) => {
            format!("this{rest}")
        }
        _ => clause.to_owned(),
    }
}

/// Renders a line inside a card: a warning, or a fact about what is shown.
pub(crate) fn notice(tone: Tone, text: Html) -> Html {
    let name = match tone {
        Tone::Bad => "failed",
        Tone::Late => "warning",
        Tone::Good => "completed",
        _ => "info",
    };
    html! { div.notice.(tone) { (mark(name, tone, "")) p { (text) } } }
}

/// Renders an error in place of data that could not be read.
pub(crate) fn failed(error: &EngineError) -> Html {
    let is_denied = Denial::of(error).is_some();
    notice(if is_denied { Tone::Idle } else { Tone::Late }, html! { (sentence(error)) })
}

/// Renders a notice in place of data that needs another scope: `To see payloads, you need the scope payloads.`
pub(crate) fn needs(things: &str, scope: Scope) -> Html {
    notice(Tone::Idle, html! { "To see " (things) ", you need the scope " code { (scope.name()) } "." })
}

/// The context that marks the error of [`absent`].
const ABSENT: &str = "absent";

/// Returns a 404 error for a kind of thing that `EngineError::NotFound` has no variant for.
pub(crate) fn absent(thing: &str) -> EngineError {
    let source = Box::new(EngineError::invalid_input(format!("there is no such {thing}; it may have been deleted")));
    EngineError::Contextual { source, context: ABSENT.to_owned() }
}

/// Returns the status of the page that shows an error.
pub(crate) fn status(error: &EngineError) -> StatusCode {
    if let Some(denial) = Denial::of(error) {
        return StatusCode::from_u16(denial.status()).unwrap_or(StatusCode::FORBIDDEN);
    }
    if matches!(error, EngineError::Contextual { context, .. } if context == ABSENT) {
        return StatusCode::NOT_FOUND;
    }
    match error.root() {
        EngineError::NotFound { .. } => StatusCode::NOT_FOUND,
        EngineError::Validation { kind: ValidationKind::Unauthorized, .. } => StatusCode::FORBIDDEN,
        EngineError::Validation { .. } => StatusCode::BAD_REQUEST,
        EngineError::Contention { .. } | EngineError::Conflict { .. } | EngineError::State { .. } => {
            StatusCode::CONFLICT
        }
        EngineError::Unavailable { .. } => StatusCode::NOT_IMPLEMENTED,
        EngineError::Bug { .. } => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Capitalises a message from the engine, and ends it with a full stop.
pub(crate) fn as_sentence(clause: &str) -> String {
    let mut letters = clause.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain((!clause.ends_with(['.', '!', '?'])).then_some('.')).collect()
}
