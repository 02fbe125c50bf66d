//! A distant PostgreSQL stalls or restarts while callers keep reading. The node must recover under that load.
//!
//! A read takes one round trip on one connection of the pool, which gives the capacity. The control is the time before
//! the fault.

use super::callers::{self, Callers, served_share};
use super::stand::Stand;
use super::{Trial, api};
use crate::Fallible;
use crate::rig::time;
use leasehold_client::DEADLINE_DEFAULT;
use std::time::Duration;

/// The default number of connections for reads.
const POOL: f64 = 4.0;

const STALL: Duration = Duration::from_secs(3);

/// The time from the store's return until submits succeed.
const RECOVERY_MAX: Duration = Duration::from_secs(20);

/// Starts a node at a distance from its store, and callers who read at a multiple of the capacity.
async fn start(trial: &Trial, trip: Duration, load: f64, timeout: Duration) -> Fallible<(Stand, Callers)> {
    let stand = Stand::start(trial, 1).await?;
    let path = stand.api.submit(&api::unserved()).await?;
    // Opens the pool's connections while a login is quick.
    futures::future::try_join_all((0..32).map(|_| stand.api.get(&path))).await?;
    stand.link()?.set_trip(trip);
    let reads = Callers::read(&stand.api, &path, load * POOL / trip.as_secs_f64(), timeout);
    Ok((stand, reads))
}

/// The store stalls for longer than the callers wait, at half its capacity.
pub async fn stall(trial: &mut Trial) -> Fallible {
    let (stand, reads) = start(trial, Duration::from_millis(80), 0.5, Duration::from_secs(2)).await?;
    let link = stand.link()?;
    let at_start = link.connections();
    time::pause(Duration::from_secs(4)).await;
    let at_stall = link.connections();
    let stalled = time::now();
    link.silence();
    time::pause(STALL).await;
    link.resume();
    time::pause(2 * STALL).await;
    let recovered = time::now();
    time::pause(Duration::from_secs(4)).await;
    let reads = reads.stop().await?;

    let report = &mut trial.report;
    let control = served_share(&reads, |call| call.ended < stalled);
    callers::report(report, "reads", &reads);
    report.add("control_opened", (at_stall - at_start) as f64, "connections", &[]);
    report.must("control_served", control, "of reads", 0.5..);
    report.must("opened", (link.connections() - at_stall) as f64, "connections", ..=2.0 * POOL);
    report.must("served_afterwards", served_share(&reads, |call| call.sent > recovered), "of reads", 0.8 * control..);
    Ok(())
}

/// The store is killed and restarted under four times the reads that it can answer, and two submits a second.
pub async fn restart(trial: &mut Trial) -> Fallible {
    let (mut stand, reads) = start(trial, Duration::from_millis(250), 4.0, DEADLINE_DEFAULT).await?;
    let submits = Callers::submit(&stand.api, &api::unserved(), 2.0, DEADLINE_DEFAULT);
    time::pause(Duration::from_secs(10)).await;
    let killed = time::now();
    stand.server()?.kill()?;
    stand.server()?.restart()?;
    let returned = time::now();
    time::pause(2 * RECOVERY_MAX).await;
    let submits = submits.stop().await?;
    let reads = reads.stop().await?;

    let report = &mut trial.report;
    let served = submits.iter().filter(|call| call.sent > returned && call.is_served());
    let first = served.map(|call| call.ended.saturating_sub(returned).as_secs_f64()).fold(f64::INFINITY, f64::min);
    let afterwards = served_share(&submits, |call| call.sent > returned + RECOVERY_MAX);
    callers::report(report, "reads", &reads);
    callers::report(report, "submits", &submits);
    report.must("control_served", served_share(&submits, |call| call.ended < killed), "of submits", 1.0..);
    report.must("first_submit_after", first, "s", ..=RECOVERY_MAX.as_secs_f64());
    report.must("served_afterwards", afterwards, "of submits", 1.0..);
    Ok(())
}
