//! A chain of pages, each of which spawns the next as a detached child. Its end must write no more than its start.

use super::{CONFIG, reach};
use crate::Fallible;
use crate::footprint::add_triggers;
use crate::report::Report;
use crate::rig::contents;
use crate::rig::nodes::{self, Seat};
use crate::rig::site::Store;
use leasehold::worker::Payload;
use leasehold::{Child, Data, HandlerError, RemoteClient, RemoteWorker, Steps, TaskInfo};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_tests::checker;
use parking_lot::Mutex;
use rustix::process::Signal;
use sqlx::Connection;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const PAGE: &str = "page";

/// The pages that are compared at each end. The writes of neighbours overlap, so one page has no cost of its own.
const WINDOW: u32 = 100;

/// The grouping of commits, the heartbeats and longer counters move the sums by less than this factor.
const NOISE: f64 = 1.1;

struct Book {
    pages: u32,
    file: SqliteConnectOptions,
    /// The highest page that has begun, from 1.
    reached: AtomicU32,
    /// The rows and the bytes that were written before each page that begins or follows a window.
    marks: Mutex<BTreeMap<u32, [f64; 2]>>,
    last: OnceLock<ExecutionId>,
}

impl Book {
    /// Returns the first page of each window. The very first also registers its lane and its kind.
    const fn windows(&self) -> [u32; 2] {
        [2, self.pages - WINDOW]
    }

    async fn mark(&self, number: u32) -> Result<(), sqlx::Error> {
        let mut connection = SqliteConnection::connect_with(&self.file).await?;
        let sums = "SELECT count(*), sum(bytes) FROM bench_writes";
        let (rows, bytes): (i64, i64) = sqlx::query_as(sums).fetch_one(&mut connection).await?;
        self.marks.lock().insert(number, [rows as f64, bytes as f64]);
        connection.close().await
    }
}

async fn page(
    Payload(number): Payload<u32>,
    steps: Steps,
    task: TaskInfo,
    book: Data<Arc<Book>>,
) -> Result<(), HandlerError> {
    if book.windows().iter().any(|first| [*first, first + WINDOW].contains(&number)) {
        book.mark(number).await?;
    }
    if number < book.pages {
        steps.spawn("next", Child::json(PAGE, &(number + 1)).detached());
    } else {
        book.last.get_or_init(|| task.claimed.execution_id);
    }
    book.reached.fetch_max(number, Ordering::Relaxed);
    Ok(())
}

pub(super) async fn run(program: &Path, pages: u32) -> Fallible {
    let folder = tempfile::tempdir_in("/var/tmp")?;
    let path = folder.path().join("node.db");
    let file = SqliteConnectOptions::new().filename(&path);
    let store = Store::Sqlite(path);
    let mut seats = [Seat::new(program, CONFIG, store.settings())];
    seats[0].start().await?;
    let book = Book { pages, file, reached: AtomicU32::default(), marks: Mutex::default(), last: OnceLock::new() };
    let result = prove(&mut seats[0], &store, Arc::new(book)).await;
    nodes::explain(&seats, result)
}

async fn prove(node: &mut Seat, store: &Store, book: Arc<Book>) -> Fallible {
    let mut connection = SqliteConnection::connect_with(&book.file).await?;
    add_triggers(&mut connection).await?;
    connection.close().await?;
    let client = RemoteClient::new(&node.url(), None)?;
    let worker = RemoteWorker::new(&node.url(), None)?.data(book.clone()).on(PAGE, page);
    let stop = CancellationToken::new();
    let chain = async {
        client.submit_json(PAGE, &1).await?;
        reach(&book.reached, book.pages, "pages").await?;
        client.wait(*book.last.get().ok_or("the last page has no id")?, Duration::from_mins(1)).await?;
        // A stopping worker reports the pages before the last.
        stop.cancel();
        Fallible::Ok(())
    };
    tokio::try_join!(chain, async { Ok(worker.run(stop.clone()).await?) })?;
    node.end(Signal::TERM).await?;

    let store = store.prepared(CONFIG).await?;
    let all = contents::executions(&*store, CONFIG.num_flow_partitions).await?;
    let checked = checker::check_store(&*store, CONFIG.num_flow_partitions).await;
    store.close().await;
    let completed = all.iter().filter(|page| page.vector().public_state() == PublicState::Completed).count();
    let (mut report, pages) = (Report::on("chain", "sqlite", false), f64::from(book.pages));
    report.must("pages", all.len() as f64, "executions", pages..=pages);
    report.must("completed", completed as f64, "executions", pages..=pages);
    let marks = book.marks.lock().clone();
    for (place, unit) in ["rows", "bytes"].into_iter().enumerate() {
        let cost = |first| (marks[&(first + WINDOW)][place] - marks[&first][place]) / f64::from(WINDOW);
        let [first, last] = book.windows().map(cost);
        report.must(&format!("{unit}_of_a_first_page"), first, unit, 1.0..);
        report.must(&format!("{unit}_of_a_last_page"), last, unit, ..=first * NOISE);
    }
    report.verdict()?;
    crate::rig::verdict(&checked.violations.iter().map(ToString::to_string).collect::<Vec<_>>())
}
