//! `bench keys`: drains under a limit for each key, beside a drain without.
//!
//! The handlers count how many of each key run at once. In the drains `few` and `many` no limit binds. In `bound` and
//! `flood` it does, and each handler takes a few milliseconds, so that one too many would be seen.

use super::crew::Crew;
use super::options::Common;
use super::rig::{self, KIND, Rig, payload, rate, submit_all};
use super::stores::{self, Place};
use super::{BenchResult, machine, verify};
use leasehold::worker::{IntoHandler, PayloadBytes};
use leasehold::{Data, HandlerError};
use leasehold_backend::Clock;
use leasehold_contract::{CreateQuotaPolicy, Quotas};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::RecordKind;
use serde_json::json;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;
use uuid::Uuid;

const SLOTS: u32 = 256;

/// The limit of the drains in which it binds.
const CAP: u32 = 8;

/// The time of a handler in those drains.
const WORK: Duration = Duration::from_millis(5);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Executions of the drains in which no limit binds, and keys of `many`.
    #[arg(long, default_value = "100000")]
    executions: NonZeroUsize,
    /// Executions of `bound`, and of the key that floods. As many other keys have one each behind the flood.
    #[arg(long, default_value = "10000")]
    waiting: NonZeroUsize,
    /// Only counts the rows and reads of `many`, and times nothing.
    #[arg(long)]
    only_counts: bool,
}

struct Shared {
    clock: Arc<dyn Clock>,
    work: Duration,
    /// The running handlers of each key.
    running: Vec<AtomicU32>,
    peak: AtomicU32,
    left: AtomicUsize,
    /// The executions of key 0 that have started.
    first_key: AtomicUsize,
    /// That count when the last execution of another key started.
    first_key_before_others: AtomicUsize,
    all_started: Notify,
}

/// Runs the bench. Fails if a key exceeds its limit or costs too much, or if a limit that should bind is never reached.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("keys");
    report.note(&place.settings().await?);
    let (count, waiting) = (args.executions.get(), args.waiting.get());
    let (rows, reads) = count_many(&*place, count).await?;
    report.must("many_rows", rows, "rows", ..=3.6);
    // The first claims of a node run before it has listed the keys that have records.
    report.must("many_key_reads", reads, "records", ..=f64::from(4 * SLOTS));
    if args.only_counts {
        return report.verdict();
    }
    let plain = rig::plain_drain(&*place, count, SLOTS).await?;
    report.add("plain_per_s", plain, "1/s", &[("executions", json!(count))]);
    for (name, keys, cap, aim) in [("few", 10, SLOTS, 0.7), ("many", count, 1, 0.6)] {
        let (rate, seen) =
            drain(&*place, (0..count).map(|number| number % keys).collect(), cap, Duration::ZERO).await?;
        report.must(&format!("{name}_peak"), seen.peak.load(SeqCst).into(), "handlers", ..=f64::from(cap));
        report.add(&format!("{name}_per_s"), rate, "1/s", &[("keys", json!(keys))]);
        report.add(&format!("{name}_by_plain"), rate / plain, "ratio", &[("aim", json!(aim))]);
    }
    let bound = (0..waiting).map(|number| number % 10).collect();
    let flood = std::iter::repeat_n(0, waiting).chain(1..=waiting).collect();
    for (name, keys) in [("bound", bound), ("flood", flood)] {
        let (rate, seen) = drain(&*place, keys, CAP, WORK).await?;
        report.must(&format!("{name}_peak"), seen.peak.load(SeqCst).into(), "handlers", CAP.into()..=f64::from(CAP));
        report.add(&format!("{name}_per_s"), rate, "1/s", &[("keys", json!(seen.running.len())), ("cap", json!(CAP))]);
        if name == "flood" {
            let share = seen.first_key_before_others.load(SeqCst) as f64 / waiting as f64;
            report.add("flood_before_others", share, "ratio", &[]);
        }
    }
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

/// Drains so many keys on a restarted node. Returns the rows of an execution, and the reads of quotas in all.
async fn count_many(place: &dyn Place, count: usize) -> BenchResult<(f64, f64)> {
    let (mut rig, counter) = Rig::counted(Rig::fresh(place).await?.close().await).await?;
    let (client, policy) = (rig.node.client(), define(&rig, 1).await?);
    let submission =
        |key| client.submit(KIND, payload(&*rig.entropy)).quota(policy).quota_key(format!("customer-{key}"));
    rig::submit_each(&client, count, submission).await?;
    rig.store.count_rows().await?;
    let before = rig.store.tally().await?;
    counter.take();
    rig.drain(count, SLOTS).await?;
    let read = counter.take().read;
    // The last intents go after a heartbeat.
    rig.pause(rig.node.engine().env().options.node_lease / 2).await;
    let rows = rig.store.tally().await?.rows - before.rows;
    rig.remove().await?;
    let reads: usize = [RecordKind::Quota, RecordKind::QuotaSlots].iter().filter_map(|kind| read.get(kind)).sum();
    Ok((rows / count as f64, reads as f64))
}

async fn define(rig: &Rig, cap: u32) -> BenchResult<QuotaPolicyId> {
    let policy = Uuid::from_u128(1).into();
    let mut quota = CreateQuotaPolicy::new(policy);
    quota.max_concurrent = cap.into();
    rig.node.engine().create_quota_policy(quota).await?;
    Ok(policy)
}

/// Drains one execution for each item of `keys`. Returns the rate, and the counts of the handlers.
async fn drain(place: &dyn Place, keys: Vec<usize>, cap: u32, work: Duration) -> BenchResult<(f64, Arc<Shared>)> {
    let rig = Rig::restarted(place).await?;
    let (client, policy) = (rig.node.client(), define(&rig, cap).await?);
    for some in keys.chunks(2000) {
        let submission = |key: &usize| {
            let bytes = [&key.to_be_bytes()[..], &payload(&*rig.entropy)].concat();
            client.submit(KIND, bytes).quota(policy).quota_key(format!("customer-{key}"))
        };
        submit_all(&client, some.iter().map(submission).collect()).await?;
    }
    let shared = Arc::new(Shared {
        clock: rig.clock.clone(),
        work,
        running: (0..=keys.iter().copied().max().unwrap_or(0)).map(|_| AtomicU32::new(0)).collect(),
        peak: AtomicU32::new(0),
        left: AtomicUsize::new(keys.len()),
        first_key: AtomicUsize::new(0),
        first_key_before_others: AtomicUsize::new(0),
        all_started: Notify::new(),
    });
    let began = rig.elapsed();
    let crew = Crew::start(&rig, None, SLOTS, &shared, vec![(KIND, counted.into_handler())]).await?;
    crew.during(async { Ok(tokio::time::timeout(rig::PATIENCE, shared.all_started.notified()).await?) }).await?;
    let rate = rate(keys.len(), rig.elapsed().saturating_sub(began));
    verify::all_ended_once(&*rig.backend, rig.partitions(), keys.len(), 0).await?;
    rig.remove().await?;
    Ok((rate, shared))
}

async fn counted(PayloadBytes(bytes): PayloadBytes, shared: Data<Arc<Shared>>) -> Result<Vec<u8>, HandlerError> {
    let key = usize::from_be_bytes(*bytes.first_chunk().ok_or_else(|| HandlerError::permanent("no key"))?);
    shared.peak.fetch_max(shared.running[key].fetch_add(1, SeqCst) + 1, SeqCst);
    if key == 0 {
        shared.first_key.fetch_add(1, SeqCst);
    } else {
        shared.first_key_before_others.store(shared.first_key.load(SeqCst), SeqCst);
    }
    if shared.left.fetch_sub(1, SeqCst) == 1 {
        shared.all_started.notify_one();
    }
    if !shared.work.is_zero() {
        // tidy: sleep because it stands for the handler's work
        shared.clock.sleep(shared.work).await;
    }
    let result = rig::check(&bytes.slice(size_of::<usize>()..));
    shared.running[key].fetch_sub(1, SeqCst);
    result
}
