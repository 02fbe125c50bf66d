//! Runs operations on the node whose memory they need: counts, tails and retention.

use super::{EngineHandle, retention, stats, streams};
use crate::cluster::Peer;
use crate::cluster::protocol::{Call, OpenFeed, arguments_from_json, outcome_from_json, to_json};
use bytes::Bytes;
use futures::future::{join_all, ready};
use futures::stream::{self, BoxStream, StreamExt};
use leasehold_contract::{EngineError, EngineResult, Feed};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The names of the calls. Those of public operations run on the receiver alone.
pub(super) const READ_STATS: &str = "read_stats";
pub(super) const READ_LANE_DEMAND: &str = "read_lane_demand";
pub(super) const SET_RETENTION: &str = "set_retention";
pub(super) const TRIM_RETENTION: &str = "trim_retention";
pub(super) const REPORT_ENDS: &str = "report_ends";
pub(super) const REREAD_RULES: &str = "reread_rules";
pub(super) const TAIL_STREAM: &str = "tail_stream";
pub(super) const FOLLOW_EXECUTION: &str = "follow_execution";

fn unknown(name: &str) -> EngineError {
    EngineError::invalid_input(format!("operation {name:?}: the owner's program does not know it"))
}

/// Answers a peer's call.
pub(crate) async fn answer(engine: EngineHandle, Call { name, arguments }: Call) -> EngineResult<Bytes> {
    match name.as_str() {
        READ_STATS => to_json(&stats::stats_here(&engine, &arguments_from_json(&arguments)?).await),
        READ_LANE_DEMAND => to_json(&stats::demand_here(&engine, &arguments_from_json(&arguments)?).await),
        SET_RETENTION => to_json(&retention::set_here(&engine, arguments_from_json(&arguments)?).await?),
        TRIM_RETENTION => to_json(&retention::trim_here(&engine, arguments_from_json(&arguments)?).await?),
        REPORT_ENDS => to_json(&retention::take_report(&engine, arguments_from_json(&arguments)?).await?),
        REREAD_RULES => {
            engine.env.retention.report_rules();
            to_json(&())
        }
        _ => Err(unknown(&name)),
    }
}

/// Opens a feed for a peer. An empty first item confirms it.
pub(crate) async fn feed(
    engine: EngineHandle,
    OpenFeed { name, arguments }: OpenFeed,
) -> EngineResult<BoxStream<'static, EngineResult<Bytes>>> {
    let items = match name.as_str() {
        TAIL_STREAM => {
            let args = arguments_from_json(&arguments)?;
            stream::once(async move { to_json(&streams::tail_here(&engine, args).await?) }).boxed()
        }
        FOLLOW_EXECUTION => {
            let feed = streams::follow_here(&engine, arguments_from_json(&arguments)?).await?;
            feed.map(|item| to_json(&item?)).boxed()
        }
        _ => return Err(unknown(&name)),
    };
    Ok(stream::once(ready(Ok(Bytes::new()))).chain(items).boxed())
}

/// Runs an operation on a peer.
pub(super) async fn call<T: DeserializeOwned>(
    peer: &Peer,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> EngineResult<T> {
    outcome_from_json(&peer.ask(&Call { name: name.to_owned(), arguments: to_json(arguments)? }).await?)
}

/// Runs an operation on every peer, and returns the outcomes of those that answer.
pub(super) async fn call_all<T: DeserializeOwned>(
    engine: &EngineHandle,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> Vec<T> {
    let peers: Vec<_> = engine.env.cluster.iter().flat_map(|cluster| cluster.peers()).collect();
    let outcomes = join_all(peers.iter().map(|peer| call(peer, name, arguments))).await;
    let note = |error: &EngineError| tracing::debug!(name, %error, "a node is missing in an answer");
    outcomes.into_iter().filter_map(|outcome| outcome.inspect_err(note).ok()).collect()
}

/// Opens a feed on a peer. It never ends without an error, so its last item must show the end.
pub(super) async fn open<T: DeserializeOwned + Send + 'static>(
    peer: &Peer,
    name: &str,
    arguments: &(impl Serialize + Sync),
) -> EngineResult<Feed<T>> {
    let mut standing = peer.open(&OpenFeed { name: name.to_owned(), arguments: to_json(arguments)? }).await?;
    standing.next().await?;
    Ok(Feed::new(stream::try_unfold(standing, |mut standing| async move {
        Ok(Some((outcome_from_json(&standing.next().await?)?, standing)))
    })))
}
