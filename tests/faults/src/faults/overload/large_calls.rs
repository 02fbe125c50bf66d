//! A load or a commit of the usual size would outlast its timeout. The backlog must drain all the same.

use super::callers::{self, Callers};
use super::drain::Drain;
use super::stand::Stand;
use super::worker::SLOTS;
use super::{Trial, api};
use crate::Fallible;
use crate::rig::time;
use leasehold_client::DEADLINE_DEFAULT;
use rustix::process::Signal;
use serde_json::json;
use std::time::Duration;

const WORKER: &str = "drainer";

/// A restarted node reads 40 payloads of 900 KiB at 2 MiB/s. The control has no limit.
pub async fn loads(trial: &mut Trial) -> Fallible {
    let drain = Drain { tasks: 40, worker: WORKER, slots: SLOTS };
    let execution = json!({ "kind": "empty", "payload": "x".repeat(900 << 10) });
    for (title, bandwidth) in [("control", u32::MAX), ("limited", 2 << 20)] {
        let mut stand = Stand::start(trial, 1).await?;
        stand.api.submit_many(&execution, drain.tasks).await?;
        stand.seats[0].restart().await?;
        stand.link()?.set_bandwidth(bandwidth);
        drain.run(trial, &stand, title).await?;
    }
    Ok(())
}

/// A worker with 1,024 slots drains 6,000 tasks at 200 KiB/s. The control has 64 slots.
pub async fn commits(trial: &mut Trial) -> Fallible {
    let mut rates = Vec::new();
    for slots in [SLOTS, 1024] {
        let drain = Drain { tasks: 6000, worker: WORKER, slots };
        let stand = Stand::start(trial, 1).await?;
        stand.api.submit_many(&api::empty(), drain.tasks).await?;
        stand.link()?.set_bandwidth(200 << 10);
        rates.push(drain.run(trial, &stand, &format!("slots_{slots}")).await?.per_second);
    }
    trial.report.must("many_slots_against_few", rates[1] / rates[0], "", 0.8..);
    Ok(())
}

/// A node starts with 20,000 due delays on a store that takes 5 ms for a row. The control has 500, which fit a call.
pub async fn timers(trial: &mut Trial) -> Fallible {
    for (title, tasks) in [("control", 500), ("backlog", 20_000)] {
        let mut stand = with_due_delays(trial, tasks).await?;
        stand.slow_rows(Duration::from_millis(5))?;
        stand.seats[0].listen().await?;
        let submits = Callers::submit(&stand.api, &api::unserved(), 2.0, DEADLINE_DEFAULT);
        Drain { tasks, worker: WORKER, slots: SLOTS }.run(trial, &stand, title).await?;
        let submits = submits.stop().await?;
        callers::report(&mut trial.report, &format!("{title}_submits"), &submits);
        trial.report.must(&format!("{title}_served"), callers::served_share(&submits, |_| true), "of submits", 0.9..);
    }
    Ok(())
}

/// Returns a stand whose node has stopped before these delays came due.
async fn with_due_delays(trial: &Trial, tasks: usize) -> Fallible<Stand> {
    let mut delay = Duration::from_secs(5) + Duration::from_millis(tasks as u64);
    loop {
        let mut stand = Stand::start(trial, 1).await?;
        let began = time::now();
        let mut execution = api::empty();
        execution["delay_until"] = json!(time::wall().0 + delay.as_millis() as i64);
        stand.api.submit_many(&execution, tasks).await?;
        stand.seats[0].end(Signal::TERM).await?;
        if let Some(rest) = delay.checked_sub(time::since(began)) {
            time::pause(rest).await;
            return Ok(stand);
        }
        // This machine needs longer for the submits.
        delay = time::since(began).mul_f64(1.5);
    }
}
