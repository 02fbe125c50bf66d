//! Starts a worker on a backlog, and measures how that drains.

use super::Trial;
use super::stand::Stand;
use super::worker::Worker;
use crate::Fallible;
use crate::rig::time;
use std::time::Duration;

/// A drain has stopped if nothing completes for so long.
const GAP_MAX: Duration = Duration::from_secs(60);

const LENGTH_MAX: Duration = Duration::from_secs(420);

/// A backlog in the default lane, and its worker.
#[derive(Clone, Copy)]
pub struct Drain {
    pub tasks: usize,
    pub worker: &'static str,
    pub slots: u32,
}

pub struct Drained {
    pub per_second: f64,
    pub claims_per_start: f64,
}

impl Drain {
    /// Requires that all tasks complete. The title begins the name of each metric.
    pub async fn run(self, trial: &mut Trial, stand: &Stand, title: &str) -> Fallible<Drained> {
        let tasks = self.tasks as f64;
        let completed_before = stand.completed().await?;
        let claims_before = stand.claims().await?;
        let worker = Worker::start(trial, self.worker, stand.port(), self.slots, &["default"])?;
        let began = time::now();
        let mut progressed = began;
        let mut longest_gap = Duration::ZERO;
        let mut completed = 0.0;
        while completed < tasks && longest_gap < GAP_MAX && time::since(began) < LENGTH_MAX {
            time::pause(Duration::from_secs(1)).await;
            let now_completed = stand.completed().await? - completed_before;
            longest_gap = longest_gap.max(time::since(progressed));
            if now_completed > completed {
                completed = now_completed;
                progressed = time::now();
            }
        }
        let seconds = time::since(began).as_secs_f64();
        let starts = worker.count("start")? as f64;
        let claims = stand.claims().await? - claims_before;
        let report = &mut trial.report;
        report.must(&format!("{title}_completed"), completed, "tasks", tasks..);
        report.add(&format!("{title}_starts"), starts, "handlers", &[("claims", (claims as u64).into())]);
        report.add(&format!("{title}_length"), seconds, "s", &[("longest_gap_s", longest_gap.as_secs().into())]);
        Ok(Drained { per_second: completed / seconds, claims_per_start: claims / starts.max(1.0) })
    }
}
