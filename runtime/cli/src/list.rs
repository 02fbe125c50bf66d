//! `leasehold list`: executions, page by page.
//!
//! The server lists one partition at a time. Without `--partition` the pages
//! run through all of them in order; the cursor is an execution's id and thus
//! says itself in which partition to go on.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::server::Server;
use crate::table::Table;
use crate::{output, time};
use clap::Args;
use futures::{StreamExt, TryStreamExt};
use leasehold_client::StatusCode;
use leasehold_client::wire::ReadExecutionInfoAnswer;
use leasehold_contract::{ExecutionStatus, ExplainExecution, Looking, Reads};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::{Partition, PartitionFamily};
use leasehold_core::state::PublicState;
use leasehold_core::steps::NEVER;
use serde_json::json;

/// The number of executions fetched concurrently.
const AT_ONCE: usize = 16;

/// The maximum number of entries in a page from the server.
pub(crate) const PAGE_MAX: usize = 1000;

/// List executions.
#[derive(Args, Debug)]
pub struct ListArgs {
    /// The number of the partition to list, or `all`.
    #[arg(long, default_value = "all", value_parser = parse_partition)]
    pub partition: Which,
    /// The maximum number of executions to list.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
    /// Continue from the cursor that the previous page printed.
    #[arg(long)]
    pub cursor: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Which partitions are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    /// Every one.
    All,
    /// One.
    One(u16),
}

pub(crate) fn parse_partition(text: &str) -> Result<Which, String> {
    if text == "all" {
        return Ok(Which::All);
    }
    text.parse().map(Which::One).map_err(|_| "expected a partition number or `all`".to_owned())
}

/// Executions and where to go on.
#[derive(Debug, Default)]
struct Page {
    ids: Vec<ExecutionId>,
    next: Option<ExecutionId>,
}

impl ListArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let cursor = match &self.cursor {
            Some(text) => Some(
                execution_id(text)
                    .map_err(|_| EngineError::invalid_input(format!("cursor: {text} is not an execution id")))?,
            ),
            None => None,
        };
        let server = self.connection.server()?;
        let page = self.page(&server, cursor).await?;
        let about = |id: ExecutionId| server.ask(server.routes().read_execution_status(&id));
        let executions: Vec<_> = futures::stream::iter(page.ids).map(about).buffered(AT_ONCE).try_collect().await?;
        let next = page.next.map(|id| output::id(id, self.connection.json));

        if self.connection.json {
            output::json(&json!({"executions": executions, "next_cursor": next}));
            return Ok(());
        }
        output::data(&table(&server, &executions).await?.to_string());
        if let Some(next) = next {
            output::note(&format!("continue with --cursor '{next}'"));
        }
        Ok(())
    }

    async fn page(&self, server: &Server, cursor: Option<ExecutionId>) -> Result<Page, CliError> {
        let limit = self.limit as usize;
        let mut page = Page::default();
        let mut partition = match (self.partition, cursor) {
            (Which::One(partition), _) => partition,
            (Which::All, cursor) => cursor.map_or(0, |id| id.partition()),
        };
        let first = partition;
        let mut after = cursor;

        loop {
            let wanted = limit - page.ids.len();
            let call = server.engine.list_executions(self::partition(partition), after, wanted.min(PAGE_MAX));
            let part = match server.ask(call).await {
                Err(error) if self.partition == Which::All && partition > first && is_refused_argument(&error) => {
                    // Past the last partition.
                    page.next = None;
                    return Ok(page);
                }
                part => part?,
            };

            page.ids.extend(part.executions);
            after = part.next_cursor;
            // A page that ends with its partition goes on with the next one.
            page.next = after.or_else(|| page.ids.last().copied().filter(|_| self.partition == Which::All));

            if page.ids.len() >= limit {
                return Ok(page);
            }
            if after.is_some() {
                continue;
            }
            let (Which::All, Some(next)) = (self.partition, partition.checked_add(1)) else {
                page.next = None;
                return Ok(page);
            };
            partition = next;
        }
    }
}

pub(crate) fn is_refused_argument(error: &CliError) -> bool {
    error.refusal().is_some_and(|refusal| refusal.status == StatusCode::BAD_REQUEST)
}

/// Returns the partition of executions with this number.
pub(crate) const fn partition(index: u16) -> Partition {
    Partition { family: PartitionFamily::Flow, index }
}

/// Returns the words for a delay that is a sleep or a wait. An older server has none.
pub(crate) async fn waiting(server: &Server, status: &ExecutionStatus) -> Result<Option<String>, CliError> {
    if status.info.public_state != PublicState::Delayed {
        return Ok(None);
    }
    let found = server.ask(server.engine.explain_execution(ExplainExecution::new(status.info.execution_id))).await?;
    Ok(found.waiting.or_else(|| (status.delay_until == Some(NEVER)).then(|| time::WAITING.to_owned())))
}

async fn table(server: &Server, executions: &[ReadExecutionInfoAnswer]) -> Result<Table, CliError> {
    let waits: Vec<_> = executions.iter().map(|found| waiting(server, &found.status)).collect();
    let waits: Vec<_> = futures::stream::iter(waits).buffered(AT_ONCE).try_collect().await?;
    let mut table = Table::new(["EXECUTION", "STATE", "KIND", "LANE", "PRIORITY", "CREATED"]);
    for (ReadExecutionInfoAnswer { status, .. }, wait) in executions.iter().zip(waits) {
        table.row([
            status.info.execution_id.plain().as_str(),
            wait.as_deref().unwrap_or(status.info.public_state.as_str()),
            &status.info.execution_kind,
            status.info.lane_id.as_str(),
            &status.info.priority.to_string(),
            &time::utc(status.created_at_ms),
        ]);
    }
    Ok(table)
}
