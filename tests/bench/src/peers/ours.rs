//! Measures Leasehold from Rust, on a new store and a restarted node for each figure. It warms up as the scripts do.

use super::calls::{WARM_UP, warm_calls};
use super::counters;
use super::figure::Figure;
use super::roster::{Kind, Run};
use super::sheet::Sample;
use crate::crew::{Crew, Door};
use crate::rig::{self, BULK, BULK_CALLERS, GRACE, KIND, Rig, payload, rate};
use crate::steps::{Caller, Shared, ten};
use crate::stores::Place;
use crate::{BenchResult, verify};
use futures::future::try_join_all;
use leasehold::worker::IntoHandler;

/// The slots of a worker by default.
const SLOTS: u32 = 64;

const POLICY: &str = r#"{
    "retry_policy": {"max_retries": 5, "backoff": {"type": "exponential", "initial_delay_ms": 1000, "jitter": true}},
    "timeout_policy": {"attempt_timeout_ms": 60000}
}"#;

/// Measures each figure of a run once.
pub(super) async fn measure(place: &dyn Place, run: &Run, count: usize) -> BenchResult<Vec<Sample>> {
    let kind = run.setting.kind;
    let mut samples = Vec::new();
    for &figure in &run.figures {
        let is_over_http = kind == Kind::Default && !matches!(figure, Figure::Drain | Figure::Bulk | Figure::Retries);
        let rig = if is_over_http {
            Rig::restarted(place).await?
        } else {
            Rig::embedded(Rig::fresh(place).await?.close().await).await?
        };
        let value = match figure {
            Figure::Drain => drain(rig, kind, count).await?,
            Figure::Bulk => bulk(rig, None, count).await?,
            Figure::Retries => bulk(rig, Some(POLICY), count).await?,
            Figure::Submit => submit(rig, kind, count).await?,
            Figure::Steps => steps(rig, kind, count).await?,
            Figure::Ask | Figure::HotKey | Figure::Keys => actors(rig, kind, figure, count).await?,
            other => return Err(format!("Rust does not measure {}", other.name()).into()),
        };
        samples.push(Sample { figure, value, cut_off: false });
    }
    Ok(samples)
}

async fn drain(rig: Rig, kind: Kind, count: usize) -> BenchResult<f64> {
    let once = async |count| {
        rig.submit_in_bulk(count).await?;
        let (handler, all_started) = rig::counting_handler(count);
        let began = rig.elapsed();
        let worker = rig.node.worker("bench");
        let worker = if kind == Kind::Tuned { worker.slots(256).prefetch(500) } else { worker };
        let worker = worker.on(KIND, handler).start().await?;
        all_started.notified().await;
        // Ends when the last completion is durable. The check of the store finds what it leaves behind.
        worker.drain(GRACE).await;
        BenchResult::Ok(rate(count, rig.elapsed().saturating_sub(began)))
    };
    let warm = count.min(WARM_UP);
    once(warm).await?;
    let rate = once(count).await?;
    check_ended(rig, warm + count).await?;
    Ok(rate)
}

async fn bulk(rig: Rig, policy: Option<&'static str>, count: usize) -> BenchResult<f64> {
    let warm = count.min(WARM_UP);
    bulk_once(&rig, policy, warm).await?;
    let rate = bulk_once(&rig, policy, count).await?;
    check_waiting(rig, warm + count).await?;
    Ok(rate)
}

/// Submits 500 a call from four callers, and returns the rate.
async fn bulk_once(rig: &Rig, policy: Option<&'static str>, count: usize) -> BenchResult<f64> {
    let payloads: Vec<_> = (0..count).map(|_| payload(&*rig.entropy)).collect();
    let began = rig.elapsed();
    let callers = payloads.chunks(count.div_ceil(BULK * BULK_CALLERS) * BULK).map(|share| {
        let (client, share) = (rig.node.client(), share.to_vec());
        tokio::spawn(async move {
            let one = |place: usize| {
                let submission = client.submit(KIND, share[place].clone());
                if let Some(policy) = policy { submission.policy_json(policy) } else { submission }
            };
            rig::submit_each(&client, share.len(), one).await
        })
    });
    try_join_all(callers).await?.into_iter().collect::<BenchResult<()>>()?;
    Ok(rate(count, rig.elapsed().saturating_sub(began)))
}

/// Opens the door for the default, whose callers and worker use HTTP.
async fn door(rig: &Rig, kind: Kind) -> BenchResult<Option<Door>> {
    Ok(if kind == Kind::Default { Some(Door::open(rig).await?) } else { None })
}

async fn submit(rig: Rig, kind: Kind, most: usize) -> BenchResult<f64> {
    let door = door(&rig, kind).await?;
    let caller = Caller::of(&rig, door.as_ref())?;
    let (count, rate) = warm_calls(&rig, most, || async {
        caller.0.submit(KIND, payload(&*rig.entropy)).await?;
        Ok(())
    })
    .await?;
    drop(door);
    check_waiting(rig, count).await?;
    Ok(rate)
}

async fn steps(rig: Rig, kind: Kind, most: usize) -> BenchResult<f64> {
    let door = door(&rig, kind).await?;
    let crew = Crew::start(&rig, door.as_ref(), SLOTS, &Shared::of(&rig)?, vec![(KIND, ten.into_handler())]).await?;
    let caller = Caller::of(&rig, door.as_ref())?;
    let (count, rate) = crew.during(warm_calls(&rig, most, || caller.call(KIND, payload(&*rig.entropy)))).await?;
    drop(door);
    check_ended(rig, count).await?;
    Ok(rate)
}

async fn actors(rig: Rig, kind: Kind, figure: Figure, most: usize) -> BenchResult<f64> {
    let door = door(&rig, kind).await?;
    let crew = counters::crew(&rig, door.as_ref(), SLOTS).await?;
    let caller = Caller::of(&rig, door.as_ref())?;
    let rate = crew.during(counters::measure(&rig, &caller, figure, most)).await?;
    drop(door);
    rig.remove().await?;
    Ok(rate)
}

/// Fails unless the store holds so many executions, each completed once. Removes the store.
pub(super) async fn check_ended(rig: Rig, count: usize) -> BenchResult<()> {
    verify::all_ended_once(&*rig.backend, rig.partitions(), count, 0).await?;
    rig.remove().await
}

/// Fails unless the store holds so many executions, which no worker has run. Removes the store.
pub(super) async fn check_waiting(rig: Rig, count: usize) -> BenchResult<()> {
    let found = verify::executions(&*rig.backend, rig.partitions()).await?.len();
    if found != count {
        return Err(format!("the store holds {found} executions of {count} submitted").into());
    }
    rig.remove().await
}
