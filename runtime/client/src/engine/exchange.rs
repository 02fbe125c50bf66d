//! Sends a batch to `/v1/exchange`, which has a [compact form](leasehold_wire::exchange) for completions and tasks.
//!
//! If the server or a proxy lacks that route, the caller falls back to the JSON routes.

use super::HttpEngine;
use super::availability::NO_ROUTE;
use super::batch::{Answered, Batch, Item, Outcome};
use crate::servers::{Cause, ErrorMap};
use leasehold_contract::EngineResult;
use leasehold_core::handle::BackendTag;
use leasehold_wire::exchange::{self, Completion};
use leasehold_wire::unreadable;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::sync::Arc;

/// The JSON part of a request. The completions' results follow it as raw bytes.
#[derive(Default, Serialize)]
struct Head<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    completions: Vec<Completion>,
    items: Vec<&'a Item>,
}

/// Returns true if an older server lacks the route, or a proxy has rejected the request for a lasting reason.
fn lacks_route(cause: Cause<'_>) -> bool {
    let Cause::Refused(status, envelope) = cause else { return false };
    let code = envelope.and_then(|envelope| envelope.code.as_deref());
    matches!(code, None | Some("route_not_found")) && !matches!(status.as_u16(), 408 | 429 | 500..)
}

/// Parses JSON. The parser's own message is dropped, because it could quote users' data.
fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> EngineResult<T> {
    serde_json::from_slice(json).map_err(|_| unreadable("unexpected format for the exchange endpoint"))
}

impl HttpEngine {
    /// Returns the engine's error map, extended to report a missing route as [`NO_ROUTE`].
    pub(super) fn no_route_error_map(&self) -> ErrorMap {
        let ErrorMap(own) = self.error_map.clone();
        ErrorMap(Arc::new(move |op, cause, error| if lacks_route(cause) { NO_ROUTE } else { own(op, cause, error) }))
    }

    /// Returns a response for each call, or `None` if the calls must use the JSON routes.
    pub(super) async fn exchange(&self, op: &'static str, items: &[Item]) -> EngineResult<Option<Vec<Answered>>> {
        let Some(batcher) = self.batcher.as_ref().filter(|batcher| batcher.exchange.is_open()) else { return Ok(None) };

        // A compact completion needs a handle, which names the store. Until that is known, completions stay ordinary
        // items.
        let tag = BackendTag::parse(self.cached_capabilities().identity.family);
        let mut head = Head::default();
        let mut results = Vec::new();
        let mut are_compact = vec![false; items.len()];
        for (item, is_compact) in items.iter().zip(&mut are_compact) {
            if let Item::Complete { complete } = item
                && let Some(completion) = tag.and_then(|tag| Completion::of(complete, tag))
            {
                head.completions.push(completion);
                results.extend(complete.result_payload.clone());
                *is_compact = true;
            } else {
                head.items.push(item);
            }
        }

        // Without a completion or a poll, the exchange has no advantage over a batch.
        if head.completions.is_empty() && items.iter().all(|item| item.poll().is_none()) {
            return Ok(None);
        }

        let call = self.batch_call(op, exchange::PATH, items).body(exchange::MEDIA, exchange::join(&head, &results));
        let body = self.servers.send(&call, self.times, &self.no_route_error_map()).await;
        batcher.exchange.note(body.as_ref().err());
        match body {
            Err(error) if error == NO_ROUTE => Ok(None),
            body => self.answers(&body?.unwrap_or_default(), &are_compact, head.completions.len()).map(Some),
        }
    }

    /// Puts the responses into the order of the calls. In the body, those to the compact completions come first.
    fn answers(&self, body: &[u8], are_compact: &[bool], completions: usize) -> EngineResult<Vec<Answered>> {
        let (head, payloads) = exchange::split(body);
        let Batch::<&RawValue> { items } = parse(head)?;
        if items.len() != are_compact.len() {
            return Err(unreadable("expected one result for each call in the exchange request"));
        }
        let mut first = items[..completions].iter();
        let mut others = items[completions..].iter();
        let ordered =
            are_compact.iter().filter_map(|is_compact| if *is_compact { first.next() } else { others.next() });
        ordered.map(|item| self.answer(item.get(), payloads)).collect()
    }

    /// Parses the response to one call. `0` stands for a successful completion.
    fn answer(&self, item: &str, payloads: &[u8]) -> EngineResult<Answered> {
        if item == "0" {
            return Ok(Answered::Completed);
        }
        let item: Outcome = parse(item.as_bytes())?;
        if item.outcome != "polled" {
            return Ok(Answered::Json(item));
        }
        let (tasks, tag) = exchange::unpack(parse(item.answer.get().as_bytes())?, payloads)?;
        if let Some(tag) = tag {
            self.cached_capabilities().identity.family = tag.as_str();
        }
        Ok(Answered::Polled(tasks))
    }
}
