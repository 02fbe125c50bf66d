//! Reads a feed from server-sent events, and resumes it after a cut.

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

/// The silence after which a connection counts as cut. A server sends a comment every 10 s.
const SILENCE_MAX: Duration = Duration::from_secs(35);

/// The time for which a cut feed tries to resume.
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
            args.pass(&item)?;
            Ok(Some((item, (reader, args))))
        })))
    }

    async fn open(&self, call: Call) -> EngineResult<Events> {
        let download = self.servers.open(&call, self.times, &self.error_map).await?.filter(|download| {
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

/// Reads the next bytes, and counts those of the current line.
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
    /// Returns the data of the next item. `resume` makes the call that continues behind the last one.
    async fn next(&mut self, resume: &(dyn Fn() -> Call + Sync)) -> EngineResult<Option<String>> {
        let mut cut_at = None;
        loop {
            let began = Instant::now();
            let mut error = match self.read().await {
                Err(error) => error,
                data => return data,
            };
            // A quiet feed on a connection that lasted was in order.
            let since = cut_at.filter(|_| began.elapsed() < PAUSE_MAX).unwrap_or_else(Instant::now);
            cut_at = Some(since);
            self.events = stream::empty().boxed();
            self.events = loop {
                let passes = error.is_retryable() || matches!(error, EngineError::StreamDisconnected { .. });
                let advice = Duration::from_millis(error.retry_after_ms().unwrap_or(0));
                if !(passes && self.row.repeatable) || since.elapsed() + advice > PATIENCE {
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
