//! `leasehold flow list`: flows with their kind, state and age, newest first.

use super::{flow_id, flow_path};
use crate::connection::Connection;
use crate::error::CliError;
use crate::http_client::{ClientError, HttpClient, encoded};
use crate::list::{Which, parse_partition};
use crate::output::plain;
use crate::partitions::{Listed, PAGE_MAX};
use crate::table::Table;
use crate::{output, partitions, time};
use clap::Args;
use serde_json::{Value, json};
use std::cmp::Reverse;

/// List flows.
#[derive(Args, Debug)]
pub struct ListFlowsArgs {
    /// Only those of one partition, or `all`.
    #[arg(long, default_value = "all", value_parser = parse_partition)]
    pub partition: Which,
    /// The maximum number of flows to list.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl ListFlowsArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let client = self.connection.client()?;
        let listed = match self.partition {
            Which::All => newest(&client, self.limit as usize).await?,
            one @ Which::One(_) => newest_of(&client, one, self.limit as usize).await?,
        };
        if self.connection.json {
            output::json(&json!({"flows": listed.entries, "more": listed.more}));
            return Ok(());
        }
        let now = client.server_time_ms().await?;
        let mut table = Table::new(["FLOW", "KIND", "STATE", "AGE", "CREATED"]);
        for flow in &listed.entries {
            table.row([
                plain(&flow["flow_id"]).as_str(),
                &plain(&flow["flow_kind"]),
                &plain(&flow["public_flow_state"]),
                &flow["created_at"].as_i64().map(|at| time::age(now.saturating_sub(at))).unwrap_or_default(),
                &time::shown(&flow["created_at"]),
            ]);
        }
        output::data(&table.to_string());
        if listed.more {
            output::note("there are more; raise --limit");
        }
        Ok(())
    }
}

async fn newest(client: &HttpClient, limit: usize) -> Result<Listed, CliError> {
    let (mut entries, mut cursor) = (Vec::new(), String::new());
    loop {
        let wanted = (limit + 1 - entries.len()).min(PAGE_MAX);
        let page = client.get(&format!("/v1/flows?limit={wanted}{cursor}")).await?.json()?;
        for flow in page["items"].as_array().into_iter().flatten() {
            if entries.len() == limit {
                return Ok(Listed { entries, more: true });
            }
            entries.push(entry(flow)?);
        }
        let Some(next) = page["next"].as_str() else { return Ok(Listed { entries, more: false }) };
        cursor = format!("&cursor={}", encoded(next));
    }
}

/// Reads all of one partition, because the server lists a partition by id.
async fn newest_of(client: &HttpClient, partition: Which, limit: usize) -> Result<Listed, CliError> {
    let mut all = partitions::list(client, "/v1/flows", "flows", partition, usize::MAX - 1).await?.entries;
    all.sort_by_key(|flow| Reverse(flow["created_at"].as_i64()));
    let mut entries = Vec::new();
    for flow in all.iter().take(limit) {
        entries.push(entry(&client.get(&flow_path(flow_id(&plain(&flow["flow_id"]))?, "")).await?.json()?)?);
    }
    Ok(Listed { entries, more: all.len() > limit })
}

/// Builds an entry of `--json`, which has a `status` and its time in milliseconds.
fn entry(flow: &Value) -> Result<Value, ClientError> {
    let created_at = leasehold_input::instant(&plain(&flow["created_at"]));
    let created_at = created_at.map_err(|error| ClientError::Garbled(error.to_string()))?;
    let status = match flow["public_flow_state"].as_str() {
        Some("completed") => "Completed",
        Some("failed") => "Failed",
        Some("cancelled") => "Cancelled",
        _ => "Active",
    };
    let mut entry = json!({"created_at": created_at, "status": status});
    for field in ["flow_id", "flow_kind", "namespace", "public_flow_state", "node_count"] {
        entry[field] = flow[field].clone();
    }
    Ok(entry)
}
