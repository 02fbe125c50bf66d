//! `bench steps`: executions of ten steps, with a worker in the node and with one over HTTP.
//!
//! Callers each submit one and wait for its result, again and again. The same with a handler without steps is the
//! comparison. Then executions run one at a time, and the store counts the commits and reads of each.

use super::crew::{Crew, Door};
use super::options::Common;
use super::report::Report;
use super::rig::{self, KIND, Rig, completed, ms, payload, rate};
use super::stores::{self, Meter, Place};
use super::summary::median;
use super::{BenchResult, machine, verify};
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold::worker::{IntoHandler, Json, PayloadBytes};
use leasehold::{Client, Data, HandlerError, RemoteClient, Steps};
use parking_lot::Mutex;
use serde_json::json;
use std::num::NonZeroUsize;
use std::sync::Arc;

const STEPS: u32 = 10;

/// One commit creates and claims, one stores each step, and one completes.
const COMMITS: f64 = STEPS as f64 + 2.0;

const TEN: &str = "ten";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Executions that run one at a time.
    #[arg(long, default_value = "200")]
    alone: NonZeroUsize,
    /// Executions of all callers together.
    #[arg(long, default_value = "4000")]
    executions: NonZeroUsize,
    /// Callers. Each has one execution open at a time.
    #[arg(long, default_value = "16")]
    callers: NonZeroUsize,
}

pub(super) struct Shared {
    meter: Meter,
    /// For each run, the reads of the store from its first step to its last.
    reads: Mutex<Vec<u64>>,
}

impl Shared {
    pub fn of(rig: &Rig) -> BenchResult<Arc<Self>> {
        Ok(Arc::new(Self { meter: rig.store.meter()?, reads: Mutex::default() }))
    }
}

/// Runs the bench. Fails if an execution alone takes more than twelve commits, or if steps read the store.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("steps");
    report.note(&place.settings().await?);
    for side in ["local", "remote"] {
        measure(&*place, args, side, &mut report).await?;
        report.note(&format!("{side}: load {}", machine::load()));
    }
    report.verdict()
}

async fn measure(place: &dyn Place, args: &Args, side: &str, report: &mut Report) -> BenchResult<()> {
    let rig = Rig::fresh(place).await?;
    let door = if side == "remote" { Some(Door::open(&rig).await?) } else { None };
    let shared = Shared::of(&rig)?;
    let plain = |payload: PayloadBytes| std::future::ready(rig::check(&payload.0));
    let handlers = vec![(TEN, ten.into_handler()), (KIND, plain.into_handler())];
    let crew = Crew::start(&rig, door.as_ref(), 256, &shared, handlers).await?;
    let caller = Caller::of(&rig, door.as_ref())?;
    let (alone, count) = (args.alone.get(), args.executions.get().next_multiple_of(args.callers.get()));
    let work = async {
        let plain = caller.together(&rig, KIND, count, args.callers.get()).await?;
        let ten = caller.together(&rig, TEN, count, args.callers.get()).await?;
        let parameters = [("executions", json!(count)), ("callers", json!(args.callers))];
        report.add(&format!("{side}_plain_per_s"), plain, "1/s", &parameters);
        report.add(&format!("{side}_per_s"), ten, "1/s", &parameters);
        report.add(&format!("{side}_steps_by_plain"), ten * f64::from(STEPS) / plain, "ratio", &parameters);

        shared.reads.lock().clear();
        let (mut commits, mut times) = (Vec::new(), Vec::new());
        for _ in 0..alone {
            let (before, began) = ((shared.meter)().commits, rig.elapsed());
            caller.call(TEN, payload(&*rig.entropy)).await?;
            times.push(ms(rig.elapsed().saturating_sub(began)));
            commits.push(((shared.meter)().commits - before) as f64);
        }
        // The node's duties commit and read now and then, so the typical execution is judged.
        let reads: Vec<_> = shared.reads.lock().iter().map(|reads| *reads as f64).collect();
        report.must(&format!("{side}_commits_alone"), median(&commits), "commits", ..=COMMITS);
        report.must(&format!("{side}_reads_by_steps"), median(&reads), "reads", ..=0.0);
        let parameters = [("executions", json!(alone))];
        report.add(&format!("{side}_commits_of_all"), commits.iter().sum(), "commits", &parameters);
        report.add(&format!("{side}_reads_of_all"), reads.iter().sum(), "reads", &parameters);
        report.add(&format!("{side}_alone_p50_ms"), median(&times), "ms", &parameters);
        Ok(())
    };
    crew.during(work).await?;
    verify::all_ended_once(&*rig.backend, rig.partitions(), alone + 2 * count, 0).await?;
    drop(door);
    rig.remove().await
}

pub(super) async fn ten(
    input: PayloadBytes,
    steps: Steps,
    shared: Data<Arc<Shared>>,
) -> Result<Json<u32>, HandlerError> {
    rig::check(&input.0)?;
    let (before, mut sum) = ((shared.meter)().reads, 0);
    for number in 0..STEPS {
        sum += steps.run(("step", number), |_| std::future::ready(Ok::<_, HandlerError>(number))).await?;
    }
    shared.reads.lock().push((shared.meter)().reads.saturating_sub(before));
    Ok(Json(sum))
}

#[derive(Clone)]
pub(super) struct Caller(pub Client);

impl Caller {
    /// Returns a caller behind the door, or without one in the node.
    pub fn of(rig: &Rig, door: Option<&Door>) -> BenchResult<Self> {
        Ok(match door {
            Some(door) => Self(RemoteClient::new(&door.url(), None)?),
            None => Self(rig.node.client()),
        })
    }

    /// Submits an execution and waits for its result.
    pub async fn call(&self, kind: &str, payload: Bytes) -> BenchResult<()> {
        let id = self.0.submit(kind, payload).await?.execution_id;
        completed(self.0.wait(id, rig::PATIENCE).await?)
    }

    /// Returns the executions per second of so many callers.
    async fn together(&self, rig: &Rig, kind: &'static str, count: usize, callers: usize) -> BenchResult<f64> {
        let began = rig.elapsed();
        let tasks = (0..callers).map(|_| {
            let (caller, payload) = (self.clone(), payload(&*rig.entropy));
            tokio::spawn(async move {
                for _ in 0..count / callers {
                    caller.call(kind, payload.clone()).await?;
                }
                BenchResult::Ok(())
            })
        });
        try_join_all(tasks).await?.into_iter().collect::<BenchResult<()>>()?;
        Ok(rate(count, rig.elapsed().saturating_sub(began)))
    }
}
