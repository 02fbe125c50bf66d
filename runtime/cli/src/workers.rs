//! `leasehold workers`: list the live workers.

use crate::connection::Connection;
use crate::error::CliError;
use crate::modes::{List, Modes, Output, Pace, Repeat};
use crate::output;
use crate::table::Table;
use clap::Args;
use leasehold_contract::{ListWorkers, WorkerEntry, Workers};
use leasehold_core::ids::{LaneId, Namespace};

/// List the running workers.
#[derive(Args, Debug)]
pub struct WorkersArgs {
    /// Only workers of this lane.
    #[arg(long, value_parser = |text: &str| LaneId::try_new(text.trim()))]
    lane: Option<LaneId>,
    /// Only workers of this namespace.
    #[arg(long, value_parser = |text: &str| Namespace::try_new(text.trim()))]
    namespace: Option<Namespace>,
    #[command(flatten)]
    repeat: Repeat,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl WorkersArgs {
    pub(crate) fn modes(&self) -> Modes {
        Modes { pace: self.repeat.at(Pace::Slow), listing: self.output.of(List::by("worker_instance_id")) }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let server = self.connection.server()?;
        let args =
            |cursor| ListWorkers { namespace: self.namespace.clone(), lane_id: self.lane.clone(), cursor, limit: None };
        let mut all = server.ask(server.engine.list_workers(args(None))).await?;
        while all.next.is_some() {
            let page = server.ask(server.engine.list_workers(args(all.next))).await?;
            all.items.extend(page.items);
            all.next = page.next;
        }
        if self.connection.json {
            output::json(&serde_json::json!(all));
        } else if all.items.is_empty() {
            output::note(&self.none());
        } else {
            let mut table = Table::new(["INSTANCE", "BUSY", "VERSION", "LANES", "CAPABILITIES", "KINDS"]);
            for worker in &all.items {
                table.row(cells(worker).iter().map(|cell| if cell.is_empty() { "-" } else { cell.as_str() }));
            }
            output::data(&table.to_string());
        }
        Ok(())
    }

    /// Says what an empty list means under the given filters.
    fn none(&self) -> String {
        let lane = self.lane.as_ref().map_or_default(|lane| format!(" for the lane {lane}"));
        let namespace = self.namespace.as_ref().map_or_default(|name| {
            format!(" in the namespace {name}; workers of other namespaces may still run its work")
        });
        format!("no worker is registered{lane}{namespace}")
    }
}

fn cells(worker: &WorkerEntry) -> [String; 6] {
    let slots = worker.slots.map_or_default(|slots| format!("/{slots}"));
    [
        worker.worker_instance_id.to_string(),
        format!("{}{slots}{}", worker.busy, if worker.resting { " resting" } else { "" }),
        worker.version.clone().unwrap_or_default(),
        worker.lanes.join(","),
        worker.capabilities.join(","),
        worker.kinds.join(","),
    ]
}
