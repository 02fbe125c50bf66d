//! Serves the calls and feeds that peers start in `remote_calls.rs`.
//!
//! Some operations, such as statistics, need data that is only in the memory of other nodes. A call asks one node for
//! its part and has one response. A feed is a stream of items. Both are identified by name and carry JSON.
//!
//! By convention, a function named `here` or `*_here` uses only this node's partitions and memory.

use super::EngineHandle;
use super::remote_calls::{
    ACTOR_CHANGES, FOLLOW_EXECUTION, LIST_ERRORS, NEWEST_FLOWS, READ_LANE_DEMAND, READ_LIMITED, READ_STATS,
    READ_THROUGHPUT, REPORT_ENDS, REREAD_RULES, SET_RETENTION, TAIL_STREAM, TRIM_RETENTION,
};
use crate::cluster::protocol::{Call, OpenFeed, arguments_from_json, to_json};
use crate::services::stats::findings::{overdue, progress, waits};
use crate::services::{actors, erase, live_actors, retention, stats, streams};
use bytes::Bytes;
use futures::future::ready;
use futures::stream::{self, BoxStream, StreamExt};
use leasehold_contract::{EngineError, EngineResult};

/// Returns the error for a name that this version does not know, which a newer peer has sent.
fn unknown(name: &str) -> EngineError {
    EngineError::invalid_input(format!(
        "operation {name:?}: not supported by the version of the node that owns the partition; upgrade that node"
    ))
}

/// Answers a peer's call.
pub(crate) async fn answer(engine: EngineHandle, Call { name, arguments }: Call) -> EngineResult<Bytes> {
    match name.as_str() {
        READ_STATS => to_json(&stats::stats_here(&engine, &arguments_from_json(&arguments)?).await),
        READ_THROUGHPUT => to_json(&stats::throughput_here(&engine, &arguments_from_json(&arguments)?)),
        LIST_ERRORS => to_json(&stats::errors_here(&engine, &arguments_from_json(&arguments)?)),
        stats::kinds::CALL => to_json(&stats::kinds::here(&engine, &arguments_from_json(&arguments)?)),
        stats::supervision::CALL => to_json(&stats::supervision::here(&engine)),
        overdue::READ_RUNS => to_json(&overdue::runs_here(&engine, &arguments_from_json(&arguments)?)),
        overdue::READ_TIMES => to_json(&overdue::times_here(&engine, &arguments_from_json(&arguments)?)),
        progress::CALL => to_json(&progress::here(&engine, &arguments_from_json(&arguments)?)),
        waits::CALL => to_json(&waits::here(&engine, &arguments_from_json(&arguments)?)),
        live_actors::LIST => to_json(&live_actors::list_here(&engine, &arguments_from_json(&arguments)?)),
        live_actors::DESCRIBE => to_json(&live_actors::describe_here(&engine, &arguments_from_json(&arguments)?)?),
        NEWEST_FLOWS => to_json(&engine.newest_flows_here(&arguments_from_json(&arguments)?).await?),
        READ_LANE_DEMAND => to_json(&stats::demand_here(&engine, &arguments_from_json(&arguments)?).await),
        READ_LIMITED => to_json(&stats::blocked::limited_here(&engine, &arguments_from_json(&arguments)?)),
        SET_RETENTION => to_json(&retention::set_here(&engine, arguments_from_json(&arguments)?).await?),
        TRIM_RETENTION => to_json(&retention::trim_here(&engine, arguments_from_json(&arguments)?).await?),
        REPORT_ENDS => to_json(&retention::take_report(&engine, arguments_from_json(&arguments)?).await?),
        erase::FORGET_SAMPLES => {
            erase::forget_samples_here(&engine, &arguments_from_json::<Vec<_>>(&arguments)?);
            to_json(&())
        }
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
        ACTOR_CHANGES => {
            let feed = actors::watch::changes_here(&engine, arguments_from_json(&arguments)?).await?;
            feed.map(|change| change.and_then(|()| to_json(&()))).boxed()
        }
        _ => return Err(unknown(&name)),
    };
    Ok(stream::once(ready(Ok(Bytes::new()))).chain(items).boxed())
}
