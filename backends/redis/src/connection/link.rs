//! Provides the *link*, one connection to a server that is opened on demand, and reopened after it was lost.
//!
//! Each new connection checks that it leads to the right kind of server. It also reports that server's identity to
//! [`Runs`], which detects restarts and failovers. After one of those, every link replaces its connection.

use super::dial::{Connection, dial};
use super::pipeline_error::PipelineError;
use super::runs::{Run, Runs};
use crate::address::Endpoint;
use crate::stats::Counters;
use crate::values::field;
use leasehold_backend::heartbeats::Heartbeats;
use redis::{Pipeline, Value};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// A connection is replaced after this time without a call. Load balancers drop idle ones silently, often after four
/// minutes, and a write on such a connection would have an unknown outcome.
const IDLE_MAX: Duration = Duration::from_mins(3);

/// The kind of server that a connection must lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A primary, or any node of a Cluster, whose replicas redirect.
    Primary,
    /// A primary or a replica, for a report.
    Any,
    Sentinel,
}

/// The timeouts of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) connect: Duration,
    pub(crate) response: Duration,
}

/// One connection, which the pipelines of several callers share. Each pipeline is written in one piece.
pub(crate) struct Link {
    endpoint: Endpoint,
    role: Role,
    timeouts: Timeouts,
    counters: Arc<Counters>,
    /// Detects restarted or replaced servers.
    runs: Arc<Runs>,
    /// Knows the store's latency, by which the timeout of a login is extended.
    heartbeats: Arc<Heartbeats>,
    state: Mutex<State>,
    closed: AtomicBool,
}

#[derive(Default)]
struct State {
    connection: Option<Connection>,
    /// Counts connections, so that a late failure of an old one does not
    /// close the one that replaced it.
    made: u64,
    /// The generation of [`Runs`] in which the connection was made. A new one begins when a server may have changed.
    generation: u64,
    /// The time of the last call, which is compared with [`IDLE_MAX`].
    used_at: Option<Instant>,
}

impl State {
    /// Returns the connection, unless it has closed, has been idle for too long or is from an earlier generation.
    fn usable(&self, generation: u64) -> Option<&Connection> {
        let is_current = self.generation == generation && self.used_at.is_some_and(|at| at.elapsed() < IDLE_MAX);
        self.connection.as_ref().filter(|connection| is_current && !connection.has_closed())
    }
}

impl Link {
    pub(crate) fn new(
        endpoint: Endpoint,
        role: Role,
        timeouts: Timeouts,
        counters: Arc<Counters>,
        runs: Arc<Runs>,
        heartbeats: Arc<Heartbeats>,
    ) -> Self {
        Self {
            endpoint,
            role,
            timeouts,
            counters,
            runs,
            heartbeats,
            state: Mutex::default(),
            closed: AtomicBool::default(),
        }
    }

    /// Sends a pipeline, and returns a reply for each command. An error reply is a value too.
    pub(crate) async fn send(&self, pipeline: &Pipeline) -> Result<Vec<Value>, PipelineError> {
        let count = pipeline.len();
        if count == 0 {
            return Ok(Vec::new());
        }
        let (mut connection, made) = self.connection().await?;
        let answers = connection.commands.send_packed_commands(pipeline, 0, count).await;
        Counters::add(&self.counters.round_trips, 1);
        Counters::add(&self.counters.commands, count);
        match answers {
            Ok(values) if values.len() == count => Ok(values),
            Ok(values) => {
                self.drop_connection(made).await;
                Err(PipelineError::Lost(format!("got {} replies to {count} commands", values.len())))
            }
            Err(error) => {
                self.drop_connection(made).await;
                Err(PipelineError::Lost(error.to_string()))
            }
        }
    }

    /// Returns true if the link has a usable connection.
    pub(crate) fn is_open(&self) -> bool {
        self.state.try_lock().is_ok_and(|state| state.usable(self.runs.generation()).is_some())
    }

    /// Returns the connection with its number, and opens one if necessary.
    async fn connection(&self) -> Result<(Connection, u64), PipelineError> {
        let mut state = self.state.lock().await;
        if self.closed.load(Relaxed) {
            return Err(PipelineError::Unreached("the store is closed".to_owned()));
        }
        if let Some(connection) = state.usable(self.runs.generation()).cloned() {
            state.used_at = Some(Instant::now());
            return Ok((connection, state.made));
        }

        let has_ended_while_idle = state.connection.take().is_some() && state.generation == self.runs.generation();
        // Unboxed, the state of a handshake would be part of every call's future, which is copied.
        let connected = Box::pin(self.connect()).await;

        // A Sentinel may refuse the first of the two logins that are tried, so its refusals are not logged.
        if self.role != Role::Sentinel {
            self.note_login(connected.as_ref().err());
        }
        let connection = connected.map_err(|error| match error {
            // The link had a connection, so the server has died since the last call. Report that like a broken
            // connection, so that a read is repeated on the new primary.
            PipelineError::Unreached(text) if has_ended_while_idle => PipelineError::Lost(text),
            other => other,
        })?;

        state.connection = Some(connection.clone());
        state.generation = self.runs.generation();
        state.used_at = Some(Instant::now());
        state.made += 1;
        Ok((connection, state.made))
    }

    /// Opens a connection, checks that the server has the expected [`Role`], and reports its identity to [`Runs`].
    async fn connect(&self) -> Result<Connection, PipelineError> {
        let address = self.endpoint.address();
        let failed = |error| PipelineError::of_connect(&address, &error);
        let login_time = self.heartbeats.login_time(self.timeouts.connect);
        let mut connection = dial(&self.endpoint, login_time, self.timeouts.response).await?;
        Counters::add(&self.counters.connections, 1);

        let mut info =
            async |section| redis::cmd("INFO").arg(section).query_async::<String>(&mut connection.commands).await;
        let server = info("server").await.map_err(failed)?;
        let mode = field(&server, "redis_mode").or_else(|| field(&server, "server_mode"));
        if (mode == Some("sentinel")) != (self.role == Role::Sentinel) {
            return Err(PipelineError::Denied(match self.role {
                Role::Sentinel => format!(
                    "{address} is not a Sentinel. List the Sentinels, or remove `sentinel` from the store's address."
                ),
                _ => format!(
                    "{address} is a Sentinel. Add the primary's name to the store's address, as ?sentinel=mymaster."
                ),
            }));
        }

        if self.role == Role::Sentinel {
            return Ok(connection);
        }

        let replication = info("replication").await.map_err(failed)?;
        if self.role == Role::Primary && mode != Some("cluster") && field(&replication, "role") == Some("slave") {
            return Err(PipelineError::Replica(format!("{address} is a replica and does not accept writes")));
        }
        if let Some(run) = Run::read(&server, &replication) {
            self.runs.meet(&address, run);
        }
        Ok(connection)
    }

    /// Logs the first refused login of an open store, and the next accepted one.
    fn note_login(&self, failure: Option<&PipelineError>) {
        let credentials = &self.endpoint.credentials;
        match failure {
            None if credentials.set_refused(false) => tracing::info!("the store accepts new connections again"),
            // Before the first successful connection, the refusal fails the start of the node, which reports it.
            Some(PipelineError::Denied(cause)) if self.runs.any_met() && credentials.set_refused(true) => {
                tracing::error!(
                    cause,
                    "cannot open new connections to the store; open connections are still used, but check the store's \
                     credentials now"
                );
            }
            _ => {}
        }
    }

    /// Discards the connection with the number `made`, unless it has been replaced already.
    async fn drop_connection(&self, made: u64) {
        let mut state = self.state.lock().await;
        if state.made == made {
            state.connection = None;
        }
    }

    /// Lets the next call make a new connection. Calls that are on their way
    /// keep the old one.
    pub(crate) async fn forget(&self) {
        self.state.lock().await.connection = None;
    }

    /// Closes the link permanently.
    pub(crate) async fn close(&self) {
        self.closed.store(true, Relaxed);
        self.forget().await;
    }

    /// Acts as [`Self::forget`], but does not wait for a connection that is being made.
    pub(crate) fn abandon(&self) {
        if let Ok(mut state) = self.state.try_lock() {
            state.connection = None;
        }
    }

    /// Closes it permanently without waiting for its callers, whose runtime may have stopped.
    pub(crate) fn close_now(&self) {
        self.closed.store(true, Relaxed);
        self.abandon();
    }
}
