//! `leasehold flow list`: flows with their kind, state and age, newest first.

use crate::connection::Connection;
use crate::error::CliError;
use crate::modes::{List, Modes, Output};
use crate::server::{PAGE_MAX, Server};
use crate::table::Table;
use crate::{output, time};
use clap::Args;
use leasehold_contract::{FlowStatus, Flows, Operator, RecentFlow};
use leasehold_core::partition::{Partition, PartitionFamily};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// List flows.
#[derive(Args, Debug)]
pub struct ListFlowsArgs {
    /// The number of the partition to list, or `all`.
    #[arg(long, default_value = "all", value_parser = parse_partition)]
    partition: Which,
    /// The maximum number of flows to list.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
    #[command(flatten)]
    output: Output,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Which partitions are listed.
#[derive(Clone, Copy, Debug)]
enum Which {
    All,
    One(Partition),
}

fn parse_partition(text: &str) -> Result<Which, &'static str> {
    if text == "all" {
        return Ok(Which::All);
    }
    let index = text.parse().map_err(|_| "expected a partition number or `all`")?;
    Ok(Which::One(Partition { family: PartitionFamily::Flow, index }))
}

impl ListFlowsArgs {
    pub(crate) fn modes(&self) -> Modes {
        Modes { pace: None, listing: self.output.of(List { items: "flows", ..List::by("flow_id") }) }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (server, limit) = (self.connection.server()?, self.limit as usize);
        let (flows, more) = match self.partition {
            Which::All => newest(&server, limit).await?,
            Which::One(partition) => newest_of(&server, partition, limit).await?,
        };
        if self.connection.json {
            output::json(&json!({"flows": flows.iter().map(entry).collect::<Value>(), "more": more}));
            return Ok(());
        }
        let now = server.now().await?.0;
        let mut table = Table::new(["FLOW", "KIND", "STATE", "AGE", "CREATED"]);
        for flow in &flows {
            table.row([
                &flow.flow_id.to_string(),
                &flow.flow_kind,
                flow.public_flow_state.as_str(),
                &time::age(now.saturating_sub(flow.created_at.0)),
                &time::utc(flow.created_at),
            ]);
        }
        output::data(&table.to_string());
        if more {
            output::note("there are more flows; raise --limit to list them");
        }
        Ok(())
    }
}

/// Returns the flows, and true if there are more.
async fn newest(server: &Server, limit: usize) -> Result<(Vec<RecentFlow>, bool), CliError> {
    let (mut flows, mut cursor) = (Vec::new(), None);
    loop {
        let page = server.ask(server.engine.list_recent_flows(cursor, (limit + 1 - flows.len()).min(PAGE_MAX))).await?;
        flows.extend(page.flows);
        cursor = page.next_cursor;
        let more = flows.len() > limit;
        if more || cursor.is_none() {
            flows.truncate(limit);
            return Ok((flows, more));
        }
    }
}

/// Like [`newest`], for one partition. It reads all of that partition's flows, because the server lists them by id and
/// not by age.
async fn newest_of(server: &Server, partition: Partition, limit: usize) -> Result<(Vec<RecentFlow>, bool), CliError> {
    let read = |cursor| server.engine.list_flows(partition, cursor, PAGE_MAX);
    let mut all = server.pages(read, |page| (page.flows, page.next_cursor)).await?;
    all.sort_by_key(|flow| Reverse(flow.created_at));
    let mut flows = Vec::new();
    for listed in all.iter().take(limit) {
        let flow = server.ask(server.routes().describe_flow(&listed.flow_id)).await?;
        flows.push(RecentFlow {
            flow_id: flow.flow_id,
            flow_kind: flow.flow_kind,
            namespace: flow.namespace,
            public_flow_state: flow.public_flow_state,
            node_count: flow.node_count,
            created_at: flow.created_at,
        });
    }
    Ok((flows, all.len() > limit))
}

/// Builds an entry of `--json`, which has a `status` and its time in milliseconds.
fn entry(flow: &RecentFlow) -> Value {
    json!({
        "flow_id": flow.flow_id, "flow_kind": flow.flow_kind, "namespace": flow.namespace,
        "public_flow_state": flow.public_flow_state, "node_count": flow.node_count, "created_at": flow.created_at,
        "status": FlowStatus::from(flow.public_flow_state).as_str(),
    })
}
