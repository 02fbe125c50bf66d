//! `bench steady`: mixed load at a fixed pace over HTTP, to see whether anything grows.
//!
//! Of ten calls, five are plain, two have an idempotency key, one has a key under a quota, one has ten steps and one asks an actor.
//! A call is timed from when it was due, so a stall counts for all that it holds up.
//! On PostgreSQL a snapshot stays open for the second third, as during `pg_dump`.
//! The memory is that of the whole process: node, workers and callers.

use super::actors::tally::{self, ADD, Tally};
use super::crew::{Crew, Door};
use super::options::Common;
use super::report::Report;
use super::rig::{self, KIND, PATIENCE, Rig, completed, ms, payload, rate};
use super::steps::{Shared, ten};
use super::summary::percentile;
use super::{BenchResult, machine, stores};
use futures::future::{try_join, try_join_all};
use leasehold::RemoteClient;
use leasehold::worker::{IntoHandler, PayloadBytes};
use leasehold_contract::{CreateQuotaPolicy, Quotas as _, Retention as _, SetRetention};
use leasehold_core::ids::{LaneId, QuotaPolicyId};
use leasehold_sdk::DurableActor;
use leasehold_tests::checker::check_store;
use parking_lot::Mutex;
use serde_json::json;
use sqlx::{Connection, Executor, PgConnection};
use std::num::NonZeroU32;
use std::time::Duration;

const CALLERS: u32 = 100;

/// The run is reported in so many parts.
const PARTS: u32 = 15;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// The length of the run. Executions and events are kept for a fifteenth of it.
    #[arg(long, default_value_t = 1800, value_parser = clap::value_parser!(u32).range(15..=86_400))]
    seconds: u32,
    /// Calls a second.
    #[arg(long, default_value = "200")]
    rate: NonZeroU32,
}

/// Runs the bench. Fails if a call does not complete, or if the store breaks an invariant afterwards.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("steady");
    report.note(&place.settings().await?);
    let (rig, part) = (Rig::restarted(&*place).await?, Duration::from_secs(args.seconds.into()) / PARTS);
    for (events, lane_id) in [(false, None), (true, None), (false, Some(LaneId::new("leasehold.actors")))] {
        let max_age_ms = Some(part.as_millis() as u64);
        rig.node
            .engine()
            .set_retention(SetRetention { lane_id, events, max_age_ms, ..SetRetention::default() })
            .await?;
    }
    let policy = uuid::Uuid::from_u128(1).into();
    let mut quota = CreateQuotaPolicy::new(policy);
    quota.max_concurrent = 1;
    rig.node.engine().create_quota_policy(quota).await?;
    let door = Door::open(&rig).await?;
    let plain = |payload: PayloadBytes| std::future::ready(rig::check(&payload.0));
    let handlers = vec![(KIND, plain.into_handler()), ("ten", ten.into_handler())];
    let tasks = Crew::start(&rig, Some(&door), 64, &Shared::of(&rig)?, handlers).await?;
    let actors = tally::crew(&rig, Some(&door)).await?;
    let client = RemoteClient::new(&door.url(), None)?;
    let load = Load { rig: &rig, client, policy, began: rig.elapsed(), times: Mutex::default() };
    let callers = try_join_all((0..CALLERS).map(|caller| load.call(caller, args)));
    tasks.during(actors.during(Box::pin(try_join(callers, load.watch(part, &mut report))))).await?;
    drop(door);
    // The store is checked at rest, since retention never pauses.
    let (partitions, clock) = (rig.partitions(), rig.clock.clone());
    let backend = rig.close().await.open(clock).await?;
    let found = check_store(&*backend, partitions).await;
    report.add("stored_at_end", found.executions as f64, "executions", &[]);
    report.must("violations", found.violations.len() as f64, "invariants", ..=0.0);
    report.verdict()
}

struct Load<'a> {
    rig: &'a Rig,
    client: RemoteClient,
    policy: QuotaPolicyId,
    began: Duration,
    /// The ms of the calls that have ended in this part.
    times: Mutex<Vec<f64>>,
}

impl Load<'_> {
    async fn call(&self, caller: u32, args: &Args) -> BenchResult<()> {
        let (Self { rig, client, .. }, all) = (self, u64::from(args.seconds) * u64::from(args.rate.get()));
        for (turn, number) in (caller.into()..all).step_by(CALLERS as usize).enumerate() {
            let due = self.began + Duration::from_secs(number) / args.rate.get();
            rig.pause(due.saturating_sub(rig.elapsed())).await;
            if caller.is_multiple_of(10) {
                client.durable(Tally::at(caller.to_string())).ask(ADD, turn).await?;
            } else {
                let submit = |kind| client.submit(kind, payload(&*rig.entropy));
                let submission = match caller % 10 {
                    1 => submit("ten"),
                    2 => submit(KIND).quota(self.policy).quota_key(format!("customer-{number}")),
                    3 | 4 => submit(KIND).idempotency_key(format!("order-{number}")),
                    _ => submit(KIND),
                };
                completed(client.wait(submission.await?.execution_id, PATIENCE).await?)?;
            }
            self.times.lock().push(ms(rig.elapsed().saturating_sub(due)));
        }
        Ok(())
    }

    async fn watch(&self, part: Duration, report: &mut Report) -> BenchResult<()> {
        let (rig, mut snapshot) = (self.rig, None);
        for number in 0..PARTS {
            if number == PARTS / 3
                && let Some(url) = rig.store.database()
            {
                let connection = snapshot.insert(PgConnection::connect(&url).await?);
                connection
                    .execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM leasehold.nodes")
                    .await?;
            } else if number == 2 * PARTS / 3
                && let Some(connection) = snapshot.take()
            {
                connection.close().await?;
            }
            let until = part * (number + 1);
            rig.pause((self.began + until).saturating_sub(rig.elapsed())).await;
            let times = std::mem::take(&mut *self.times.lock());
            let parameters = [
                ("until_s", json!(until.as_secs())),
                ("p50_ms", json!(percentile(&times, 0.5).round())),
                ("p99_ms", json!(percentile(&times, 0.99).round())),
                ("memory_mib", json!(machine::resident_mib()?.round())),
                ("store_mib", json!((rig.store.live_bytes().await? / f64::from(1 << 20)).round())),
                ("snapshot", json!(snapshot.is_some())),
            ];
            report.add("calls_per_s", rate(times.len(), part), "1/s", &parameters);
        }
        Ok(())
    }
}
