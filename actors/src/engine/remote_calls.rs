//! Calls other nodes, for operations that need their memory, such as counts, stream tails and retention.
//!
//! Calls and feeds are identified by name, and carry JSON. `remote_answers.rs` is the receiving side.

use super::EngineHandle;
use crate::cluster::Peer;
use crate::cluster::protocol::{Call, OpenFeed, outcome_from_json, to_json};
use futures::future::join_all;
use futures::stream;
use leasehold_contract::{EngineError, EngineResult, Feed};
use serde::Serialize;
use serde::de::DeserializeOwned;

// The names of the calls. Even if a name is also a public operation, the receiver does not forward it to other nodes.
pub(crate) const READ_STATS: &str = "read_stats";
pub(crate) const READ_THROUGHPUT: &str = "read_throughput";
pub(crate) const LIST_ERRORS: &str = "list_errors";
pub(crate) const NEWEST_FLOWS: &str = "newest_flows";
pub(crate) const READ_LANE_DEMAND: &str = "read_lane_demand";
pub(crate) const READ_LIMITED: &str = "read_limited";
pub(crate) const SET_RETENTION: &str = "set_retention";
pub(crate) const TRIM_RETENTION: &str = "trim_retention";
pub(crate) const REPORT_ENDS: &str = "report_ends";
pub(crate) const REREAD_RULES: &str = "reread_rules";
pub(crate) const TAIL_STREAM: &str = "tail_stream";
pub(crate) const FOLLOW_EXECUTION: &str = "follow_execution";
pub(crate) const ACTOR_CHANGES: &str = "actor_changes";

/// Runs an operation on a peer.
pub(crate) async fn call<T: DeserializeOwned>(
    peer: &Peer,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> EngineResult<T> {
    outcome_from_json(&peer.ask(&Call { name: name.to_owned(), arguments: to_json(arguments)? }).await?)
}

/// Runs an operation on every peer, and returns the outcomes of those that answer.
pub(crate) async fn call_all<T: DeserializeOwned>(
    engine: &EngineHandle,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> Vec<T> {
    gather(engine, name, arguments).await.0
}

/// Runs an operation on every peer. Returns the outcomes, and the names of the nodes that did not respond.
pub(crate) async fn gather<T: DeserializeOwned>(
    engine: &EngineHandle,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> (Vec<T>, Vec<String>) {
    let Some(cluster) = &engine.env.cluster else { return (Vec::new(), Vec::new()) };
    let peers = cluster.peers();
    let outcomes = join_all(peers.iter().map(|peer| call(peer, name, arguments))).await;
    let note =
        |error: &EngineError| tracing::debug!(name, %error, "a node did not respond, so the result is incomplete");
    let (answered, outcomes): (Vec<_>, _) = peers
        .iter()
        .zip(outcomes)
        .filter_map(|(peer, outcome)| Some((peer.node, outcome.inspect_err(note).ok()?)))
        .unzip();
    (outcomes, cluster.missing_nodes(&answered))
}

/// Opens a feed on a peer. The feed ends only with an error, so the caller must recognise its last item.
pub(crate) async fn open<T: DeserializeOwned + Send + 'static>(
    peer: &Peer,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> EngineResult<Feed<T>> {
    let mut feed = peer.open(&OpenFeed { name: name.to_owned(), arguments: to_json(arguments)? }).await?;
    // The first item is empty, and only confirms that the feed is open.
    feed.next().await?;
    Ok(Feed::new(stream::try_unfold(feed, |mut feed| async move {
        Ok(Some((outcome_from_json(&feed.next().await?)?, feed)))
    })))
}
