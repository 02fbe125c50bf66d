//! `bench flood`: many callers send large bulks to one node process on SQLite, while a worker ends its tasks.
//!
//! The node logs the total of admitted bytes at each large body. The bench fails if that exceeds the bound, if a caller
//! gets neither its outcomes nor 429, or if a renewal or a completion fails.

use super::figures::figure;
use super::options::Flood;
use super::restarts::values;
use crate::report::Report;
use crate::{BenchResult, machine};
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold_backend::SystemEntropy;
use leasehold_client::{Client, HttpEngine, Request};
use leasehold_contract::{Executions, Leases, Maintenance, Work};
use leasehold_core::handle::{BackendTag, Handle};
use leasehold_core::partition::PartitionConfig;
use leasehold_faults::rig::nodes::{self, Seat};
use leasehold_faults::rig::time;
use leasehold_faults::rig::work::{self, Kind};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::time::Duration;

const MIB: usize = 1 << 20;

/// The tasks that run when the flood begins.
const TASKS: u16 = 20;

/// The pause that the server advises, and the one between two completions.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn run(args: &Flood) -> BenchResult<()> {
    let (folder, config) = (tempfile::tempdir_in("/var/tmp")?, PartitionConfig::default());
    let settings = vec![("STORE__PATH", folder.path().join("flood.db").display().to_string())];
    let mut seat = Seat::new(&nodes::program(args.program.as_deref())?, config, settings);
    seat.start().await?;
    let client = Client::new(&seat.url(), None)?;
    let engine = HttpEngine::new(client.clone());
    let mut handles = Vec::new();
    for partition in 0..TASKS {
        let id = leasehold_faults::rig::load::id_in(partition, config, &SystemEntropy::default());
        engine.create_execution(work::create(Kind::Plain, 0, id)).await?;
        let task = engine.poll_tasks(work::poll(work::LANE, PAUSE * 20)?).await?.pop().ok_or("no task was offered")?;
        handles
            .push(task.claimed.handle(BackendTag::parse(engine.backend_label()).ok_or("a task has named no store")?));
    }

    let item = json!({"kind": "large", "payload": "x".repeat(MIB - 2)});
    let bulk = Bytes::from(json!({"executions": vec![item; args.mib.into()]}).to_string());
    let until = time::now() + Duration::from_secs(args.seconds.get().into());
    let callers = try_join_all((0..args.callers.get()).map(|_| send(&client, &bulk, until)));
    let (callers, ()) = tokio::try_join!(callers, end_work(&engine, handles))
        .map_err(|error| format!("{error}\nthe log of the node:\n{}", seat.log()))?;

    let mut report = Report::on("flood", "sqlite", args.json);
    let entropy = std::sync::Arc::new(leasehold_backend::SystemEntropy::default());
    let http = leasehold_http::HttpOptions::new(leasehold_core::partition::PartitionConfig::default(), entropy);
    let bound = http.in_flight_bytes as f64 / MIB as f64;
    let admitted = values(&seat.log(), "admitted_bytes=").reduce(f64::max).ok_or("the node has logged no body")?;
    let accepted = callers.iter().filter(|(is_accepted, _)| *is_accepted).count();
    figure(&mut report, "bulks_accepted", accepted as f64, "bulks", &[]);
    figure(&mut report, "bulks_refused", callers.iter().map(|(_, refusals)| f64::from(*refusals)).sum(), "bulks", &[]);
    figure(&mut report, "tasks_completed", TASKS.into(), "tasks", &[]);
    figure(&mut report, "admitted_max", admitted / MIB as f64, "MiB", &[("at_most", bound)]);
    figure(&mut report, "resident_max", machine::peak_mib(seat.running()?.pid())?, "MiB", &[("aim", 512.0)]);
    report.print();
    seat.end(Signal::TERM).await?;
    if admitted / MIB as f64 > bound || accepted == 0 {
        return Err("the node has exceeded its bound, or has accepted no bulk".into());
    }
    Ok(())
}

/// Sends a bulk until it is accepted or the time is over. Returns true in the first case, and the number of refusals.
async fn send(client: &Client, bulk: &Bytes, until: Duration) -> BenchResult<(bool, u32)> {
    let mut refusals = 0;
    while time::now() < until {
        let answer = client.send(Request::post("/v1/executions/bulk").json(bulk.clone())).await?;
        let body: Value = serde_json::from_slice(&answer.bytes)?;
        if body.as_array().is_some_and(|items| items.iter().all(|item| item.get("Created").is_some())) {
            return Ok((true, refusals));
        }
        if answer.status != 429 {
            return Err(format!("a bulk got {}: {body}", answer.status).into());
        }
        refusals += 1;
        time::pause(PAUSE).await;
    }
    Ok((false, refusals))
}

/// Renews all leases and completes one task with a large result, again and again.
async fn end_work(engine: &HttpEngine, mut handles: Vec<Handle>) -> BenchResult<()> {
    while let Some(handle) = handles.pop() {
        time::pause(PAUSE).await;
        try_join_all(handles.iter().map(|handle| engine.renew(handle))).await?;
        engine.complete(&handle, Some(vec![0; MIB / 4].into())).await?;
    }
    Ok(())
}
