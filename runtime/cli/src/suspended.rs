//! `leasehold suspended`: lists the suspended executions of one partition, or of all in order.

use crate::connection::Connection;
use crate::error::CliError;
use crate::list::{PAGE_MAX, Which, is_refused_argument, parse_partition, partition};
use crate::server::Server;
use crate::table::Table;
use crate::{output, time};
use clap::Args;
use leasehold_client::wire::SuspendedView;
use leasehold_contract::Suspension;
use serde_json::json;

/// List suspended executions, the longest suspended of each partition first.
#[derive(Args, Debug)]
pub struct SuspendedArgs {
    /// The number of the partition to list, or `all`.
    #[arg(long, default_value = "all", value_parser = parse_partition)]
    pub partition: Which,
    /// The maximum number of executions to list.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl SuspendedArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let limit = self.limit as usize;
        let mut entries = self.first(&self.connection.server()?, limit + 1).await?;
        let more = entries.len() > limit;
        entries.truncate(limit);
        if self.connection.json {
            output::json(&json!({"entries": entries, "more": more}));
            return Ok(());
        }
        let mut table = Table::new(["EXECUTION", "REASON", "SINCE"]);
        for entry in &entries {
            let id = entry.execution.execution_id.plain();
            table.row([id.as_str(), &entry.reason, &time::utc(entry.suspended_at_ms)]);
        }
        output::data(&table.to_string());
        if more {
            output::note("there are more suspended executions; raise --limit to list them");
        }
        Ok(())
    }

    async fn first(&self, server: &Server, count: usize) -> Result<Vec<SuspendedView>, CliError> {
        let (first, last) = if let Which::One(index) = self.partition { (index, index) } else { (0, u16::MAX) };
        let (mut entries, mut index, mut cursor) = (Vec::new(), first, None);
        while entries.len() < count {
            let call = server.engine.list_suspended(partition(index), cursor, (count - entries.len()).min(PAGE_MAX));
            let page = match server.ask(call).await {
                // Past the last partition.
                Err(error) if index > first && is_refused_argument(&error) => break,
                page => page?,
            };
            entries.extend(page.entries.into_iter().map(SuspendedView::from));
            cursor = page.next_cursor;
            match cursor {
                Some(_) => {}
                None if index == last => break,
                None => index += 1,
            }
        }
        Ok(entries)
    }
}
