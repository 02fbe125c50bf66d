//! Defines `Call`: one HTTP request, with the facts that decide whether it may be retried.
//!
//! Most calls are built from a *row*, which is an operation's entry in the table of `leasehold_operations`.

use crate::address::encoded;
use crate::message::{JSON, Request};
use bytes::Bytes;
use hyper::Method;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_operations::Operation;
use serde::Serialize;
use serde_json::Value;
use std::fmt;
use std::fmt::Display;
use std::time::Duration;

/// One call of [`HttpEngine::call`](crate::HttpEngine::call). Arguments that cannot be sent are refused there.
#[derive(Clone)]
#[must_use]
pub struct Call {
    pub(crate) name: &'static str,
    /// True if the call changes nothing, so that a lost response is not an unknown outcome.
    pub(crate) reads: bool,
    /// True if the call may be sent again after it may have taken effect.
    pub(crate) repeatable: bool,
    /// See [`Self::optional`].
    pub(crate) optional: bool,
    /// True if the call goes only to the first address, and never fails over.
    pub(crate) is_for_one_node: bool,
    /// A time limit for each address, which applies if it is shorter than the engine's.
    pub(crate) deadline: Option<Duration>,
    method: Method,
    path: String,
    /// The content type and the body.
    pub(crate) body: Option<(&'static str, Bytes)>,
    /// See [`Self::waiting`].
    pub(crate) wait: Duration,
    /// Why the arguments cannot be sent. The builder methods cannot fail, so [`Self::request`] reports it.
    invalid: Option<String>,
}

impl Call {
    /// Calls a row of the table. `parameters` fill its path, in order.
    pub fn new(row: &Operation, parameters: &[&(dyn Display + Sync)]) -> Self {
        let method = row.method.parse().expect("a row with a route has an HTTP method");
        Self { reads: row.reads, repeatable: row.repeatable, ..Self::route(row.name, method, row.path, parameters) }
    }

    /// Calls an operation whose arguments are serialised as they are, without a separate request type.
    ///
    /// Arguments that the path does not name become the query of a `GET`, or else the body.
    pub fn with_arguments(row: &Operation, arguments: &impl Serialize) -> Self {
        // `is_verbatim` means that the arguments contain a user's JSON, whose text must not change.
        if row.is_verbatim && row.path_parameters().next().is_none() {
            // Skip the conversion to a `Value`, which cannot hold every JSON text, such as 1e400.
            return Self::new(row, &[]).json(arguments);
        }

        let Ok(Value::Object(mut fields)) = serde_json::to_value(arguments) else {
            return Self { invalid: Some("arguments: must be a JSON object".to_owned()), ..Self::new(row, &[]) };
        };
        let texts: Vec<_> =
            row.path_parameters().map(|name| fields.remove(name).as_ref().map_or_default(text)).collect();
        let call = Self::new(row, &texts.iter().map(|text| text as _).collect::<Vec<_>>());
        let call = call.waiting(Duration::from_millis(fields.get("block_ms").and_then(Value::as_u64).unwrap_or(0)));

        if row.is_verbatim {
            // `fields` no longer has the exact text of the user's JSON, so send the original arguments. The server
            // accepts a body that repeats the path's parameters.
            return call.json(arguments);
        }
        if row.has_no_body() { call.query(&fields) } else { call.json(&fields) }
    }

    /// Calls a route outside the table. It counts as a write that is not repeatable.
    pub fn route(name: &'static str, method: Method, pattern: &str, parameters: &[&(dyn Display + Sync)]) -> Self {
        let mut path = String::new();
        let mut invalid = None;
        let mut parameters = parameters.iter();
        let mut parts = pattern.split(['{', '}']);
        while let Some(literal) = parts.next() {
            path.push_str(literal);
            let Some(parameter) = parts.next() else { break };
            match parameters.next().map(ToString::to_string).filter(|text| !text.is_empty()) {
                Some(text) => path.push_str(&encoded(&text)),
                None => invalid = Some(format!("{parameter}: must not be empty")),
            }
        }
        Self {
            name,
            reads: false,
            repeatable: false,
            optional: false,
            is_for_one_node: false,
            deadline: None,
            method,
            path,
            body: None,
            wait: Duration::ZERO,
            invalid,
        }
    }

    /// Sets the body.
    pub fn json(self, body: &impl Serialize) -> Self {
        self.body(JSON, serde_json::to_vec(body).map(Into::into))
    }

    pub(crate) fn body(self, media: &'static str, encoded: serde_json::Result<Bytes>) -> Self {
        match encoded {
            Ok(body) => Self { body: Some((media, body)), ..self },
            Err(error) => Self { invalid: Some(format!("body: {error}")), ..self },
        }
    }

    /// Adds the fields of a struct as the query, except those that are `None`.
    pub fn query(mut self, query: &impl Serialize) -> Self {
        let Ok(Value::Object(fields)) = serde_json::to_value(query) else {
            return Self { invalid: Some("query: must be a JSON object".to_owned()), ..self };
        };
        for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
            let separator = if self.path.contains('?') { "&" } else { "?" };
            self.path.extend([separator, &encoded(name), "=", &encoded(&text(value))]);
        }
        self
    }

    /// Sets whether the call is safe to retry, for operations where that depends on the arguments.
    pub fn repeatable(self, repeatable: bool) -> Self {
        Self { repeatable, ..self }
    }

    /// Extends the deadline by the time for which the server may hold the request.
    pub fn waiting(self, wait: Duration) -> Self {
        Self { wait, ..self }
    }

    /// Reads the server's "not found" as `null`.
    pub fn optional(self) -> Self {
        Self { optional: true, ..self }
    }

    /// Marks a route outside the table that changes no record.
    pub(crate) fn reading(self) -> Self {
        Self { reads: true, repeatable: true, ..self }
    }

    pub(crate) fn for_one_node(self) -> Self {
        Self { is_for_one_node: true, ..self }
    }

    pub(crate) fn within(self, deadline: Option<Duration>) -> Self {
        Self { deadline, ..self }
    }

    /// Returns the path without its query.
    pub(crate) fn bare_path(&self) -> &str {
        self.path.split_once('?').map_or(&self.path, |(path, _)| path)
    }

    /// Returns the request for [`Client::send`](crate::Client::send), or refuses arguments that cannot be sent.
    pub fn request(&self, deadline: Duration) -> EngineResult<Request<'_>> {
        if let Some(invalid) = &self.invalid {
            return Err(EngineError::invalid_input(invalid));
        }
        Ok(Request {
            method: self.method.clone(),
            path: &self.path,
            body: self.body.clone(),
            deadline: self.deadline.map_or(deadline, |own| own.min(deadline)).saturating_add(self.wait),
        })
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Leaves out the body, which may hold secrets.
impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("method", &self.method).field("path", &self.path).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_in_path_and_query() {
        let call = Call::route("x", Method::GET, "/a/{b}/c/{d}", &[&"../{d}?", &7]);
        let call = call.query(&serde_json::json!({"e": "&f=+ #", "g": null, "h": 1}));
        assert_eq!(call.path, "/a/..%2F%7Bd%7D%3F/c/7?e=%26f%3D%2B%20%23&h=1");
    }

    #[test]
    fn an_empty_parameter_is_refused_because_it_would_select_another_route() {
        let call = Call::route("x", Method::GET, "/a/{b}", &[&""]);
        assert_eq!(call.request(Duration::ZERO).unwrap_err(), EngineError::invalid_input("b: must not be empty"));
    }
}
