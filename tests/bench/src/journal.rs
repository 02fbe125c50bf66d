//! `bench journal`: one execution with many steps of 1 KiB and many sleeps, on one worker over HTTP.
//!
//! Each sleep parks the execution, and its handler runs again from the first line. A relay counts every byte that the
//! server sends to the worker, heads of answers included. The size of the journal is the one that its limit counts.

use super::crew::{Crew, Door};
use super::options::Common;
use super::rig::{PATIENCE, PAYLOAD_BYTES, Rig, completed, ms};
use super::summary::median;
use super::{BenchResult, machine, stores};
use leasehold::worker::Payload;
use leasehold::{Data, HandlerError, RemoteWorker, Steps};
use leasehold_backend::Clock;
use leasehold_contract::{EntryKind, StepEntry};
use leasehold_services::TcpProxy;
use parking_lot::Mutex;
use serde_json::json;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Sleeps of a millisecond.
    #[arg(long, default_value = "1000")]
    sleeps: NonZeroU32,
    /// Steps before each sleep.
    #[arg(long, default_value = "10")]
    between: NonZeroU32,
    /// The worker's memory for journals. One that is too small fails the bench.
    #[arg(long, default_value_t = 64)]
    cache_mib: u16,
}

/// Times in ms, in the order of their occurrence.
struct Shared {
    clock: Arc<dyn Clock>,
    /// From the start of a body until its result is durable.
    steps: Mutex<Vec<f64>>,
    /// From the first line of a run to its first body.
    catch_ups: Mutex<Vec<f64>>,
}

/// Runs the bench. Fails if more than twice the journal reaches the worker, or if a body runs twice.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("journal");
    report.note(&place.settings().await?);
    let rig = Rig::fresh(&*place).await?;
    let door = Door::open(&rig).await?;
    let proxy = TcpProxy::to(door.address.port())?;
    let url = format!("http://{}", proxy.address());
    let shared = Arc::new(Shared { clock: rig.clock.clone(), steps: Mutex::default(), catch_ups: Mutex::default() });
    let worker = RemoteWorker::new(&url, None)?.journal_cache(usize::from(args.cache_mib) << 20);
    let crew = Crew::remote(worker.data(shared.clone()).on("long", long))?;

    let (client, began) = (rig.node.client(), rig.elapsed());
    let id = client.submit_json("long", &(args.sleeps, args.between)).await?.execution_id;
    crew.during(async { completed(client.wait(id, PATIENCE).await?) }).await?;
    let seconds = rig.elapsed().saturating_sub(began).as_secs_f64();
    let entries = client.steps(id).await?;
    let received = proxy.response_bytes();
    drop((proxy, door));
    rig.remove().await?;

    report.note(&format!("load {}", machine::load()));
    let (sleeps, steps) = (f64::from(args.sleeps.get()), f64::from(args.sleeps.get()) * f64::from(args.between.get()));
    let stored = |kind| entries.iter().filter(|entry| entry.kind == kind).count() as f64;
    report.must("results", stored(EntryKind::Result), "entries", steps..=steps);
    report.must("sleeps", stored(EntryKind::Sleep), "entries", sleeps..=sleeps);
    report.must("bodies", shared.steps.lock().len() as f64, "bodies", steps..=steps);
    let bytes: usize = entries.iter().map(StepEntry::size).sum();
    report.add("journal_bytes", bytes as f64, "bytes", &[]);
    report.add("received_bytes", received as f64, "bytes", &[]);
    report.must("received_by_journal", received as f64 / bytes as f64, "ratio", ..=2.0);
    let [first, last] = ends(&shared.steps.lock());
    report.add("first_steps_p50_ms", first, "ms", &[]);
    report.add("last_steps_p50_ms", last, "ms", &[]);
    report.add("last_by_first", last / first, "ratio", &[("aim", json!(1.0))]);
    let [first, last] = ends(&shared.catch_ups.lock());
    report.add("first_catch_ups_p50_ms", first, "ms", &[]);
    report.add("last_catch_ups_p50_ms", last, "ms", &[]);
    report.add("total_s", seconds, "s", &[]);
    report.verdict()
}

/// Returns the medians of the first and of the last tenth.
fn ends(times: &[f64]) -> [f64; 2] {
    let tenth = times.len().div_ceil(10);
    [median(&times[..tenth]), median(&times[times.len() - tenth..])]
}

async fn long(size: Payload<(u32, u32)>, steps: Steps, shared: Data<Arc<Shared>>) -> Result<(), HandlerError> {
    let (Payload((sleeps, between)), mut run_began) = (size, Some(shared.clock.monotonic()));
    for round in 0..sleeps {
        for number in 0..between {
            let mut body_began = None;
            let body = |_| {
                body_began = Some(shared.clock.monotonic());
                std::future::ready(Ok::<_, HandlerError>("x".repeat(PAYLOAD_BYTES)))
            };
            steps.run(("step", round, number), body).await?;
            if let Some(began) = body_began {
                shared.steps.lock().push(ms(shared.clock.monotonic().saturating_sub(began)));
                shared.catch_ups.lock().extend(run_began.take().map(|run| ms(began.saturating_sub(run))));
            }
        }
        // tidy: sleep because it is a step of the handler
        steps.sleep(("sleep", round), Duration::from_millis(1)).await?;
    }
    Ok(())
}
