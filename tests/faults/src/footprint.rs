//! `proofs footprint`: the rows and bytes that plain executions write, against the older program.
//!
//! Each program serves a new SQLite file, and gets the same calls with the same ids, one at a time. Triggers count each
//! row that is inserted, updated or deleted, and the bytes of its texts and blobs. A number counts as eight bytes.
//! The worker offers the capability of steps. Records have the same bytes in every store.

use crate::Fallible;
use crate::options::Footprint;
use crate::report::Report;
use crate::rig::nodes::{self, Seat};
use crate::rig::work::{self, Kind, LANE};
use leasehold_contract::{Executions, Leases, Maintenance, STEPS_CAPABILITY, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use rustix::process::Signal;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{AssertSqlSafe, Connection};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use uuid::Uuid;

const CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: 16, num_budget_partitions: 2, num_quota_partitions: 2 };

/// All tables but `nodes`, whose heartbeats follow the time.
const TABLES: &str = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*' \
                      AND name != 'nodes' AND name != 'bench_writes'";

/// The table `kept` has the counts of a partition's ended executions. They are written once for so many ends.
/// See `docs/design/observability.md#counts`.
const ENDS_PER_COUNTS: f64 = 16.0;

/// The most bytes of such a row with one lane and one kind.
const BYTES_OF_COUNTS: f64 = 64.0;

pub(super) async fn run(args: &Footprint) -> Fallible {
    let old = writes(&nodes::program(Some(&args.older))?, args.executions.get()).await?;
    let new = writes(&nodes::program(args.program.as_deref())?, args.executions.get()).await?;
    let mut report = Report::on("footprint", "sqlite", args.json);
    let executions = f64::from(args.executions.get());
    report.must("older_rows", old.values().map(|[rows, _]| rows).sum(), "rows", executions..);
    let ends = executions + f64::from(CONFIG.num_flow_partitions);
    for (table, [rows, bytes]) in new {
        let [old_rows, old_bytes] = old.get(&table).copied().unwrap_or_default();
        // Both programs write the counts at heartbeats, so their number differs from run to run.
        let counts = if table == "kept" { (ends / ENDS_PER_COUNTS).floor() } else { 0.0 };
        report.must(&format!("{table}_rows"), rows, "rows", ..=counts.max(old_rows));
        report.must(&format!("{table}_bytes"), bytes, "bytes", ..=(counts * BYTES_OF_COUNTS).max(old_bytes));
    }
    report.verdict()
}

/// Returns the rows and the bytes that the executions write to each table.
async fn writes(program: &Path, count: u32) -> Fallible<BTreeMap<String, [f64; 2]>> {
    let folder = tempfile::tempdir_in("/var/tmp")?;
    let path = folder.path().join("node.db");
    let mut node = Seat::new(program, CONFIG, vec![("STORE__PATH", path.display().to_string())]);
    node.start().await?;
    let mut connection = SqliteConnection::connect_with(&SqliteConnectOptions::new().filename(&path)).await?;
    let engine = node.engine()?;
    let mut poll = work::poll(LANE, Duration::from_secs(20))?;
    poll.capabilities = CapabilitySet::parse_offered([STEPS_CAPABILITY])?;
    // The first execution of each partition also registers its lane.
    let warm_up = u32::from(CONFIG.num_flow_partitions);
    for number in 0..warm_up + count {
        if number == warm_up {
            add_triggers(&mut connection).await?;
        }
        let id = ExecutionId::from_parts((number % warm_up) as u16, Uuid::from_u128(u128::from(number) + 1));
        engine.create_execution(work::create(Kind::Plain, number.into(), id)).await?;
        let task = engine.poll_tasks(poll.clone()).await?.pop().ok_or("no task was offered")?;
        let store = BackendTag::parse(engine.backend_label()).ok_or("a task has named no store")?;
        engine.complete(&task.claimed.handle(store), Some("done".into())).await?;
    }
    node.end(Signal::TERM).await?;
    let sums = "SELECT name, count(*), sum(bytes) FROM bench_writes GROUP BY name";
    let rows: Vec<(String, i64, i64)> = sqlx::query_as(sums).fetch_all(&mut connection).await?;
    connection.close().await?;
    Ok(rows.into_iter().map(|(table, rows, bytes)| (table, [rows as f64, bytes as f64])).collect())
}

/// Lets each write add a row to the table `bench_writes`, with the name of its table and its bytes.
pub(crate) async fn add_triggers(connection: &mut SqliteConnection) -> Fallible {
    let mut texts = vec!["CREATE TABLE bench_writes (name TEXT NOT NULL, bytes INTEGER NOT NULL)".to_owned()];
    for table in sqlx::query_scalar::<_, String>(TABLES).fetch_all(&mut *connection).await? {
        let columns = sqlx::query_scalar::<_, String>("SELECT name FROM pragma_table_info(?)").bind(&table);
        let size = |column: String| {
            let value = format!("NEW.\"{column}\"");
            format!("CASE typeof({value}) WHEN 'null' THEN 0 WHEN 'integer' THEN 8 ELSE octet_length({value}) END")
        };
        let bytes = columns.fetch_all(&mut *connection).await?.into_iter().map(size).collect::<Vec<_>>().join(" + ");
        texts.extend([("INSERT", &*bytes), ("UPDATE", &*bytes), ("DELETE", "0")].map(|(change, bytes)| {
            format!(
                "CREATE TRIGGER bench_{table}_{change} AFTER {change} ON {table} \
                 BEGIN INSERT INTO bench_writes VALUES ('{table}', {bytes}); END"
            )
        }));
    }
    for text in texts {
        sqlx::query(AssertSqlSafe(text)).execute(&mut *connection).await?;
    }
    Ok(())
}
