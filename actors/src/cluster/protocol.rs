//! Defines the requests between nodes. Forwarded commands are encoded in [`leasehold_core::wire`].
//!
//! A request with an unknown field is rejected, while unknown fields in a response are ignored. A new field must
//! therefore be optional, and is sent only once the node info of every member lists a protocol version that has it.
//!
//! Each request names its connection: `Control` for small, urgent requests, `Actors` for the calls of live actors, and
//! `Data` for the others. It also has a
//! route, which is its name on the wire. `moves.rs` explains `Offer` and `Go`.

pub(crate) use super::peer::Request;

use crate::apps::fleet_control::{FleetOrder, FleetView};
use crate::write::dispatcher::{Floors, Needs, WorkerSpec};
use bytes::Bytes;
use leasehold_backend::Owner;
use leasehold_contract::{EngineError, EngineResult, Task};
use leasehold_core::event::EventId;
use leasehold_core::ids::{ExecutionId, LaneId, NodeId, RequestId, WorkerId};
use leasehold_core::log::LogEntry;
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use leasehold_core::wire;
use leasehold_link::{Channel, Pool};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The route of forwarded commands.
pub(super) const COMMANDS_ROUTE: &str = "commands";
/// The route at which a node answers an empty map with an encoded `Result` of its [`super::ClusterReport`].
pub const REPORT_ROUTE: &str = "report";

/// A live actor whose call has run for too long.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HungActor {
    pub kind: String,
    pub key: String,
    pub method: String,
    pub running_ms: u64,
}

/// Declares each request as `Connection Name(route) in Pool { fields } -> Response;`. The pool is optional.
macro_rules! requests {
    ($($(#[$doc:meta])* $channel:ident $name:ident($route:expr) $(in $pool:ident)? {
        $($(#[$attribute:meta])* $field:ident: $type:ty),*
    } -> $answer:ty;)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Debug, Serialize, Deserialize)]
            pub(crate) struct $name { $($(#[$attribute])* pub $field: $type),* }

            impl Request for $name {
                const ROUTE: &'static str = $route;
                const CHANNEL: Channel = Channel::$channel;
                $(const POOL: Pool = Pool::$pool;)?
                type Answer = $answer;
            }
        )*

        /// Each route, with a function that decodes its request and its answer and encodes them again.
        #[cfg(test)]
        const ROUTES: &[(&str, tests::Recode)] = &[$(($route, tests::recode::<$name>)),*];
    };
}

requests! {
    /// Streams the receiver's status, after each change and at least once per ping interval.
    Control Listen("news") in Cluster {} -> PeerStatus;
    /// Checks that requests reach the peer. Its status updates prove only the other direction.
    Control Ping("ping") in Cluster {} -> ();
    /// The same check for the data connection.
    Data PingData("ping-data") in Cluster {} -> ();
    /// The same check for the connection of live actors.
    Actors PingActors("ping-actors") in Cluster {} -> ();
    /// Asks the receiver to load the queues of these lanes, because they have a worker.
    Control Want("want") in Cluster { lanes: Vec<LaneId> } -> ();
    /// Proposes a move. The response lists the accepted partitions. `is_needed` is false for mere rebalancing.
    Control Offer("offer") in Cluster { partitions: Vec<Partition>, is_needed: bool } -> Vec<Partition>;
    /// Permits the receiver to acquire released partitions. The response lists those it acquired, with their new
    /// epochs.
    Control Go("go") in Cluster { given: Vec<PartitionEpoch> } -> Vec<PartitionEpoch>;
    /// Claims ready work for a worker of the sender, without waiting for more.
    ///
    /// With `searches`, it tries each partition for one task and skips work that a budget or quota blocks. `credits` is
    /// the most tasks to claim, and `floors` is the least urgent priority to take in each lane.
    Data Claim("claim") {
        worker: WorkerSpec,
        credits: u32,
        searches: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        floors: Option<Floors>
    } -> Claimed;
    /// Finds the executions that a request has claimed.
    Control ClaimedBefore("claimed-before") { request_id: RequestId } -> Leased;
    /// Reads the expiry that the owner has promised for a lease, which may be later than the stored one.
    Control LeaseExpiry("lease") { execution_id: ExecutionId } -> Option<TimestampMs>;
    /// Waits until an execution has finished.
    Data Watch("watch") { execution_id: ExecutionId } -> Ended;
    /// Reloads a partition whose index was repaired.
    Control Reload("reload") { partition: Partition } -> ();
    /// Reads the latest position (the head) of each event log that the receiver owns.
    Control ReadHeads("heads") {} -> Vec<(Partition, EventId)>;
    /// Streams the log entries that the receiver commits.
    Data FollowLog("log") in Cluster {} -> Logged;
    /// Runs an operation that needs the receiver's memory. Arguments and outcome have their public JSON form.
    Data Call("call") { name: String, arguments: Bytes } -> Bytes;
    /// The same for an operation that waits, or yields items over time.
    Data OpenFeed("feed") { name: String, arguments: Bytes } -> Bytes;
    /// Delivers a message to a live actor. An *ask* waits for the actor's reply, which the answer holds. A *tell* does
    /// not.
    ///
    /// `forwarded_from` is set if a previous owner passes a tell on. It is the epoch that first accepted the tell.
    Actors ToActor("actor") {
        kind: String,
        key: String,
        call: MethodCall,
        is_ask: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        forwarded_from: Option<u64>,
        /// True if the argument and the reply are JSON, for a caller that is no node.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_json: bool,
        /// Further tells. Once `call` is in the mailbox, the receiver adds as many as fit, and answers with their number.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        followers: Vec<MethodCall>,
        /// Set if the sender may ask what became of these tells.
        #[serde(skip_serializing_if = "Option::is_none")]
        stamp: Option<Stamp>
    } -> Option<Bytes>;
    /// Asks how many followers of a request are in the mailbox. `None` means that none of its tells will ever be.
    Data CountArrived("count-arrived") in Cluster { stamp: Stamp } -> Option<usize>;
    /// Stops a live actor, and starts no instance while the request is open. The response is true if one was running.
    Data HoldActor("hold-actor") { kind: String, key: String } -> bool;
    /// Waits until the receiver's live actors between two epochs have forwarded their messages, or have stopped.
    ///
    /// `actor` selects one kind and key. The response is true while any earlier actor of the partition is left.
    Data AwaitActors("await-actors") in Cluster {
        partition: Partition,
        after_epoch: u64,
        before_epoch: u64,
        actor: Option<(String, String)>,
        until_stopped: bool
    } -> bool;
    /// Asks the owner of a partition whether it has a kind of live actors, and can decode a message for it.
    Data CheckMessage("check-message") in Cluster { partition: Partition, kind: String, call: MethodCall } -> bool;
    /// Streams the items of a live actor's topic, where `None` is a gap. The first response confirms the subscription.
    Data Subscribe("subscribe") in Subscriptions { kind: String, key: String, topic: String } -> Vec<Option<Bytes>>;
    /// Lists the receiver's live actors whose call has run for too long.
    Control ListHung("hung-actors") {} -> Vec<HungActor>;
    /// Lists or changes the receiver's fleets of one name, or all.
    Control OrderFleets("fleets") { worker_id: Option<WorkerId>, order: FleetOrder } -> Vec<FleetView>;
    /// Reads the receiver's view of the cluster.
    Control Report(REPORT_ROUTE) {} -> super::ClusterReport;
}

/// Identifies a request with tells among those of its sender (`delivery/stamps.rs`).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub slot: u64,
    pub number: u64,
}

/// A partition with the epoch under which it is owned.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct PartitionEpoch {
    pub partition: Partition,
    pub epoch: u64,
}

impl PartitionEpoch {
    pub const fn of(owner: &Owner) -> Self {
        Self { partition: owner.partition, epoch: owner.epoch }
    }

    /// Returns the ownership of this partition and epoch by `node`.
    pub const fn by(self, node: NodeId) -> Owner {
        Owner { partition: self.partition, node, epoch: self.epoch }
    }
}

/// The status update that a node streams to its peers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PeerStatus {
    pub is_leaving: bool,
    /// All partitions of the node. Empty if it has neither gained one nor begun to leave since the last update.
    pub owned: Vec<PartitionEpoch>,
    /// The names of its live actors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<String>,
    /// Its unclaimed work.
    pub needs: Needs,
}

/// The response to a claim.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Claimed {
    pub tasks: Vec<Task>,
    /// The sender's remaining unclaimed work.
    pub needs: Needs,
}

/// A call of a live actor's method.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MethodCall {
    pub method: String,
    pub argument: Bytes,
    /// The asks that wait for this call, the nearest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<WaitingAsk>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<TraceContext>,
}

/// An ask that a live actor's method or hook is waiting for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WaitingAsk {
    pub kind: String,
    pub key: String,
    pub epoch: u64,
    pub number: u64,
}

/// The executions that are leased to one claim request.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Leased {
    pub executions: Vec<ExecutionId>,
    /// The partitions that have answered.
    pub partitions: Vec<u16>,
}

/// The final state of an execution.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ended {
    #[serde(with = "wire::stored")]
    pub execution: Arc<Execution>,
}

/// A durable entry of a log.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub partition: Partition,
    pub id: EventId,
    #[serde(with = "wire::stored")]
    pub entry: LogEntry,
}

/// The next entries of a node's event logs. If entries were skipped, `heads` has the latest position of each log, and
/// the receiver must read the gap from the store.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Logged {
    pub entries: Vec<Entry>,
    pub heads: Vec<(Partition, EventId)>,
}

/// Encodes arguments or an outcome in their public form.
pub(crate) fn to_json(value: &impl Serialize) -> EngineResult<Bytes> {
    serde_json::to_vec(value).map(Bytes::from).map_err(|error| EngineError::invalid_input(error.to_string()))
}

/// Reads an outcome, ignoring unknown fields.
pub(crate) fn outcome_from_json<T: DeserializeOwned>(bytes: &[u8]) -> EngineResult<T> {
    serde_json::from_slice(bytes).map_err(|error| EngineError::corruption("answer", "json", &error.to_string()))
}

/// Reads arguments, refusing unknown fields.
pub(crate) fn arguments_from_json<T: DeserializeOwned>(bytes: &[u8]) -> EngineResult<T> {
    let mut unknown = None;
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let read = serde_ignored::deserialize(&mut reader, |path| unknown = Some(path.to_string()));
    match unknown {
        Some(field) => Err(EngineError::invalid_input(format!(
            "{field}: not supported by the version of the node that owns the partition; upgrade that node"
        ))),
        None => read.map_err(|error| EngineError::invalid_input(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub type Recode = fn([Vec<u8>; 2]) -> EngineResult<[Bytes; 2]>;

    pub fn recode<R: Request>([request, answer]: [Vec<u8>; 2]) -> EngineResult<[Bytes; 2]> {
        let answer: R::Answer = wire::decode_answer::<EngineResult<_>>(&answer)??;
        Ok([wire::encode(&wire::decode_request::<R>(&request)?)?, wire::encode(&EngineResult::Ok(answer))?])
    }

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    }

    /// A line holds a route, a request and its answer in hexadecimal digits. A new route adds one, and none changes.
    #[test]
    fn the_kept_messages_of_every_route_are_read_and_written_as_before() {
        let kept = std::fs::read_to_string("tests/protocols/1.txt").unwrap();
        let mut routes = std::collections::BTreeSet::new();
        for line in kept.lines() {
            let [route, request, answer] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let (_, recode) = ROUTES.iter().find(|(known, _)| *known == route).expect(route);
            let messages = [request, answer].map(bytes);
            assert_eq!(recode(messages.clone()), Ok(messages.map(Bytes::from)), "{route}");
            routes.insert(route);
        }
        assert_eq!(routes, ROUTES.iter().map(|(route, _)| *route).collect());
    }

    #[test]
    fn arguments_with_an_unknown_field_are_refused() {
        let refusal =
            arguments_from_json::<leasehold_contract::TrimRetention>(br#"{"limit":1,"lanes":[]}"#).unwrap_err();
        assert!(refusal.to_string().contains("lanes"), "{refusal}");
    }
}
