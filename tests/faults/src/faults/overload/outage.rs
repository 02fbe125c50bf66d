//! Workers of all languages finish their tasks while they cannot report them.

use super::Trial;
use super::api::Api;
use super::held::{self, Held, Variant};
use super::link::Link;
use super::stand::Stand;
use super::worker::{LANGUAGES, SLOTS, Worker};
use crate::Fallible;
use crate::rig::time;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::time::Duration;

const OUTAGE: Duration = Duration::from_secs(180);

/// The tasks of each of the four workers.
const TASKS: usize = 25;

/// The time for all tasks to end after an outage. A new owner honours two leases of 30 s.
const ENDS_WITHIN: Duration = Duration::from_secs(120);

/// Outlasts a worker's pause between two tries of a report.
const REPORTS_WITHIN: Duration = Duration::from_secs(15);

#[derive(Clone, Copy)]
pub enum Outage {
    NodeKilled,
    StoreKilled,
    StoreSilent,
}

impl Outage {
    async fn begin(self, stand: &mut Stand) -> Fallible {
        match self {
            Self::NodeKilled => stand.seats[0].end(Signal::KILL).await,
            Self::StoreKilled => stand.server()?.kill(),
            Self::StoreSilent => stand.link().map(Link::silence),
        }
    }

    async fn end(self, stand: &mut Stand) -> Fallible {
        match self {
            Self::NodeKilled => stand.seats[0].start().await,
            Self::StoreKilled => stand.server()?.restart(),
            Self::StoreSilent => stand.link().map(Link::resume),
        }
    }
}

/// Tasks behind one gate, each with the worker that must end it.
struct Batch<'a> {
    gate: &'static str,
    tasks: Vec<(&'a Worker, Held)>,
}

impl<'a> Batch<'a> {
    /// Submits tasks for each worker, and waits until all run.
    async fn start(api: &Api, workers: &'a [Worker], gate: &'static str, variants: &[Variant]) -> Fallible<Self> {
        let mut tasks = Vec::new();
        for worker in workers {
            let held = held::submit(api, worker.name, gate, variants, TASKS).await?;
            tasks.extend(held.into_iter().map(|task| (worker, task)));
        }
        for worker in workers {
            worker.printed(&format!("start {gate}"), TASKS).await?;
        }
        Ok(Self { gate, tasks })
    }

    /// Opens the gate, and waits until all handlers have passed it.
    async fn finish(&self) -> Fallible {
        self.tasks.iter().try_for_each(|(worker, _)| worker.open(self.gate))?;
        for (worker, task) in &self.tasks {
            worker.printed(&format!("end {}", task.label), 1).await?;
        }
        Ok(())
    }

    /// Requires that each task starts once on its worker, and ends as that has reported.
    async fn judge(&self, api: &Api, trial: &mut Trial) -> Fallible {
        let began = time::now();
        let mut flaws = BTreeMap::<String, f64>::new();
        for (worker, task) in &self.tasks {
            let wrong_end = task.wrong_end(api, worker.name, began + ENDS_WITHIN).await?;
            let starts = worker.count(&format!("start {}", task.label))?;
            if let Some(flaw) = wrong_end.or_else(|| (starts != 1).then(|| format!("ran {starts} times"))) {
                *flaws.entry(format!("{} {:?} {flaw}", worker.name, task.variant)).or_default() += 1.0;
            }
        }
        let all = self.tasks.len() as f64;
        trial.report.must(&format!("{}_ended_once", self.gate), all - flaws.values().sum::<f64>(), "tasks", all..);
        for (flaw, count) in flaws {
            trial.report.add(&format!("{}_flawed", self.gate), count, "tasks", &[("flaw", flaw.into())]);
        }
        trial.report.add(&format!("{}_ended_after", self.gate), time::since(began).as_secs_f64(), "s", &[]);
        Ok(())
    }
}

fn workers(trial: &Trial, port: u16) -> Fallible<Vec<Worker>> {
    LANGUAGES.into_iter().map(|name| Worker::start(trial, name, port, SLOTS, &[name])).collect()
}

/// All workers share an outage, and one more dies in it. The control is the same work before it.
pub async fn shared(trial: &mut Trial, outage: Outage) -> Fallible {
    let mut stand = Stand::start(trial, 1).await?;
    let workers = workers(trial, stand.port())?;
    workers.iter().try_for_each(|worker| worker.open("control"))?;
    Batch::start(&stand.api, &workers, "control", &Variant::ALL).await?.judge(&stand.api, trial).await?;

    let doomed = Worker::start(trial, "doomed", stand.port(), SLOTS, &["doomed"])?;
    let orphans = held::submit(&stand.api, doomed.name, "orphans", &[Variant::Plain, Variant::Step], 8).await?;
    let single = held::submit(&stand.api, doomed.name, "single", &[Variant::AtMostOnce], 1).await?;
    doomed.printed("start", orphans.len() + single.len()).await?;
    let batch = Batch::start(&stand.api, &workers, "outage", &Variant::ALL).await?;
    outage.begin(&mut stand).await?;
    batch.finish().await?;
    drop(doomed);
    time::pause(OUTAGE).await;
    outage.end(&mut stand).await?;
    batch.judge(&stand.api, trial).await?;

    let heir = Worker::start(trial, "heir", stand.port(), SLOTS, &["doomed"])?;
    heir.open("orphans")?;
    let orphans = Batch { gate: "orphans", tasks: orphans.into_iter().map(|task| (&heir, task)).collect() };
    orphans.judge(&stand.api, trial).await?;
    let (state, _) = single[0].end(&stand.api, time::now() + ENDS_WITHIN).await?;
    let has_failed = state == "failed" && heir.count("start single")? == 0;
    trial.report.must("at_most_once_orphan_failed", has_failed.into(), "tasks", 1.0..);
    Ok(())
}

/// Workers are cut off until another has their tasks. Their reports then arrive first, and must change nothing.
/// The control is a cut that ends within the lease.
pub async fn cut_off(trial: &mut Trial) -> Fallible {
    const VARIANTS: [Variant; 3] = [Variant::Plain, Variant::Step, Variant::Failure];
    let stand = Stand::start(trial, 1).await?;
    let link = Link::to(stand.port())?;
    let workers = workers(trial, link.port())?;
    let control = Batch::start(&stand.api, &workers, "control", &VARIANTS).await?;
    link.silence();
    control.finish().await?;
    time::pause(Duration::from_secs(3)).await;
    link.resume();
    control.judge(&stand.api, trial).await?;

    let mut batch = Batch::start(&stand.api, &workers, "reclaimed", &VARIANTS).await?;
    link.silence();
    let began = time::now();
    batch.finish().await?;
    let heir = Worker::start(trial, "heir", stand.port(), 2 * SLOTS, &LANGUAGES)?;
    heir.printed("start", batch.tasks.len()).await?;
    // The lease is 30 s, and a node that could commit throughout adds no grace.
    trial.report.must("reclaimed_after", time::since(began).as_secs_f64(), "s", ..=40.0);
    link.resume();
    time::pause(REPORTS_WITHIN).await;
    trial.report.must("fenced_calls", stand.metric("leasehold_fenced_calls_total", "").await?, "calls", 1.0..);
    for (worker, _) in &mut batch.tasks {
        *worker = &heir;
    }
    batch.finish().await?;
    batch.judge(&stand.api, trial).await
}
