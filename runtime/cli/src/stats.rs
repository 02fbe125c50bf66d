//! `leasehold stats`: shows the counts of each lane.

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::modes::{List, Modes, Output, Pace, Repeat};
use crate::table::{Table, printable};
use crate::{output, time};
use clap::Args;
use leasehold_contract::{EngineStats, LaneStats, ReadStats, Stats};
use leasehold_core::ids::LaneId;
use leasehold_core::state::PublicState::{self, Active, Completed, Failed, Waiting};

/// Count executions by lane and state.
#[derive(Args, Debug)]
pub struct StatsArgs {
    /// Only this lane.
    #[arg(long, alias = "lane-id")]
    lane: Option<String>,
    /// Continue the list after this lane.
    #[arg(long)]
    cursor: Option<String>,
    /// The maximum number of lanes to show, up to 1000.
    #[arg(long, default_value_t = 200)]
    limit: u32,
    #[command(flatten)]
    repeat: Repeat,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl StatsArgs {
    pub(crate) fn modes(&self) -> Modes {
        Modes { pace: self.repeat.at(Pace::Fast), listing: self.output.of(List::by("lane_id")) }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let lane = |field, text: &Option<String>| {
            text.as_ref().map(LaneId::try_new).transpose().map_err(|error| invalid(field, error))
        };
        let (lane_id, cursor) = (lane("lane_id", &self.lane)?, lane("cursor", &self.cursor)?);
        // A restarted server has to count its executions again. Waiting 2 s is enough for a small store.
        let args = ReadStats { lane_id, cursor, limit: Some(self.limit), wait_ms: Some(2000) };
        let server = self.connection.server()?;
        let stats = server.ask(server.engine.read_stats(args)).await?;

        if self.connection.json {
            output::json(&serde_json::json!(stats));
            return Ok(());
        }

        if !stats.items.is_empty() {
            output::data(&table(&stats).to_string());
            output::note(&format!("IN, OUT and ERRORS cover the last {}", time::age(stats.window_ms as i64)));
        } else if stats.exact {
            output::note("no executions");
        }

        for node in &stats.missing_nodes {
            let remedy = "its counts are missing; run `leasehold cluster why`";
            output::note(&format!("node {} is not responding, so {remedy}", printable(node)));
        }
        if !stats.exact && stats.missing_nodes.is_empty() {
            let (counted, all) = (stats.counted_partitions, stats.partitions);
            output::note(&format!("still counting: {counted} of {all} partitions are done, so counts may be too low"));
        }

        if stats.total.held > 0 {
            output::note(&format!(
                "{} of the WAITING executions are on hold and will not start until released; see `leasehold search \
                 --held`",
                stats.total.held
            ));
        }
        for (reason, count) in &stats.stuck {
            output::note(&format!("stuck executions: {count} ({}); run `leasehold doctor --deep`", printable(reason)));
        }
        if stats.next.is_some() {
            output::note("more lanes follow; to list them, pass the last lane's name as --cursor");
        }
        Ok(())
    }
}

/// Leaves out the rarer states if no lane has them.
fn table(stats: &EngineStats) -> Table {
    let count = |lane: &LaneStats, state: &PublicState| lane.states.get(state).copied().unwrap_or(0);
    let mut states = PublicState::ALL.to_vec();
    states.retain(|state| [Waiting, Active, Completed, Failed].contains(state) || count(&stats.total, state) > 0);
    let names: Vec<_> = states.iter().map(|state| state.as_str().to_uppercase()).collect();
    let names = names.iter().map(String::as_str);
    let mut table = Table::new(["LANE", "OLDEST"].into_iter().chain(names).chain(["IN", "OUT", "ERRORS"]));
    for lane in stats.items.iter().chain((stats.items.len() > 1).then_some(&stats.total)) {
        let mut cells = vec![
            lane.lane_id.as_ref().map_or_else(|| "(all)".to_owned(), ToString::to_string),
            lane.oldest_runnable_ms.map_or_else(|| "-".to_owned(), |ms| time::age(ms as i64)),
        ];
        let hour = [lane.last_hour.created, lane.last_hour.ended, lane.last_hour.failed];
        cells.extend(states.iter().map(|state| count(lane, state)).chain(hour).map(|count| count.to_string()));
        table.row(cells.iter().map(String::as_str));
    }
    table
}
