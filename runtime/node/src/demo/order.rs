//! The demo's order. It runs through two steps, a child, a sleep and an approval, and its first worker is killed.

use super::endpoint::Endpoint;
use super::live::Progress;
use super::workload::{FIRST_WORKER, Job, ORDER, PACK, SECOND_WORKER};
use leasehold::{Child, Client, HandlerError, Json, Steps, TaskInfo, Wait};
use leasehold_contract::{EngineResult, EntryKind, StepEntry};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use std::error::Error;
use std::time::Duration;

/// The interval between two looks at the order.
const LOOK: Duration = Duration::from_millis(50);

/// The time limit of each wait for the order.
const PATIENCE: Duration = Duration::from_secs(90);

/// The name of the approval.
const RELEASE: &str = "release";

/// Runs the order. Each body returns the name of its worker, so the journal shows who ran it.
pub(super) async fn handler(steps: Steps, task: TaskInfo) -> Result<Json<bool>, HandlerError> {
    let worker = task.claimed.worker_instance_id.as_str();
    let work = |hangs: bool| async move {
        if hangs {
            std::future::pending::<()>().await;
        }
        Ok::<_, HandlerError>(worker.to_owned())
    };
    steps.run("charge", |_| work(false)).await?;
    // The kill must find the first worker inside this step.
    steps.run("label", |_| work(worker == FIRST_WORKER)).await?;
    steps.spawn("pack", Child::json(PACK.name, &Job { number: 0, fails: 0, pause_ms: 100 })).bytes().await?;
    steps.sleep("cool-off", Duration::from_secs(1)).await?;
    Ok(Json(steps.wait(RELEASE, Wait::approval()).await?.is_approved()))
}

/// The submitted order.
pub(super) struct Order<'a> {
    pub id: ExecutionId,
    client: &'a Client,
    progress: &'a Progress,
}

impl<'a> Order<'a> {
    /// Submits it with a priority above all other work.
    pub async fn submit(
        endpoint: &Endpoint,
        client: &'a Client,
        progress: &'a Progress,
    ) -> Result<Self, Box<dyn Error>> {
        let order = client.submit(ORDER.name, "").lane(ORDER.lane).priority(1_000).creator("leasehold demo");
        let id = endpoint.submit(vec![order]).await.pop().ok_or("the order got no answer")??;
        progress.submitted(1);
        Ok(Self { id, client, progress })
    }

    /// Waits until its first step is stored.
    pub async fn charged(&self) -> Result<(), Box<dyn Error>> {
        let began = self.progress.elapsed();
        while self.client.steps(self.id).await?.is_empty() {
            self.pause(began, "has stored no step").await?;
        }
        self.progress.say("the order has finished its step `charge`, and is running its step `label`");
        Ok(())
    }

    /// Approves it once it asks, and returns its child.
    pub async fn release(&self, endpoint: &Endpoint) -> Result<ExecutionId, Box<dyn Error>> {
        let began = self.progress.elapsed();
        while self.client.status(self.id).await?.is_none_or(|now| now.info.public_state != PublicState::Suspended) {
            self.pause(began, "has not asked for its approval").await?;
        }
        endpoint.approve(self.id, ORDER.lane, RELEASE).await?;
        self.progress.say("the order resumed after `charge`, called a child and slept; an operator approves it");
        self.progress.submitted(1);
        let entries = self.client.steps(self.id).await?;
        Ok(entries.iter().find_map(|entry| entry.child_id).ok_or("the order has no child")?)
    }

    /// Returns a problem unless the journal has each step once, from the worker that should have run it.
    pub async fn problem(&self) -> EngineResult<Option<String>> {
        let entries = self.client.steps(self.id).await?;
        let found: Vec<_> = entries.iter().filter_map(outline).collect();
        let (charge, label) =
            (format!("result charge \"{FIRST_WORKER}\""), format!("result label \"{SECOND_WORKER}\""));
        let due = [&*charge, &*label, "spawn pack", "sleep cool-off", "result release"];
        Ok((found != due).then(|| format!("{} (order): its steps are {found:?}, expected {due:?}", self.id)))
    }

    async fn pause(&self, began: Duration, lack: &str) -> Result<(), String> {
        if self.progress.elapsed() > began + PATIENCE {
            return Err(format!("the order {} {lack} within {} s", self.id, PATIENCE.as_secs()));
        }
        self.progress.pause(LOOK).await;
        Ok(())
    }
}

/// Returns the kind and the name of a step's entry, and the value of a body.
fn outline(entry: &StepEntry) -> Option<String> {
    let (kind, name) = (entry.kind.as_str(), entry.name.as_ref()?);
    Some(match entry.bytes().filter(|_| entry.kind == EntryKind::Result && name != RELEASE) {
        Some(value) => format!("{kind} {name} {}", String::from_utf8_lossy(value)),
        None => format!("{kind} {name}"),
    })
}
