//! `bench lanes`: the place of a second lane's first execution among the claims of a flooded one.

use super::options::Lanes;
use super::rig::{KIND, Rig};
use super::{BenchResult, stores};
use leasehold_contract::Work;
use leasehold_core::ids::{LaneId, WorkerId};
use leasehold_sdk::{DEFAULT_LANE, FleetOptions};
use serde_json::json;
use std::time::Duration;

const OTHER: &str = "other";

/// Runs the bench. Fails if the execution is not among two claims for each worker.
pub(super) async fn run(args: &Lanes) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("lanes");
    let rig = Rig::fresh(&*place).await?;
    rig.submit_in_bulk(args.executions).await?;
    let lanes = vec![LaneId::new(DEFAULT_LANE), LaneId::new(OTHER)];
    for &workers in &args.workers {
        rig.node.client().submit(KIND, "").lane(OTHER).await?;
        let mut claims = Vec::new();
        for _ in 0..2 {
            let mut polls = Vec::new();
            for number in 0..workers {
                let worker = FleetOptions::new(WorkerId::new("both"), number.to_string().parse()?, lanes.clone());
                polls.push(rig.node.engine().poll_tasks(worker.poll(1, Duration::from_secs(10))));
            }
            claims.extend(futures::future::try_join_all(polls).await?.into_iter().flatten());
        }
        let before = claims.iter().position(|task| task.claimed.lane_id.as_str() == OTHER).ok_or("the lane starved")?;
        let parameters = [("executions", json!(args.executions)), ("workers", json!(workers))];
        report.add("place_of_other_lane", (before + 1) as f64, "claims", &parameters);
    }
    rig.remove().await?;
    report.print();
    Ok(())
}
