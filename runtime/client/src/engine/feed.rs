//! Reads a feed (a stream of items, such as events) from server-sent events, and reconnects if the connection breaks.
//!
//! Each item advances the cursor in the feed's arguments, so a new request continues after the last item.

use super::HttpEngine;
use crate::call::Call;
use crate::error::Error;
use crate::message::{BODY_BYTES_MAX, Download};
use futures::stream::{self, BoxStream, StreamExt};
use hyper::header::CONTENT_TYPE;
use leasehold_contract::{EngineError, EngineResult, Feed, Resumable};
use leasehold_core::error::BackendErrorKind;
use leasehold_operations::Operation;
use leasehold_wire::openapi::EVENT_STREAM;
use leasehold_wire::{ItemError, unreadable};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sse_stream::{Sse, SseByteStream};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A connection that is silent for this long counts as broken. The server sends a keep-alive every 10 s.
const SILENCE_MAX: Duration = Duration::from_secs(35);

/// The time for which a feed tries to reconnect.
const PATIENCE: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

type Events = BoxStream<'static, Result<Sse, sse_stream::Error>>;

struct Reader {
    engine: HttpEngine,
    row: &'static Operation,
    events: Events,
}

impl HttpEngine {
    pub(super) async fn feed<A, T>(&self, row: &'static Operation, args: A) -> EngineResult<Feed<T>>
    where
        A: Resumable<T> + Serialize + Send + Sync + 'static,
        T: DeserializeOwned + Send + 'static,
    {
        let reader = Reader { events: self.open(Call::with_arguments(row, &args)).await?, engine: self.clone(), row };
        Ok(Feed::new(stream::try_unfold((reader, args), move |(mut reader, mut args)| async move {
            let Some(data) = reader.next(&|| Call::with_arguments(row, &args)).await? else { return Ok(None) };
            let item: T = parse(row, &reader.engine.filter_response(row.name, data.into()).await?)?;

            // Advance the cursor past this item.
            args.pass(&item)?;
            Ok(Some((item, (reader, args))))
        })))
    }

    async fn open(&self, call: Call) -> EngineResult<Events> {
        let mut opened = self.servers.open(&call, self.times, &self.error_map).await;
        self.blame_version(opened.as_mut().err().into_iter().collect()).await;

        let download = opened?.filter(|download| {
            download
                .0
                .headers()
                .get(CONTENT_TYPE)
                .is_some_and(|media| media.as_bytes().starts_with(EVENT_STREAM.as_bytes()))
        });
        let download = download.ok_or_else(|| unreadable(format!("expected server-sent events from {}", call.name)))?;
        Ok(SseByteStream::new(stream::try_unfold((download, 0), chunk)).boxed())
    }
}

/// Reads the next bytes. The state counts the length of the current line, to bound the parser's memory.
async fn chunk((mut download, line): (Download, usize)) -> Result<Option<(bytes::Bytes, (Download, usize))>, Error> {
    let Some(bytes) = download.chunk(SILENCE_MAX).await? else { return Ok(None) };
    let line = if bytes.contains(&b'\n') { 0 } else { line + bytes.len() };
    if line > BODY_BYTES_MAX { Err(Error::TooLarge(BODY_BYTES_MAX)) } else { Ok(Some((bytes, (download, line)))) }
}

fn parse<T: DeserializeOwned>(row: &Operation, data: &[u8]) -> EngineResult<T> {
    serde_json::from_slice(data)
        .map_err(|error| unreadable(format!("unexpected item from {} at column {}", row.name, error.column())))
}

impl Reader {
    /// Returns the data of the next item, and reconnects if necessary. `resume` builds the request that continues after
    /// the last item.
    async fn next(&mut self, resume: &(dyn Fn() -> Call + Sync)) -> EngineResult<Option<String>> {
        let mut broken_since = None;
        loop {
            let began = Instant::now();
            let mut error = match self.read().await {
                Err(error) => error,
                data => return data,
            };

            // If the connection broke again right away, this is still the same outage. If it lasted, the feed was only
            // quiet, and a new outage begins.
            let since = broken_since.filter(|_| began.elapsed() < PAUSE_MAX).unwrap_or_else(Instant::now);
            broken_since = Some(since);

            // Close the old connection, and then retry with pauses that grow with the length of the outage.
            self.events = stream::empty().boxed();
            self.events = loop {
                let is_temporary = error.is_retryable() || matches!(error, EngineError::StreamDisconnected { .. });
                let advice = Duration::from_millis(error.retry_after_ms().unwrap_or(0));
                if !(is_temporary && self.row.repeatable) || since.elapsed() + advice > PATIENCE {
                    return Err(error);
                }
                tracing::debug!(op = self.row.name, %error, "reconnecting to an event stream");
                sleep_until(Instant::now() + since.elapsed().clamp(PAUSE_MIN, PAUSE_MAX).max(advice)).await;
                match self.engine.open(resume()).await {
                    Ok(events) => break events,
                    Err(later) => error = later,
                }
            };
        }
    }

    /// Returns the data of the next item on the current connection, or `None` at the end of the feed.
    async fn read(&mut self) -> EngineResult<Option<String>> {
        let op = self.row.name;
        let message = loop {
            match self.events.next().await {
                Some(Ok(Sse { event, data, .. })) => match (event.as_deref(), data) {
                    (None, Some(data)) => return Ok(Some(data)),
                    (Some("end"), _) => return Ok(None),
                    (Some("refusal"), Some(data)) => {
                        return Err(parse::<ItemError>(self.row, data.as_bytes())?.into_error(op));
                    }
                    _ => {}
                },
                Some(Err(error)) => break error.to_string(),
                None => break "the server closed the event stream".to_owned(),
            }
        };

        if self.row.reads {
            return Err(EngineError::Transport { backend: "http", kind: BackendErrorKind::Transport, message });
        }
        Err(EngineError::OutcomeUnknown { op })
    }
}
