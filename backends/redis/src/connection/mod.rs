//! Sends each *call*, a list of commands for one hash slot, to the primary that serves that slot.
//!
//! The store does this itself because the `redis` crate's Cluster client hides its connections, and a wait for replicas
//! applies only to the connection that wrote.
//!
//! Each primary gets one pipeline, and all are sent at once. If the server did not start a command, because the slot
//! has moved or the store's Lua library is missing, the cause is fixed and the command is resent. A pipeline without a
//! response may have run, so it is resent only if the caller has marked it as repeatable.
//!
//! `topology` maps slots to primaries, and `discovery` updates that map. `group` builds the pipelines, and `link` sends
//! them. `runs` detects restarted servers, and `replication` waits for a Cluster's replicas.

mod dial;
mod discovery;
mod group;
mod link;
mod pipeline_error;
mod replicas;
mod replication;
mod runs;
mod sentinels;
mod shard;
mod topology;

pub(crate) use link::{Role, Timeouts};
pub(crate) use pipeline_error::PipelineError;
pub(crate) use runs::Runs;
pub(crate) use topology::{Channel, ChannelTimeouts, Primary, Topology, TopologyBuilder, slot_of};

use crate::address::Endpoint;
use crate::errors;
use crate::library;
use crate::stats::Counters;
use futures::future::join_all;
use leasehold_backend::heartbeats::Heartbeats;
use leasehold_backend::{StoreError, StoreResult};
use parking_lot::RwLock;
use redis::{Cmd, Value};
use sentinels::Sentinels;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;
use tokio::sync::Mutex;

/// The most commands of one pipeline.
const COMMANDS_MAX: usize = 512;

/// The most tries of a call that the server rejects for a cause that can be fixed, such as a moved slot.
const TRIES: usize = 4;

/// Commands for one slot, answered together.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) slot: u16,
    pub(crate) commands: Vec<Cmd>,
}

impl Call {
    /// Returns a call for the slot of a hash tag, which is the part of a key's name between braces.
    pub(crate) fn new(tag: &str, commands: Vec<Cmd>) -> Self {
        Self { slot: slot_of(tag), commands }
    }
}

/// Options for sending calls.
#[derive(Clone, Debug)]
pub(crate) struct SendOptions {
    /// Selects which of the primary's connections is used.
    pub(crate) channel: Channel,
    /// True if an unanswered pipeline may be sent again.
    pub(crate) repeatable: bool,
    /// A command that ends each pipeline, and waits for the disk or for replicas.
    pub(crate) wait: Option<Wait>,
}

impl SendOptions {
    /// A read: may be sent again.
    pub(crate) const READ: Self = Self { channel: Channel::Reads, repeatable: true, wait: None };
}

/// A wait for the disk or for replicas.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) command: Cmd,
    /// Number of acknowledgements required.
    pub(crate) wanted: u32,
}

impl Wait {
    /// Returns the reason why the wait's reply does not confirm durability, or `None` if it does.
    fn shortfall(&self, answer: &Value) -> Option<String> {
        // `WAIT` returns the number of replicas that have the writes.
        let got = match answer {
            Value::Int(replicas) => Some(*replicas),
            // `WAITAOF` returns two counts: for this server's disk, and for the disks of replicas.
            Value::Array(counts) => match counts.first() {
                Some(Value::Int(local)) => Some(*local),
                _ => None,
            },
            _ => None,
        };
        match got {
            Some(got) if got >= i64::from(self.wanted) => None,
            Some(got) => Some(format!("only {got} of {} acknowledgements arrived in time", self.wanted)),
            None => Some(format!("the wait for durability returned the unexpected value {answer:?}")),
        }
    }
}

/// The outcome of a call.
#[derive(Clone, Debug)]
pub(crate) enum Answer {
    /// One reply per command, including error replies.
    Values(Vec<Value>),
    /// Nothing was executed.
    Unreached(String),
    /// It may have been executed, or is not as durable as it should be.
    Unknown(String),
}

impl Answer {
    /// Returns the replies of a read. A lost response is retryable, because a read has no effect.
    pub(crate) fn read(self) -> StoreResult<Vec<Value>> {
        match self {
            Self::Values(values) => match values.iter().find_map(error_of) {
                Some(error) => Err(errors::of_server(error)),
                None => Ok(values),
            },
            Self::Unreached(text) => Err(StoreError::busy(text).unsent()),
            Self::Unknown(text) => Err(StoreError::busy(text)),
        }
    }

    /// Returns the replies of a write. A lost response has an unknown outcome.
    pub(crate) fn write(self) -> StoreResult<Vec<Value>> {
        match self {
            Self::Unknown(text) => Err(StoreError::unknown(text)),
            other => other.read(),
        }
    }
}

pub(crate) const fn error_of(value: &Value) -> Option<&redis::ServerError> {
    match value {
        Value::ServerError(error) => Some(error),
        _ => None,
    }
}

/// All connections of a store, and the current map of its primaries.
pub(crate) struct Connections {
    topology_builder: TopologyBuilder,
    topology: RwLock<Arc<Topology>>,
    sentinels: Option<Sentinels>,
    /// The key of the store's metadata and the store id in it, once the store is prepared.
    identity: OnceLock<(Vec<u8>, String)>,
    /// The outcome of the last *survey*, a search for the primaries. The lock admits one survey at a time.
    survey: Mutex<Result<(), PipelineError>>,
    /// Counts finished surveys.
    surveys: AtomicU64,
    /// True from a logged failure until the next successful survey.
    survey_fails: AtomicBool,
    closed: AtomicBool,
    /// The runtime that drives all connections except those of heartbeats.
    home: RwLock<Handle>,
    pub(crate) counters: Arc<Counters>,
}

impl Connections {
    pub(crate) fn new(topology_builder: TopologyBuilder) -> Self {
        let counters = Arc::clone(&topology_builder.counters);
        Self {
            sentinels: Sentinels::of(&topology_builder),
            topology_builder,
            topology: RwLock::default(),
            identity: OnceLock::new(),
            survey: Mutex::new(Ok(())),
            surveys: AtomicU64::default(),
            survey_fails: AtomicBool::default(),
            closed: AtomicBool::default(),
            home: RwLock::new(Handle::current()),
            counters,
        }
    }

    /// Returns host and port of each configured server.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.topology_builder.address.seeds.iter().map(Endpoint::address).collect()
    }

    /// The last known topology.
    pub(crate) fn topology(&self) -> Arc<Topology> {
        Arc::clone(&self.topology.read())
    }

    /// Returns the tracker that detects restarted or replaced servers.
    pub(crate) fn runs(&self) -> &Runs {
        &self.topology_builder.runs
    }

    /// Returns the runtime for work that a heartbeat starts on other connections. Heartbeats may have a runtime of
    /// their own, and the runtime that opens a connection also drives it.
    pub(crate) fn home(&self) -> Handle {
        self.home.read().clone()
    }

    /// Makes the caller's runtime the one that [`Self::home`] returns.
    pub(crate) fn set_home(&self) {
        *self.home.write() = Handle::current();
    }

    /// Loads the library, and returns the server's error if that fails. It is no error if another node was faster,
    /// because a library's name determines its code.
    pub(crate) async fn load_library(
        &self,
        primary: &Primary,
        channel: Channel,
    ) -> Result<Option<redis::ServerError>, PipelineError> {
        let load = redis::cmd("FUNCTION").arg("LOAD").arg(library::code()).clone();
        let values = primary.send(channel, [&load]).await?;
        match values.first().and_then(error_of) {
            Some(error) if error.details().is_some_and(|text| text.contains("already exists")) => Ok(None),
            Some(error) => Ok(Some(error.clone())),
            None => {
                Counters::add(&self.counters.libraries_loaded, 1);
                Ok(None)
            }
        }
    }

    pub(crate) fn heartbeats(&self) -> &Heartbeats {
        &self.topology_builder.heartbeats
    }

    /// Sends a command once, over a connection that is made for it.
    pub(crate) async fn call_on_new_connection(&self, slot: u16, command: &Cmd) -> StoreResult<Vec<Value>> {
        let TopologyBuilder { role, timeouts, .. } = self.topology_builder;
        let endpoint = self.topology().of(slot).map(|primary| primary.endpoint.clone());
        let endpoint = endpoint.ok_or_else(|| StoreError::busy("no server has the slot"))?;
        let link = self.topology_builder.link(endpoint, role, timeouts.writes);
        let values = link.send(redis::pipe().add_command(command.clone())).await;
        Answer::Values(values.map_err(|error| StoreError::unknown(error.text()))?).write()
    }

    /// Sends one call.
    pub(crate) async fn call(self: &Arc<Self>, how: &SendOptions, call: Call) -> Answer {
        let mut answers = self.calls(how, vec![call]).await;
        answers.pop().unwrap_or_else(|| Answer::Unreached("no call".to_owned()))
    }

    /// Sends calls, and returns their answers in the same order.
    pub(crate) async fn calls(self: &Arc<Self>, how: &SendOptions, mut calls: Vec<Call>) -> Vec<Answer> {
        let mut answers: Vec<Option<Answer>> = calls.iter().map(|_| None).collect();
        // The indexes of the calls that must still be sent.
        let mut open: Vec<usize> = (0..calls.len()).collect();

        for tries_left in (0..TRIES).rev() {
            let groups = group::group(&self.topology(), how, &mut calls, &open, &mut answers);
            let results = join_all(groups.iter().map(|group| group.send(how))).await;

            // Record the answers, and fix whatever kept a call from running.
            open.clear();
            let mut refresh = false;
            for (group, result) in groups.into_iter().zip(results) {
                // A pipeline that may have run is repeated only after the first try.
                let repeat = how.repeatable && tries_left == TRIES - 1;
                let again = group.settle(result, repeat, &mut answers);
                refresh |= again.refresh;
                if again.reconnect {
                    self.runs().retire_connections();
                }
                if again.load
                    && let Err(text) = Box::pin(self.reload_library(&group.primary, how.channel)).await
                {
                    tracing::warn!(
                        text,
                        server = group.primary.address,
                        "the function library cannot be loaded; calls to this Redis server fail without Leasehold's \
                         Lua functions, and each one retries the load. Check that the Redis user may run FUNCTION \
                         LOAD"
                    );
                }
                if tries_left > 0 && !again.calls.is_empty() {
                    group.give_back(&mut calls, &again.calls);
                }
                open.extend(again.calls);
            }

            if refresh && how.channel == Channel::Heartbeats {
                let connections = Arc::clone(self);
                // A heartbeat waits neither for other servers nor for a busy runtime. A later one finds the result.
                self.home().spawn(async move { connections.rediscover().await });
            } else if refresh {
                Box::pin(self.rediscover()).await;
            }

            if open.is_empty() || tries_left == 0 {
                break;
            }
        }
        answers.into_iter().map(|answer| answer.unwrap_or_else(|| Answer::Unreached("not sent".to_owned()))).collect()
    }

    /// Loads the library after a call has found it missing. A heartbeat does so on its own connection.
    async fn reload_library(&self, primary: &Primary, channel: Channel) -> Result<(), String> {
        let channel = if channel == Channel::Heartbeats { channel } else { Channel::Ownership };
        match self.load_library(primary, channel).await {
            Ok(None) => Ok(()),
            Ok(Some(error)) => Err(errors::text(&error)),
            Err(error) => Err(error.text().to_owned()),
        }
    }

    /// Closes every connection permanently.
    pub(crate) async fn close(&self) {
        self.closed.store(true, Relaxed);
        self.topology().close().await;
        if let Some(sentinels) = &self.sentinels {
            sentinels.close().await;
        }
    }
}
