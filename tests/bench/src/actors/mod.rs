//! `bench actors`: one warm ask, the backlog of one key, one message for each of many keys, and posts that waited.
//!
//! A drain runs from the worker's start until the last end is stored. A row is a record or a blob that a commit writes
//! or deletes, from the submission to the end. Messages are numbers, while a plain drain has payloads of 1 KiB.

pub(super) mod idle;
pub(super) mod stored;
pub(super) mod tally;

use super::crew::Door;
use super::options::Common;
use super::report::Report;
use super::rig::{self, KIND, PATIENCE, Rig, ms, rate};
use super::stores::{self, Place};
use super::summary::median;
use super::{BenchResult, machine};
use leasehold::RemoteClient;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_sdk::DurableActor;
use leasehold_tests::harness::counted::{Counter, Traffic};
use serde_json::json;
use std::num::NonZeroUsize;
use tally::{ADD, ADD_PURE, PASS_ON, RECEIVER, SLOTS, Tally};

const KEY: &str = "one";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Asks of one key, one at a time.
    #[arg(long, default_value = "500")]
    asks: NonZeroUsize,
    /// The messages of the hot key, the number of keys, and the posts. The bounds grow with it.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(1000..=10_000))]
    messages: u16,
}

/// Runs the bench. Fails on a count beyond its bound, or unless each message counts once and in order.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let (place, count) = (stores::open(&args.common)?, usize::from(args.messages));
    let mut report = args.common.report("actors");
    report.note(&place.settings().await?);
    for side in ["local", "remote"] {
        asks(&*place, side, args.asks.get(), &mut report).await?;
        for is_pure in [true, false] {
            hot_key(&*place, side, is_pure, count, &mut report).await?;
        }
    }
    many_keys(&*place, count, &mut report).await?;
    posts(&*place, count, &mut report).await?;
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

async fn door_of(rig: &Rig, side: &str) -> BenchResult<Option<Door>> {
    Ok(if side == "remote" { Some(Door::open(rig).await?) } else { None })
}

/// Returns the messages per second, the counts at the last end, and the worker's requests until then.
async fn drain(rig: &Rig, side: &str, counter: &Counter, count: usize) -> BenchResult<(f64, Traffic, Option<f64>)> {
    let (door, began) = (door_of(rig, side).await?, rig.elapsed());
    let work = async {
        tally::ended(counter, count).await?;
        Ok((rate(count, rig.elapsed().saturating_sub(began)), counter.take(), door.as_ref().map(Door::take_requests)))
    };
    tally::crew(rig, door.as_ref()).await?.during(work).await
}

/// The caller is remote on both sides, behind a door of its own.
async fn asks(place: &dyn Place, side: &str, count: usize, report: &mut Report) -> BenchResult<()> {
    let (rig, counter) = Rig::counted(place.fresh().await?).await?;
    let (callers, workers) = (Door::open(&rig).await?, door_of(&rig, side).await?);
    let actor = RemoteClient::new(&callers.url(), None)?.durable(Tally::at(KEY));
    let (mut times, mut commits, mut requests) = (Vec::new(), Vec::new(), Vec::new());
    let work = async {
        for number in 0..count {
            let began = rig.elapsed();
            actor.ask(ADD, number).await?;
            times.push(ms(rig.elapsed().saturating_sub(began)));
            commits.push(counter.take().commits as f64);
            requests.push(callers.take_requests());
        }
        Ok(())
    };
    tally::crew(&rig, workers.as_ref()).await?.during(work).await?;
    report.must(&format!("{side}_ask_commits"), median(&commits), "commits", 1.0..=2.0);
    report.must(&format!("{side}_ask_requests"), median(&requests), "requests", 1.0..=1.0);
    report.add(&format!("{side}_ask_p50_ms"), median(&times), "ms", &[("asks", json!(count))]);
    drop((callers, workers));
    rig.remove().await
}

async fn hot_key(place: &dyn Place, side: &str, is_pure: bool, count: usize, report: &mut Report) -> BenchResult<()> {
    let (rig, counter) = Rig::counted(place.fresh().await?).await?;
    tally::tell(&rig, 0..count, |number| (KEY.to_owned(), if is_pure { ADD_PURE } else { ADD }, number)).await?;
    counter.take();
    let (per_s, traffic, requests) = drain(&rig, side, &counter, count).await?;
    tally::verify(&rig, KEY, count).await?;
    let name = |figure: &str| format!("{side}_{}_{figure}", if is_pure { "pure" } else { "hot" });
    // That is 400 for 10,000. A part is fixed, because the first batches are small.
    let most = if is_pure { (20 + count * 38 / 1000) as f64 } else { count as f64 * 2.1 };
    report.must(&name("commits"), traffic.commits as f64, "commits", 1.0..=most);
    if is_pure {
        let writes = traffic.written.get(&RecordKind::ActorState).copied().unwrap_or(0);
        report.must(&name("state_writes"), writes as f64, "writes", 1.0..=most);
        if let Some(requests) = requests {
            report.must(&name("requests"), requests, "requests", 1.0..=most);
        }
    }
    report.add(&name("per_s"), per_s, "1/s", &[("messages", json!(count))]);
    rig.remove().await
}

async fn many_keys(place: &dyn Place, count: usize, report: &mut Report) -> BenchResult<()> {
    let (rig, counter) = Rig::counted(place.fresh().await?).await?;
    let (client, payload) = (rig.node.client(), rig::payload(&*rig.entropy));
    let task = |number: usize| client.submit(KIND, payload.clone()).idempotency_key(number.to_string());
    rig::submit_each(&client, count, task).await?;
    rig.drain(count, SLOTS).await?;
    let of_tasks = counter.take().rows;
    rig.remove().await?;

    let (rig, counter) = Rig::counted(place.fresh().await?).await?;
    tally::tell(&rig, 0..count, |key| (key.to_string(), ADD, 0)).await?;
    let (per_s, traffic, _) = drain(&rig, "local", &counter, count).await?;
    for key in 0..count {
        tally::verify(&rig, &key.to_string(), 1).await?;
    }
    rig.remove().await?;
    report.note(&format!("kept records written for {count} keys: {:?}", traffic.written));
    // The records of lanes and workers add a little to either side.
    let each = |rows: usize| (rows as f64 / count as f64).round();
    report.add("task_rows", each(of_tasks), "rows", &[]);
    report.must("message_rows", each(traffic.rows), "rows", 1.0..=each(of_tasks) + 4.0);
    let plain = rig::plain_drain(place, count, SLOTS).await?;
    report.add("keys_per_s", per_s, "1/s", &[("keys", json!(count))]);
    report.add("keys_by_plain", per_s / plain, "ratio", &[("aim", json!(0.4))]);
    Ok(())
}

/// One actor tells another, whose partition cannot take posts until all are stored.
async fn posts(place: &dyn Place, count: usize, report: &mut Report) -> BenchResult<()> {
    let rig = Rig::fresh(place).await?;
    let receiver: Partition = rig.node.client().durable(Tally::at(RECEIVER)).tell(ADD_PURE, 0).await?.home();
    if rig.node.client().durable(Tally::at(KEY)).tell(ADD_PURE, 0).await?.home() == receiver {
        return Err("the sender and the receiver of the posts share a partition".into());
    }
    // Only a partition that had an owner before loads its marks.
    let (rig, counter) = Rig::counted(rig.close().await).await?;
    drain(&rig, "local", &counter, 2).await?;
    let closed = counter.post_marks.write().await;
    tally::tell(&rig, 0..count, |number| (KEY.to_owned(), PASS_ON, number + 1)).await?;
    if drain(&rig, "local", &counter, count).await?.1.created != count {
        return Err("the posts have not waited".into());
    }
    drop(closed);
    tokio::time::timeout(PATIENCE, counter.until(|traffic| traffic.created >= count)).await?;
    let commits = counter.take().parts.get(&receiver).copied().unwrap_or(0);
    report.must("post_commits", commits as f64, "commits", 1.0..=count as f64 / 40.0);
    drain(&rig, "local", &counter, count).await?;
    tally::verify(&rig, RECEIVER, count + 1).await?;
    rig.remove().await
}
