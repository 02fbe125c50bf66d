//! Sends a [batch](super::batch) of a worker's calls to `/v1/exchange`, and parses the responses.
//!
//! That route has a [compact form](leasehold_wire::exchange) for completions and tasks: a body is JSON, followed by the
//! results or payloads as raw bytes.

use super::HttpEngine;
use super::batch::{Answered, Item, Outcome};
use leasehold_contract::EngineResult;
use leasehold_core::handle::BackendTag;
use leasehold_wire::exchange::{self, Completion};
use leasehold_wire::unreadable;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The JSON part of a request. The completions' results follow it as raw bytes.
#[derive(Default, Serialize)]
struct Head<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    completions: Vec<Completion>,
    items: Vec<&'a Item>,
}

/// The JSON part of a response.
#[derive(Deserialize)]
struct Answers<'a> {
    #[serde(borrow)]
    items: Vec<&'a RawValue>,
}

/// Parses JSON. The parser's own message is dropped, because it could quote users' data.
fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> EngineResult<T> {
    serde_json::from_slice(json).map_err(|_| unreadable("unexpected format for the exchange endpoint"))
}

impl HttpEngine {
    /// Sends calls in one request, and returns a response for each.
    pub(super) async fn exchange(&self, op: &'static str, items: &[Item]) -> EngineResult<Vec<Answered>> {
        // A compact completion identifies its lease by a handle, which includes the type of the server's store (`tag`).
        // Until the client has learned that type, it sends completions as ordinary items.
        let tag = BackendTag::parse(self.known.lock().identity.family);
        let mut head = Head::default();
        let mut results = Vec::new();
        let mut are_compact = vec![false; items.len()];
        for (item, is_compact) in items.iter().zip(&mut are_compact) {
            if let Item::Complete(complete) = item
                && let Some(completion) = tag.and_then(|tag| Completion::of(complete, tag))
            {
                head.completions.push(completion);
                results.extend(complete.result_payload.clone());
                *is_compact = true;
            } else {
                head.items.push(item);
            }
        }

        let call = self.batch_call(op, exchange::PATH, items).body(exchange::MEDIA, exchange::join(&head, &results));
        let body = self.send(&call).await?.unwrap_or_default();
        self.answers(&body, &are_compact, head.completions.len())
    }

    /// Puts the responses into the order of the calls. In the body, those to the compact completions come first.
    fn answers(&self, body: &[u8], are_compact: &[bool], completions: usize) -> EngineResult<Vec<Answered>> {
        let (head, payloads) = exchange::split(body);
        let Answers { items } = parse(head)?;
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
            self.known.lock().identity.family = tag.as_str();
        }
        Ok(Answered::Polled(tasks))
    }
}
