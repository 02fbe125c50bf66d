//! `bench children`: the call of one child, and a parent that waits for very many.
//!
//! A call lasts from the parent's first run until its second run has the result. The rate of many children covers
//! their creation too, from the parent's submission to its end. So does the plain rate, of a submission and its drain.
//!
//! A claim shares the commit of its cause only if a poll is waiting. The side `remote` therefore has two workers.
//! The one worker of `lone_remote` may write before its next poll waits, and each of its two claims may cost a commit.

use super::crew::{Crew, Door, Handlers};
use super::options::Common;
use super::report::Report;
use super::rig::{self, KIND, PATIENCE, Rig, completed, ms, payload, rate};
use super::stores::{self, Meter, Place};
use super::summary::median;
use super::{BenchResult, machine, verify};
use bytes::Bytes;
use leasehold::worker::{IntoHandler, Payload, PayloadBytes};
use leasehold::{Child, Data, HandlerError, Steps};
use leasehold_backend::Clock;
use parking_lot::Mutex;
use serde_json::json;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const SLOTS: u32 = 256;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Parents that call one child, one parent at a time.
    #[arg(long, default_value = "200")]
    calls: NonZeroUsize,
    /// Children of one parent, on a worker with 256 slots.
    #[arg(long, default_value = "100000")]
    children: NonZeroUsize,
    /// Children of one parent, on a worker with one slot; by default as many.
    #[arg(long)]
    one_slot: Option<NonZeroUsize>,
}

struct Shared {
    clock: Arc<dyn Clock>,
    meter: Meter,
    payload: Bytes,
    /// The time and the store's commits at the start of the open call.
    began: Mutex<Option<(Duration, u64)>>,
    /// The ms and the commits of each call.
    calls: Mutex<Vec<(f64, f64)>>,
    /// The runs of the parent of many.
    runs: AtomicU32,
}

impl Shared {
    fn new(rig: &Rig) -> BenchResult<Arc<Self>> {
        let (clock, meter, payload) = (rig.clock.clone(), rig.store.meter()?, payload(&*rig.entropy));
        let (began, calls, runs) = Default::default();
        Ok(Arc::new(Self { clock, meter, payload, began, calls, runs }))
    }

    fn child(&self) -> Child {
        Child::new(KIND, self.payload.clone())
    }
}

/// Runs the bench. Fails if a call takes more than two commits, or if a parent of many wakes twice or does not end.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("children");
    report.note(&place.settings().await?);
    for side in ["local", "remote", "lone_remote"] {
        calls(&*place, args.calls.get(), side, &mut report).await?;
    }
    let count = args.children.get();
    let rig = Rig::fresh(&*place).await?;
    let plain = (rig.submit_in_bulk(count).await?.recip() + rig.drain(count, SLOTS).await?.recip()).recip();
    verify::all_ended_once(&*rig.backend, rig.partitions(), count, 0).await?;
    rig.remove().await?;
    let (many, wakes) = fan_out(&*place, count, SLOTS).await?;
    let parameters = [("children", json!(count)), ("workers", json!(SLOTS))];
    report.must("all_wakes", wakes, "wakes", ..=1.0);
    report.add("plain_per_s", plain, "1/s", &parameters);
    report.add("children_per_s", many, "1/s", &parameters);
    report.add("children_by_plain", many / plain, "ratio", &[("aim", json!(0.5))]);
    let count = args.one_slot.unwrap_or(args.children).get();
    let (serial, wakes) = fan_out(&*place, count, 1).await?;
    report.must("one_slot_all_wakes", wakes, "wakes", ..=1.0);
    report.add("one_slot_per_s", serial, "1/s", &[("children", json!(count))]);
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

async fn calls(place: &dyn Place, count: usize, side: &str, report: &mut Report) -> BenchResult<()> {
    let rig = Rig::fresh(place).await?;
    let door = if side == "local" { None } else { Some(Door::open(&rig).await?) };
    let (shared, client) = (Shared::new(&rig)?, rig.node.client());
    let crew = Crew::start(&rig, door.as_ref(), SLOTS, &shared, handlers()).await?;
    let mut wholes = Vec::new();
    let work = async {
        for _ in 0..count {
            let began = rig.elapsed();
            completed(client.wait(client.submit("one", "").await?.execution_id, PATIENCE).await?)?;
            wholes.push(ms(rig.elapsed().saturating_sub(began)));
        }
        Ok(())
    };
    if side == "remote" {
        crew.during(Crew::start(&rig, door.as_ref(), SLOTS, &shared, handlers()).await?.during(work)).await?;
    } else {
        crew.during(work).await?;
    }
    verify::all_ended_once(&*rig.backend, rig.partitions(), 2 * count, 0).await?;
    drop(door);
    rig.remove().await?;
    let (times, commits): (Vec<_>, Vec<_>) = shared.calls.lock().iter().copied().unzip();
    // The node's duties commit now and then, so the typical call is judged.
    let most = if side == "lone_remote" { 4.0 } else { 2.0 };
    report.must(&format!("{side}_call_commits"), median(&commits), "commits", 1.0..=most);
    let parameters = [("calls", json!(count))];
    report.add(&format!("{side}_commits_of_all"), commits.iter().sum(), "commits", &parameters);
    report.add(&format!("{side}_call_p50_ms"), median(&times), "ms", &parameters);
    report.add(&format!("{side}_parent_p50_ms"), median(&wholes), "ms", &parameters);
    Ok(())
}

/// Returns the children per second, and the runs of their parent after its first.
async fn fan_out(place: &dyn Place, count: usize, slots: u32) -> BenchResult<(f64, f64)> {
    let rig = Rig::fresh(place).await?;
    let (shared, client) = (Shared::new(&rig)?, rig.node.client());
    let (crew, began) = (Crew::start(&rig, None, slots, &shared, handlers()).await?, rig.elapsed());
    let id = client.submit_json("many", &count).await?.execution_id;
    crew.during(async { completed(client.wait(id, PATIENCE).await?) }).await?;
    let rate = rate(count, rig.elapsed().saturating_sub(began));
    verify::all_ended_once(&*rig.backend, rig.partitions(), count + 1, 0).await?;
    rig.remove().await?;
    Ok((rate, f64::from(shared.runs.load(Ordering::Relaxed)) - 1.0))
}

fn handlers() -> Handlers {
    let child = |payload: PayloadBytes| std::future::ready(rig::check(&payload.0).map(drop));
    vec![("one", one.into_handler()), ("many", many.into_handler()), (KIND, child.into_handler())]
}

async fn one(steps: Steps, shared: Data<Arc<Shared>>) -> Result<(), HandlerError> {
    let look = || (shared.clock.monotonic(), (shared.meter)().commits);
    let (began, before) = *shared.began.lock().get_or_insert_with(look);
    steps.call::<()>("child", shared.child()).await?;
    let (ended, after) = look();
    shared.calls.lock().push((ms(ended.saturating_sub(began)), (after - before) as f64));
    *shared.began.lock() = None;
    Ok(())
}

async fn many(Payload(count): Payload<usize>, steps: Steps, shared: Data<Arc<Shared>>) -> Result<(), HandlerError> {
    shared.runs.fetch_add(1, Ordering::Relaxed);
    let children = (0..count).map(|number| steps.spawn(("child", number), shared.child()));
    steps.all::<()>(children).await?;
    Ok(())
}
