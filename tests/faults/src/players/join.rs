//! A node joins one that has many actors, whose stop hooks each take 20 ms through a pool of ten connections.
//!
//! The full node runs in this process. A *visitor* counts its visits in memory, saves the count to PostgreSQL in its
//! stop hook, and loads it in its start hook. So a moved visitor that was not saved answers with a count that is too low.

use super::node;
use super::processes::Processes;
use crate::Fallible;
use crate::report::Report;
use crate::rig::options::Server;
use crate::rig::site::Site;
use crate::rig::time;
use futures::future::{join, join_all};
use leasehold::{Client, HookError, Live, LiveActor, LiveContext, Method, Node, StopReason};
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const CALLERS: u32 = 20;
/// The pause between two calls of one caller while the node joins.
const VISIT_EVERY: Duration = Duration::from_millis(200);
/// The number of the node in this process. The joining one has 0.
const FULL_NODE: usize = 1;

const VISIT: Method<Visitor, (), i64> = Method::new("visit");

struct Visitor {
    visits: i64,
}

impl LiveActor for Visitor {
    const NAME: &'static str = "visitor";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        // A pending timer keeps the visitor from becoming idle before it moves.
        context.after("stay", Duration::from_hours(24), VISIT, ());
        let pool = context.data::<PgPool>()?;
        let load = sqlx::query_scalar("SELECT visits FROM visitors WHERE key = $1").bind(context.key());
        Ok(Self { visits: load.fetch_optional(&*pool).await?.unwrap_or(0) })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        let pool = me.data::<PgPool>()?;
        let save = "INSERT INTO visitors SELECT $1, $2, $3 FROM pg_sleep(0.02)
                    ON CONFLICT (key) DO UPDATE SET visits = $2, has_moved = $3";
        let has_moved = me.stop_reason() == Some(StopReason::Moved);
        sqlx::query(save).bind(me.key()).bind(me.visits).bind(has_moved).execute(&*pool).await?;
        Ok(())
    }
}

async fn visit(me: &mut Live<Visitor>, (): ()) -> Fallible<i64> {
    me.visits += 1;
    Ok(me.visits)
}

pub fn register(node: &Node, database: &str) -> Fallible {
    let pool = PgPoolOptions::new().max_connections(10).connect_lazy(database)?;
    Ok(node.live_actor::<Visitor>().data(pool).method(VISIT, visit).start()?)
}

/// Calls its own share of the visitors, and knows the count of each.
struct Caller {
    client: Client,
    /// The keys, with their visits so far.
    visitors: Vec<(u32, i64)>,
    calls: u32,
    slowest: Duration,
    problems: Vec<String>,
}

impl Caller {
    fn new(node: &Node, number: u32, actors: u32) -> Self {
        let visitors = (number..actors).step_by(CALLERS as usize).map(|key| (key, 0)).collect();
        Self { client: node.client(), visitors, calls: 0, slowest: Duration::ZERO, problems: Vec::new() }
    }

    async fn visit_next(&mut self) {
        let position = self.calls as usize % self.visitors.len();
        let (key, visits) = &mut self.visitors[position];
        let began = time::now();
        match self.client.live(Visitor::at(key.to_string())).ask(VISIT, ()).await {
            Ok(count) if count == *visits + 1 => *visits = count,
            Ok(count) => {
                self.problems.push(format!("visitor {key} has counted {count} after {visits}"));
                *visits = count;
            }
            Err(error) => self.problems.push(format!("a call to visitor {key} has failed: {error}")),
        }
        self.calls += 1;
        self.slowest = self.slowest.max(time::since(began));
    }

    async fn visit_all(&mut self) {
        for _ in 0..self.visitors.len() {
            self.visit_next().await;
        }
    }

    async fn visit_until(&mut self, stop: &CancellationToken) {
        while stop.run_until_cancelled(time::pause(VISIT_EVERY)).await.is_some() {
            self.visit_next().await;
        }
    }
}

pub async fn run(server: Server, actors: u32) -> Fallible {
    let site = Site::start(server, 2)?;
    let database = Postgres::start(&PostgresConfig::default())?;
    database.sql("CREATE TABLE visitors (key text PRIMARY KEY, visits bigint NOT NULL, has_moved boolean NOT NULL)")?;

    let mut processes = Processes::new(&site)?;
    let node = node::open(&processes.url, FULL_NODE).await?;
    register(&node, &database.url())?;
    let report = Report::on("join", server.as_str(), false);
    let result = fill_and_join(&node, &mut processes, &database, actors, report).await;
    node.shutdown().await;
    processes.explain(result)
}

async fn fill_and_join(
    node: &Node,
    processes: &mut Processes,
    database: &Postgres,
    actors: u32,
    mut report: Report,
) -> Fallible {
    let mut callers: Vec<_> = (0..CALLERS).map(|number| Caller::new(node, number, actors)).collect();
    join_all(callers.iter_mut().map(Caller::visit_all)).await;

    let began = time::now();
    let joined = CancellationToken::new();
    let joining = async {
        let _end_load = joined.drop_guard_ref();
        processes.start(&["visitors", &database.url()]).await?;
        processes.wait_for_equal_shares(&[0, FULL_NODE]).await
    };
    join(joining, join_all(callers.iter_mut().map(|caller| caller.visit_until(&joined)))).await.0?;
    report.add("until equal shares", time::since(began).as_secs_f64(), "s", &[]);

    join_all(callers.iter_mut().map(Caller::visit_all)).await;
    let moved: f64 = database.sql("SELECT count(*) FROM visitors WHERE has_moved")?.parse()?;
    let slowest = callers.iter().map(|caller| caller.slowest).max().unwrap_or_default();
    report.add("started", actors.into(), "actors", &[]);
    report.must("moved and saved", moved, "actors", f64::from(actors / 3)..);
    report.add("sent", callers.iter().map(|caller| f64::from(caller.calls)).sum(), "calls", &[]);
    report.add("slowest call", slowest.as_secs_f64(), "s", &[]);

    let problems: Vec<_> = callers.into_iter().flat_map(|caller| caller.problems).collect();
    let verdict = report.verdict();
    crate::rig::verdict(&problems).and(verdict)
}
