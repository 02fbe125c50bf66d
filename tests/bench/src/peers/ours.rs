//! Measures single calls to Leasehold from Rust, on a new store and a restarted node for each figure. It warms up as the
//! scripts do.

use super::calls::warm_calls;
use super::counters;
use super::figure::Figure;
use super::roster::{Kind, Run};
use super::sheet::Sample;
use crate::crew::{Crew, Door};
use crate::rig::{KIND, Rig, payload};
use crate::steps::{Caller, Shared, ten};
use crate::stores::Place;
use crate::{BenchResult, verify};
use leasehold::worker::IntoHandler;

/// The slots of a worker by default.
const SLOTS: u32 = 64;

/// Measures each figure of a run once.
pub(super) async fn measure(place: &dyn Place, run: &Run, count: usize) -> BenchResult<Vec<Sample>> {
    let kind = run.setting.kind;
    let mut samples = Vec::new();
    for &figure in &run.figures {
        let rig = if is_over_http(kind) {
            Rig::restarted(place).await?
        } else {
            Rig::embedded(Rig::fresh(place).await?.close().await).await?
        };
        let value = match figure {
            Figure::Submit => submit(rig, kind, count).await?,
            Figure::Steps => steps(rig, kind, count).await?,
            Figure::Ask | Figure::HotKey | Figure::Keys => actors(rig, kind, figure, count).await?,
            other => return Err(format!("Rust does not measure {}", other.name()).into()),
        };
        samples.push(Sample { figure, value, cut_off: false });
    }
    Ok(samples)
}

fn is_over_http(kind: Kind) -> bool {
    kind != Kind::Tuned
}

/// Opens the door if the callers and the worker use HTTP.
async fn door(rig: &Rig, kind: Kind) -> BenchResult<Option<Door>> {
    Ok(if is_over_http(kind) { Some(Door::open(rig).await?) } else { None })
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
