//! Defines `Server`, through which commands call a server. A failed call is reported with the server's own error
//! message.
//!
//! With several addresses, a command uses the first node that passes a health check within 2 s. If a call fails, the
//! command tries the next node, as long as the call definitely had no effect or is safe to retry. `doctor` checks every
//! address.

use crate::codec::ProfileCodec;
use crate::error::CliError;
use crate::refusal::{ClientError, Refusal};
use crate::watch::Watch;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use leasehold_client::{
    Authority, Cause, Client, DEADLINE_DEFAULT, Download, Error, HttpEngine, Request, Response, Routes, TokioTimer,
};
use leasehold_contract::retry::{Backoff, OVERLOAD_MAX, is_overload};
use leasehold_contract::{EngineError, EngineResult, Maintenance};
use leasehold_core::time::TimestampMs;
use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of entries in a page from the server.
pub(crate) const PAGE_MAX: usize = 1000;

/// The time for which the `patient` engine retries a call.
const FEED_PATIENCE: Duration = Duration::from_secs(10);

/// The time that an address has to answer the health check before the next address is preferred.
const CHOICE_DEADLINE: Duration = Duration::from_secs(2);

tokio::task_local! {
    /// The HTTP details of the current call's failure. An `EngineError` has neither the status nor the response body,
    /// so the engine's error hook stores them here, and `complete` reads them.
    static CAUSE: Cell<Option<ClientError>>;
}

/// The server of a command, under one address or several. Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    /// One client for each address. There is at least one.
    clients: Vec<Client>,
    /// The engine for ordinary calls. Await them with [`Self::ask`], which reports their errors.
    pub engine: HttpEngine,
    /// Like `engine`, but retries during a short outage.
    patient: HttpEngine,
    /// Like `engine`, but never uses the profile's codec, so encrypted values stay encrypted.
    stored: HttpEngine,
    /// Detects a frozen server while a call is open.
    watch: Option<Watch>,
    overload_limit: Duration,
}

impl Server {
    /// Takes addresses with commas between them.
    pub fn new(urls: &str, token: Option<&str>) -> Result<Self, ClientError> {
        // Do not split a URL with a password or a query. The secret may contain a comma, and the error could then show
        // a part of it.
        let parts = urls.split(|c| c == ',' && !urls.contains(['@', '?'])).enumerate();
        let parts = parts.filter(|(place, url)| *place == 0 || !url.trim().is_empty());
        let clients: Result<_, _> = parts.map(|(_, url)| Client::new(url, token)).collect();
        Ok(Self::of(clients.map_err(|error| ClientError::of_transport("the server", error))?, None))
    }

    fn of(clients: Vec<Client>, watch: Option<Watch>) -> Self {
        let url = clients.iter().map(Client::url).collect::<Vec<_>>().join(" or ");
        let engine = clients[1..].iter().cloned().fold(HttpEngine::new(clients[0].clone()), HttpEngine::or);
        let engine = engine.patience(Duration::ZERO).deadline(DEADLINE_DEFAULT).map_errors(move |_, cause, error| {
            // If this address could not be reached, keep the failure of an earlier one. That failure matters more,
            // because the earlier address may have carried the request out.
            let is_unsent = matches!(cause, Cause::Unanswered(Error::Connect(_)));
            let note = |noted: &Cell<Option<ClientError>>| {
                noted.set(noted.take().filter(|_| is_unsent).or_else(|| Some(ClientError::of_cause(&url, cause))));
            };
            // Outside `ask` nobody reads the cause.
            CAUSE.try_with(note).unwrap_or_default();
            error
        });

        let patient = engine.clone().patience(FEED_PATIENCE);
        Self { clients, engine: engine.clone(), patient, stored: engine, watch, overload_limit: Duration::ZERO }
            .retrying_overload(OVERLOAD_MAX)
    }

    /// Sets how long each call retries a 429.
    pub fn retrying_overload(self, limit: Duration) -> Self {
        let engine = self.engine.retrying_overload(limit);
        let patient = self.patient.retrying_overload(limit);
        Self { engine, patient, stored: self.stored.retrying_overload(limit), overload_limit: limit, ..self }
    }

    /// Trusts the authorities in this file, if one is given, instead of the system's.
    pub fn trusting(self, ca_file: Option<&Path>) -> Result<Self, ClientError> {
        let Some(ca_file) = ca_file else { return Ok(self) };
        let trusting = |authority| self.clients.iter().map(|client| client.trusting(&authority)).collect();
        match Authority::from_file(ca_file).and_then(trusting) {
            Ok(clients) => Ok(Self::of(clients, self.watch)),
            Err(error) => {
                let reason = format!("{}: {error}", ca_file.display());
                Err(ClientError::Unreachable { url: self.url().to_owned(), reason })
            }
        }
    }

    /// Passes the values of all calls through a codec, except those of [`Self::stored`].
    pub fn with_codec(self, codec: &Arc<ProfileCodec>) -> Self {
        Self { engine: codec.around(self.engine), patient: codec.around(self.patient), ..self }
    }

    /// Returns the addresses, beginning with the first that is healthy.
    pub async fn urls_from_live(&self) -> Vec<&str> {
        let probe = Request::get("/healthz").deadline(CHOICE_DEADLINE);
        let mut probes: FuturesOrdered<_> = self.clients.iter().map(|client| client.send(probe.clone())).collect();
        let mut urls: Vec<_> = self.urls().collect();
        while let Some(answer) = probes.next().await {
            if answer.is_ok_and(|answer| answer.status.is_success()) {
                break;
            }
            urls.rotate_left(1);
        }
        urls
    }

    /// Returns a server for each address.
    pub fn each(&self) -> Vec<Self> {
        self.clients.iter().map(|client| Self::of(vec![client.clone()], self.watch.clone())).collect()
    }

    pub fn urls(&self) -> impl Iterator<Item = &str> {
        self.clients.iter().map(Client::url)
    }

    /// Gives up on a server that has stopped answering.
    pub fn watched(self, watch: Watch) -> Self {
        Self { watch: Some(watch), ..self }
    }

    /// Leaves a silent server to the deadline of each request.
    pub fn unwatched(self) -> Self {
        Self { watch: None, ..self }
    }

    /// Returns the first address.
    pub fn url(&self) -> &str {
        self.clients[0].url()
    }

    /// Returns an engine for feeds. It tries again if a load balancer has picked a dead node.
    pub fn for_feeds(&self) -> HttpEngine {
        self.patient.clone()
    }

    /// Returns an engine that retries during a short outage, for commands that make a long series of calls.
    pub const fn patient(&self) -> &HttpEngine {
        &self.patient
    }

    /// Returns an engine without the profile's codec, which returns values as they are stored.
    pub const fn stored(&self) -> &HttpEngine {
        &self.stored
    }

    pub const fn routes(&self) -> Routes<'_> {
        self.engine.routes()
    }

    /// Awaits a call of [`Self::engine`] or [`Self::routes`].
    pub async fn ask<T: Send>(&self, call: BoxFuture<'_, EngineResult<T>>) -> Result<T, CliError> {
        let mut answer = None;
        // Hides the type, so that the rest is compiled once.
        self.complete(Box::pin(async { call.await.map(|given| answer = Some(given)) })).await?;
        Ok(answer.expect("a call that succeeds has set its answer"))
    }

    /// Reads a list to its end. `read` asks for the page after a cursor, and `split` returns its items and next cursor.
    pub async fn pages<'a, Page: Send, Item, Cursor>(
        &self,
        read: impl Fn(Option<Cursor>) -> BoxFuture<'a, EngineResult<Page>>,
        split: fn(Page) -> (Vec<Item>, Option<Cursor>),
    ) -> Result<Vec<Item>, CliError> {
        let (mut all, mut cursor) = (Vec::new(), None);
        loop {
            let (items, next) = split(self.ask(read(cursor)).await?);
            all.extend(items);
            if next.is_none() {
                return Ok(all);
            }
            cursor = next;
        }
    }

    /// Awaits a call, and replaces its error with the HTTP details in `CAUSE`, if there are any.
    async fn complete(&self, call: BoxFuture<'_, EngineResult<()>>) -> Result<(), CliError> {
        let explained = CAUSE.scope(Cell::new(None), async {
            Ok(call.await.map_err(|error| match (CAUSE.with(Cell::take), error) {
                // Prefer this error, which says to upgrade the server, to the HTTP error that prompted the version
                // check.
                (_, error) if error.code() == "server_too_old" => CliError::from(error),
                (Some(cause), _) => cause.into(),
                (None, EngineError::Transport { message, .. }) => ClientError::Garbled(message).into(),
                (None, refused) => CliError::from(refused),
            }))
        });
        self.guard(explained).await?
    }

    /// Reads the server's clock.
    pub async fn now(&self) -> Result<TimestampMs, CliError> {
        self.ask(self.engine.server_time_ms()).await
    }

    /// Asks the first address once whether it is healthy.
    pub async fn check_health(&self) -> Result<(), CliError> {
        let response = self.guard(self.clients[0].send(Request::get("/healthz"))).await?;
        if response.status.is_success() { Ok(()) } else { Err(refused(&response).into()) }
    }

    /// Starts a download from the first address. Retries a 429 for overload.
    pub async fn download(&self, request: Request<'_>) -> Result<Download, ClientError> {
        let timer = TokioTimer::default();
        let mut backoff = Backoff::new(self.overload_limit);
        loop {
            let download = self.guard(self.clients[0].download(request.clone())).await?;
            if download.status().is_success() {
                return Ok(download);
            }

            let response = self.guard(download.finish(DEADLINE_DEFAULT)).await?;
            let Some(error) = response.too_many_requests().filter(is_overload) else { return Err(refused(&response)) };
            if !backoff.wait(&timer, error.retry_after_ms()).await {
                return Err(refused(&response));
            }
        }
    }

    /// Awaits a call for as long as the server shows signs of life.
    pub async fn guard<T>(&self, call: impl Future<Output = Result<T, Error>>) -> Result<T, ClientError> {
        let ended = match &self.watch {
            Some(watch) => Box::pin(watch.guard(&self.clients[0], call)).await,
            None => call.await,
        };
        ended.map_err(|error| ClientError::of_transport(self.url(), error))
    }
}

fn refused(response: &Response) -> ClientError {
    let envelope = serde_json::from_slice(&response.bytes).unwrap_or_default();
    ClientError::Refused(Box::new(Refusal { status: response.status, envelope }))
}
