//! Plays a worker with steps, for the cases about journals.

use crate::case::Case;
use leasehold_contract::{
    CompleteExecution, ExplainExecution, ListSteps, PollTasks, STEPS_CAPABILITY, SendMessage, StepEntry, StepPark,
    StepsWritten, Task, WriteOutcome, WriteSteps,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_core::steps::STEPS_2_CAPABILITY;
use leasehold_tests::harness::act;
use serde_json::{Value, json};
use std::time::Duration;

/// One run of a handler.
pub struct Run {
    pub id: ExecutionId,
    pub task: Task,
    sequence: u64,
    seen: u64,
}

/// Returns a poll that offers steps.
pub fn poll(case: &Case) -> PollTasks {
    PollTasks {
        capabilities: CapabilitySet::parse_offered([STEPS_CAPABILITY, STEPS_2_CAPABILITY]).unwrap(),
        ..case.poll()
    }
}

/// Claims the next execution. The run knows its whole journal.
pub async fn claim(case: &Case) -> Run {
    let mut tasks = case.engine.poll_tasks(PollTasks { max_wait: Duration::ZERO, ..poll(case) }).await.unwrap();
    let task = tasks.pop().expect("ready work");
    Run { id: task.claimed.execution_id, seen: task.steps.as_ref().unwrap().length, sequence: 0, task }
}

/// Creates an execution and claims it.
pub async fn start(case: &Case) -> Run {
    case.waiting().await;
    claim(case).await
}

impl Run {
    /// Returns the next write. The entries are a list in JSON.
    pub fn next(&self, entries: &Value) -> WriteSteps {
        let mut write = WriteSteps::new(self.id, self.task.claimed.fence(), self.sequence + 1, self.seen);
        write.entries = serde_json::from_str(&entries.to_string()).unwrap();
        write
    }

    pub async fn send(&mut self, case: &Case, write: WriteSteps) -> StepsWritten {
        let written = case.engine.write_steps(write).await.unwrap();
        (self.sequence, self.seen) = (self.sequence + 1, written.length);
        written
    }

    pub async fn write(&mut self, case: &Case, entries: Value) -> StepsWritten {
        self.send(case, self.next(&entries)).await
    }

    /// Writes entries and parks until the journal has a length. Returns that write.
    pub async fn park(mut self, case: &Case, entries: Value, until_length: u64) -> WriteSteps {
        let mut write = self.next(&entries);
        write.park = Some(StepPark::new(until_length));
        assert_eq!(self.send(case, write.clone()).await.outcome, WriteOutcome::Parked);
        write
    }

    pub async fn complete(self, case: &Case, result: &'static str) {
        let args = CompleteExecution { result_payload: Some(result.into()), ..act::completion(&self.task.claimed) };
        case.engine.complete_execution(args).await.unwrap();
    }

    pub async fn fail(self, case: &Case) {
        case.engine.fail_execution(act::failure(&self.task.claimed)).await.unwrap();
    }
}

pub fn result(name: &str) -> Value {
    json!({"kind": "result", "name": name, "value": name})
}

/// Returns the spawn of a child whose kind is the step's name.
pub fn spawn(name: &str) -> Value {
    json!({"kind": "spawn", "name": name, "child": {"execution_kind": name}})
}

pub fn message(id: ExecutionId) -> SendMessage {
    SendMessage::new(id, "news").with_value("[1.10]")
}

pub async fn entries(case: &Case, id: ExecutionId) -> Vec<StepEntry> {
    case.engine.list_steps(ListSteps::new(id)).await.unwrap().items
}

/// Returns the kinds of some entries, separated by spaces.
pub fn kinds(entries: &[StepEntry]) -> String {
    entries.iter().map(|entry| entry.kind.as_str()).collect::<Vec<_>>().join(" ")
}

pub async fn state(case: &Case, id: ExecutionId) -> PublicState {
    case.engine.read_execution_state(id).await.unwrap().unwrap()
}

/// Returns the first cause of an explanation.
pub async fn cause(case: &Case, id: ExecutionId) -> String {
    case.engine.explain_execution(ExplainExecution::new(id)).await.unwrap().blockers.remove(0).cause
}
