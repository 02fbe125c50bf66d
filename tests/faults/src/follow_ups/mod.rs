//! `proofs follow-ups`: work that other work starts and nobody waits for, at sizes that only data reaches.
//!
//! The worker runs in this process, so that it can count its calls.

mod chain;
mod fan_out;

use crate::Fallible;
use crate::options::FollowUps;
use crate::rig::nodes;
use crate::rig::time::Patience;
use leasehold_core::partition::PartitionConfig;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: 32, num_budget_partitions: 4, num_quota_partitions: 4 };

pub(super) async fn run(args: &FollowUps) -> Fallible {
    let program = nodes::program(args.program.as_deref())?;
    Box::pin(chain::run(&program, args.pages)).await.map_err(|error| format!("the chain: {error}"))?;
    for name in &args.backend {
        let told = Box::pin(fan_out::run(&program, *name, args.receivers)).await;
        told.map_err(|error| format!("the tells on {}: {error}", name.as_str()))?;
    }
    Ok(())
}

/// Waits until a count has reached its goal, for as long as it grows.
async fn reach(count: &AtomicU32, goal: u32, what: &str) -> Fallible {
    loop {
        let (seen, patience) = (count.load(Ordering::Relaxed), Patience::every(Duration::from_millis(10)));
        if seen >= goal {
            return Ok(());
        }
        while count.load(Ordering::Relaxed) == seen {
            patience.wait_for(&format!("more than {seen} of {goal} {what}")).await?;
        }
    }
}
