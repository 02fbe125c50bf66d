//! Maps hash slots to a single server or to the primaries of a Cluster, and holds the connections to each primary.
//!
//! Redis answers a connection's commands in order, so one slow command delays all later ones. Each primary therefore
//! has separate [connections](super::link) for separate purposes, which a [`Channel`] selects.

use super::link::{Link, Role, Timeouts};
use super::pipeline_error::PipelineError;
use super::replicas::ReplicaWatch;
use super::runs::Runs;
use crate::address::{Address, Endpoint};
use crate::stats::Counters;
use leasehold_backend::heartbeats::Heartbeats;
use leasehold_backend::{ReadGate, SystemClock, urgency};
use leasehold_core::partition::crc16;
use redis::{Cmd, Pipeline, Value};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Number of hash slots in a Cluster.
const SLOTS: u16 = 16384;

/// The most pipelines of reads in flight to one primary, and the most of those that are for API callers.
const READS_MAX: usize = 1024;
const CALLER_READS_MAX: usize = 128;

/// The slot of a hash tag.
pub(crate) fn slot_of(tag: &str) -> u16 {
    crc16(tag.as_bytes()) % SLOTS
}

/// A server that takes writes, with the connections to it.
pub(crate) struct Primary {
    pub(crate) address: String,
    pub(super) endpoint: Endpoint,
    /// Limits the concurrent reads. Each primary has its own gate, so that an unresponsive one holds up no other.
    pub(super) gate: ReadGate,
    /// The links for reads. The first carries only the engine's urgent reads, which must not stand behind large answers
    /// for API callers.
    reads: Vec<Link>,
    /// Counts the reads that are not urgent, which take turns on the other links.
    next_read: AtomicUsize,
    /// Commits have their own link, because a wait for the disk or for replicas blocks the whole connection.
    writes: Link,
    /// Registering a node or marking it as dead must not stand behind such a wait.
    ownership: Link,
    /// Opened by the first heartbeat, so the runtime of heartbeats drives it.
    heartbeats: Link,
    /// Follows how far this primary's replicas have got.
    pub(super) replicas: ReplicaWatch,
}

/// Which connection a call travels on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Channel {
    /// Reads, several connections.
    Reads,
    /// Commits and takeovers.
    Writes,
    /// Registering nodes, marking them as dead, and storing their descriptions and shared settings.
    Ownership,
    /// Heartbeats only.
    Heartbeats,
}

impl Primary {
    fn new(endpoint: &Endpoint, of: &TopologyBuilder) -> Self {
        let link = |timeouts| of.link(endpoint.clone(), of.role, timeouts);
        let TopologyBuilder { readers, timeouts, .. } = *of;
        Self {
            address: endpoint.address(),
            endpoint: endpoint.clone(),
            gate: ReadGate::new(READS_MAX, CALLER_READS_MAX, timeouts.reads.response, Arc::new(SystemClock::default())),
            reads: (0..readers.max(1)).map(|_| link(timeouts.reads)).collect(),
            next_read: AtomicUsize::new(0),
            writes: link(timeouts.writes),
            ownership: link(timeouts.writes),
            heartbeats: link(timeouts.writes),
            replicas: ReplicaWatch::new(link(timeouts.reads)),
        }
    }

    fn link(&self, channel: Channel) -> &Link {
        match channel {
            Channel::Reads if urgency::is_urgent() || self.reads.len() == 1 => &self.reads[0],
            Channel::Reads => &self.reads[1 + self.next_read.fetch_add(1, Relaxed) % (self.reads.len() - 1)],
            Channel::Writes => &self.writes,
            Channel::Ownership => &self.ownership,
            Channel::Heartbeats => &self.heartbeats,
        }
    }

    /// Sends commands in one piece on one connection.
    pub(crate) async fn send(
        &self,
        channel: Channel,
        commands: impl IntoIterator<Item = &Cmd>,
    ) -> Result<Vec<Value>, PipelineError> {
        let mut pipeline = Pipeline::new();
        for command in commands {
            pipeline.add_command(command.clone());
        }
        self.send_pipeline(channel, &pipeline).await
    }

    /// Sends a pipeline in one piece on one connection.
    pub(crate) async fn send_pipeline(
        &self,
        channel: Channel,
        pipeline: &Pipeline,
    ) -> Result<Vec<Value>, PipelineError> {
        let answers = self.link(channel).send(pipeline).await;
        let lacks_login =
            matches!(answers, Err(PipelineError::Unreached(_) | PipelineError::Crowded(_) | PipelineError::Denied(_)));
        if channel == Channel::Heartbeats && lacks_login && self.ownership.is_open() {
            // The heartbeat cannot open its own connection, so it borrows the one over which the node has registered.
            // If that fails too, the first error is returned, because it names the cause.
            return Box::pin(self.ownership.send(pipeline)).await.or(answers);
        }
        if channel == Channel::Reads && matches!(answers, Err(PipelineError::Lost(_))) {
            // The other connections have probably broken too, and the retry must not use one of them.
            for link in &self.reads {
                link.forget().await;
            }
        }
        answers
    }

    /// Makes the next heartbeat use a new connection.
    pub(crate) fn abandon_heartbeats(&self) {
        self.heartbeats.abandon();
    }

    async fn close(&self) {
        self.heartbeats.close_now();
        self.replicas.close();
        for link in self.reads.iter().chain([&self.writes, &self.ownership]) {
            link.close().await;
        }
    }
}

/// Timeouts by kind of connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChannelTimeouts {
    pub(crate) reads: Timeouts,
    pub(crate) writes: Timeouts,
}

/// Consecutive slots of one primary.
pub(super) struct SlotRange {
    first: u16,
    last: u16,
    /// An index into [`Topology::primaries`].
    primary: usize,
}

/// The assignment of hash slots to primaries.
#[derive(Default)]
pub(crate) struct Topology {
    pub(crate) primaries: Vec<Arc<Primary>>,
    /// Empty outside a Cluster.
    pub(super) ranges: Vec<SlotRange>,
    /// True for a Cluster.
    pub(crate) clustered: bool,
}

impl Topology {
    /// The primary of a slot.
    pub(crate) fn of(&self, slot: u16) -> Option<&Arc<Primary>> {
        self.primaries.get(self.place_of(slot)?)
    }

    /// Returns the index of a slot's primary in [`Self::primaries`].
    pub(crate) fn place_of(&self, slot: u16) -> Option<usize> {
        if !self.clustered {
            return Some(0);
        }
        self.ranges.iter().find(|range| (range.first..=range.last).contains(&slot)).map(|range| range.primary)
    }

    /// Returns true if a primary of `before` has been replaced by a new one, as in a failover.
    ///
    /// Resizing a Cluster only adds or only removes primaries, and moves each slot with all its data.
    pub(super) fn replaces_a_primary_of(&self, before: &Self) -> bool {
        self.lacks_a_primary_of(before) && before.lacks_a_primary_of(self)
    }

    fn lacks_a_primary_of(&self, other: &Self) -> bool {
        other.primaries.iter().any(|theirs| self.primaries.iter().all(|ours| ours.address != theirs.address))
    }

    pub(crate) async fn close(&self) {
        for primary in &self.primaries {
            primary.close().await;
        }
    }
}

/// Makes topologies, keeping the connections to servers that stay.
pub(crate) struct TopologyBuilder {
    pub(crate) address: Address,
    /// The kind of server that the links to primaries accept.
    pub(crate) role: Role,
    /// The number of connections for reads to each primary.
    pub(crate) readers: usize,
    pub(crate) timeouts: ChannelTimeouts,
    pub(crate) counters: Arc<Counters>,
    /// Detects restarted or replaced servers.
    pub(crate) runs: Arc<Runs>,
    pub(crate) heartbeats: Arc<Heartbeats>,
}

impl TopologyBuilder {
    /// Returns the servers that the URLs name, each with new links.
    pub(crate) fn seeds(&self) -> Vec<Arc<Primary>> {
        self.address.seeds.iter().map(|seed| Arc::new(Primary::new(seed, self))).collect()
    }

    pub(super) fn link(&self, endpoint: Endpoint, role: Role, timeouts: Timeouts) -> Link {
        Link::new(
            endpoint,
            role,
            timeouts,
            Arc::clone(&self.counters),
            Arc::clone(&self.runs),
            Arc::clone(&self.heartbeats),
        )
    }

    /// Returns the server at an endpoint, with its connections if it is known.
    pub(super) fn primary(&self, endpoint: &Endpoint, before: &Topology) -> Arc<Primary> {
        let address = endpoint.address();
        let known = before.primaries.iter().find(|known| known.address == address);
        known.map_or_else(|| Arc::new(Primary::new(endpoint, self)), Arc::clone)
    }

    /// Reads the answer to `CLUSTER SLOTS` that `asked` gave.
    pub(crate) fn cluster(&self, answer: &Value, asked: &Primary, before: &Topology) -> Option<Topology> {
        let template = self.address.seeds.first()?;
        let mut topology = Topology { clustered: true, ..Topology::default() };
        for range in array(answer)? {
            let [first, last, primary, ..] = array(range)? else { return None };
            let [host, port, ..] = array(primary)? else { return None };
            let host = host_of(host, &asked.address)?;
            let port = u16::try_from(int(port)?).ok()?;
            let endpoint = template.at(host, port);

            let address = endpoint.address();
            let at = topology.primaries.iter().position(|known| known.address == address).unwrap_or_else(|| {
                topology.primaries.push(self.primary(&endpoint, before));
                topology.primaries.len() - 1
            });
            let first = u16::try_from(int(first)?).ok()?;
            let last = u16::try_from(int(last)?).ok()?;
            topology.ranges.push(SlotRange { first, last, primary: at });
        }
        (!topology.ranges.is_empty()).then_some(topology)
    }
}

/// Returns the host that a node announces, or that of the asked node if it announces none.
fn host_of(announced: &Value, asked: &str) -> Option<String> {
    let known = text(announced).filter(|host| !host.is_empty() && host != "?");
    known.or_else(|| asked.rsplit_once(':').map(|(host, _)| host.to_owned()))
}

fn array(value: &Value) -> Option<&[Value]> {
    match value {
        Value::Array(values) => Some(values),
        _ => None,
    }
}

const fn int(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        _ => None,
    }
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::BulkString(bytes) => String::from_utf8(bytes.clone()).ok(),
        Value::SimpleString(text) => Some(text.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_host_is_on_the_host_that_was_asked() {
        let named = |host: &str| Value::BulkString(host.into());
        for (announced, host) in [(named("?"), "asked"), (named(""), "asked"), (Value::Nil, "asked"), (named("b"), "b")]
        {
            assert_eq!(host_of(&announced, "asked:1").unwrap(), host);
        }
    }

    #[test]
    fn only_a_replaced_primary_is_a_failover() {
        let timeouts = Timeouts { connect: std::time::Duration::ZERO, response: std::time::Duration::ZERO };
        let topology = |hosts: &str| {
            let urls: Vec<_> = hosts.chars().map(|host| format!("redis://{host}")).collect();
            let builder = TopologyBuilder {
                address: Address::parse(&urls).unwrap(),
                role: Role::Primary,
                readers: 1,
                timeouts: ChannelTimeouts { reads: timeouts, writes: timeouts },
                counters: Arc::default(),
                runs: Arc::default(),
                heartbeats: Arc::default(),
            };
            Topology { primaries: builder.seeds(), ..Topology::default() }
        };
        for (before, after, is_failover) in [
            ("a", "b", true),
            ("abc", "abd", true),
            ("abc", "cab", false),
            ("abc", "abcd", false),
            ("abc", "ab", false),
        ] {
            assert_eq!(topology(after).replaces_a_primary_of(&topology(before)), is_failover, "{before} to {after}");
        }
        assert!(!topology("a").replaces_a_primary_of(&Topology::default()));
    }

    #[test]
    fn slots_are_those_of_the_servers() {
        // As `CLUSTER KEYSLOT` answers.
        assert_eq!(slot_of("123456789"), 12739);
        assert_eq!(slot_of("foo"), 12182);
    }
}
