//! Extends the test world with a worker that writes JSON, and with the reading of journals.

use crate::fixture::{TTL_MS, World, instance, offered, worker};
use crate::situation::fail_args;
use leasehold_core::catalogue::{DeclineTask, Handlers};
use leasehold_core::command::{
    AppendSteps, ApplyDueTimers, AwaitHandler, Claim, ClaimOutcome, GiveBack, ReplayExecution, Replayed, RunDeferred,
};
use leasehold_core::error::EngineError;
use leasehold_core::explain::{Facts, explain};
use leasehold_core::ids::{ExecutionId, LeaseFence};
use leasehold_core::invariant::{check_child, check_journal};
use leasehold_core::record::{Holder, Record, RecordKey, Timer};
use leasehold_core::steps::{
    Journal, MessageSent, STEPS_2_CAPABILITY, STEPS_CAPABILITY, SendMessage, StepEntry, StepsWritten, StoredStep,
    WriteSteps, timer_key,
};
use leasehold_core::wire::decode_request;
use serde_json::{Value, json};

pub fn result(name: &str) -> Value {
    json!({"kind": "result", "name": name, "value": name})
}

/// A result whose undo has the kind `un<name>`.
pub fn undoable(name: &str) -> Value {
    json!({"kind": "result", "name": name, "undo": {"kind": format!("un{name}")}})
}

pub fn spawn(name: &str) -> Value {
    json!({"kind": "spawn", "name": name, "child": {"kind": name}})
}

pub fn detached(name: &str) -> Value {
    json!({"kind": "spawn", "name": name, "child": {"kind": name, "detached": true}})
}

/// Returns a world with an execution that a worker with steps holds.
pub fn running() -> (World, ExecutionId) {
    running_with("{}")
}

pub fn running_with(policy: &'static str) -> (World, ExecutionId) {
    let mut world = World::new();
    let id = world.create_with_policy(policy);
    world.take(id);
    (world, id)
}

impl World {
    pub fn take_args(&mut self, execution_id: ExecutionId) -> Claim {
        Claim {
            execution_id,
            worker_id: worker(),
            worker_instance_id: instance(),
            holder: Holder::Remote,
            capabilities: offered(&[STEPS_CAPABILITY, STEPS_2_CAPABILITY]),
            request_id: None,
            lease_id: self.lease_id(),
            attempt_id: self.attempt_id(),
            lease_ttl_ms: TTL_MS,
        }
    }

    /// Claims as a worker with steps.
    #[track_caller]
    pub fn take(&mut self, id: ExecutionId) {
        let claim = self.take_args(id);
        let outcome = self.run(claim);
        assert!(matches!(outcome, Ok(ClaimOutcome::Claimed(_))), "{outcome:?}");
    }

    pub fn head(&self, id: ExecutionId) -> Journal {
        self.execution(id).journal().unwrap().unwrap_or_else(Journal::empty)
    }

    /// Returns the fence of the last lease, also after its end.
    pub fn last_fence(&self, id: ExecutionId) -> LeaseFence {
        let attempt = self.execution(id).attempt.clone().unwrap();
        LeaseFence { lease_id: attempt.lease_id, lease_epoch: attempt.lease_epoch, attempt_id: attempt.attempt_id }
    }

    /// Acts as a worker that has learnt of the end. Returns false if no lease lingers.
    pub fn let_go(&mut self, id: ExecutionId) -> bool {
        let lingers = self.execution(id).lingers_until().unwrap().is_some();
        if lingers {
            self.run(GiveBack::new(id, self.last_fence(id))).unwrap();
        }
        lingers
    }

    /// Replays an execution and claims it.
    #[track_caller]
    pub fn take_again(&mut self, id: ExecutionId) {
        self.rerun(id).unwrap();
        self.take(id);
    }

    pub fn bars_older_workers(&self, id: ExecutionId) -> bool {
        self.execution(id).spec.requirements.contains(STEPS_2_CAPABILITY)
    }

    /// Returns the next write of a worker that has seen everything. `fields` replace those of its JSON.
    pub fn write_args(&mut self, id: ExecutionId, fields: Value) -> AppendSteps {
        let (fence, sequence) = (self.last_fence(id), self.mint().as_u128() as u64);
        let mut write = json!({"execution_id": id, "fence": fence, "sequence": sequence, "seen": self.head(id).length});
        let Value::Object(fields) = fields else { panic!("{fields}") };
        write.as_object_mut().unwrap().extend(fields);
        let write: WriteSteps = serde_json::from_str(&write.to_string()).unwrap();
        let child_ids = (0..write.spawns()).map(|_| self.mint()).collect();
        AppendSteps::new(write, child_ids)
    }

    pub fn try_write(&mut self, id: ExecutionId, fields: Value) -> Result<StepsWritten, EngineError> {
        let args = self.write_args(id, fields);
        self.run(args)
    }

    /// Appends entries, and returns the children among them.
    #[track_caller]
    pub fn write(&mut self, id: ExecutionId, entries: impl IntoIterator<Item = Value>) -> Vec<ExecutionId> {
        let entries: Value = entries.into_iter().collect();
        let written = self.try_write(id, json!({"entries": entries})).unwrap();
        written.items.iter().filter_map(|entry| entry.child_id).collect()
    }

    /// Parks until so many further entries have come.
    pub fn park_for(&mut self, id: ExecutionId, entries: u64) {
        self.try_write(id, json!({"park": {"until_length": self.head(id).length + entries}})).unwrap();
    }

    pub fn message(&mut self, id: ExecutionId, key: Option<&str>) -> Result<MessageSent, EngineError> {
        let mut message = SendMessage::new(id, "chat").with_value("\"hello\"");
        message.idempotency_key = key.map(str::to_owned);
        self.run(message)
    }

    pub fn succeed(&mut self, id: ExecutionId) {
        self.complete_with(id, self.fence(id), None);
    }

    pub fn give_up(&mut self, id: ExecutionId) {
        let mut args = fail_args(id, self.fence(id));
        args.retry_policy_json = Some(r#"{"max_retries":0}"#.to_owned());
        self.run(args).unwrap();
    }

    /// Acts as a worker that lacks the handler of a declared kind. `is_served` is true if another live worker has it.
    pub fn decline(&mut self, id: ExecutionId, is_served: bool) {
        let mut handlers = Handlers::default();
        handlers.is_declared = true;
        handlers.is_served = is_served;
        self.run(AwaitHandler { call: DeclineTask::new(id, self.last_fence(id)), handlers }).unwrap();
    }

    pub fn rerun(&mut self, execution_id: ExecutionId) -> Result<Replayed, EngineError> {
        self.run(ReplayExecution::new(execution_id))
    }

    /// Lets time pass and applies the execution's own timers.
    pub fn wait(&mut self, execution_id: ExecutionId, ms: u64) {
        self.pass(ms);
        self.run(ApplyDueTimers { execution_id, holder_gone: None }).unwrap();
    }

    /// Fires the timer of a journal. Returns false if it has none.
    pub fn turn(&mut self, id: ExecutionId) -> bool {
        let Some(timer) = self.records.get(&timer_key(id)).and_then(Record::named::<Timer>) else { return false };
        let ran = self.run(RunDeferred::new(decode_request(timer.command.bytes()).unwrap(), Some(timer))).unwrap();
        ran.expect("it is due").unwrap();
        true
    }

    /// Fires the timer of a journal until it has none. Returns the number of turns.
    pub fn turns(&mut self, id: ExecutionId) -> usize {
        let turns = (0..1000).take_while(|_| self.turn(id)).count();
        assert!(turns < 1000, "every turn gets further");
        self.audit(id);
        turns
    }

    /// Returns the stored entries with their whole values.
    pub fn entries(&self, id: ExecutionId) -> Vec<StepEntry> {
        let stored = (1..=self.head(id).length + 1).filter_map(|seq| self.records.get(&StoredStep::key_of(id, seq)));
        let shown = stored.map(|record| {
            let step = record.named::<StoredStep>().unwrap();
            let parts: Vec<_> = step.part_keys().iter().map(|key| self.records[key].named().unwrap()).collect();
            step.shown(&parts).unwrap()
        });
        shown.collect()
    }

    /// Returns the last entry as JSON, without its time.
    pub fn last_entry(&self, id: ExecutionId) -> Value {
        let mut entry = serde_json::to_value(self.entries(id).pop()).unwrap();
        entry.as_object_mut().unwrap().remove("at");
        entry
    }

    pub fn kinds(&self, id: ExecutionId) -> String {
        self.entries(id).iter().map(|entry| entry.kind.as_str()).collect::<Vec<_>>().join(" ")
    }

    /// Returns the causes that `explain` finds in the execution itself.
    pub fn causes(&self, id: ExecutionId) -> Vec<String> {
        let blockers = explain(&self.execution(id), &Facts { now: self.now, ..Facts::default() }).blockers;
        blockers.into_iter().map(|blocker| blocker.cause).filter(|cause| cause != "no_worker").collect()
    }

    /// Checks an execution as the checker of a store does.
    pub fn audit(&self, id: ExecutionId) {
        let (execution, seqs) =
            (self.execution(id), self.entries(id).iter().map(|entry| entry.seq).collect::<Vec<_>>());
        check_journal(&execution, &seqs, self.records.contains_key(&timer_key(id))).unwrap();
        let parent =
            execution.parent().unwrap().and_then(|link| self.records.get(&RecordKey::Execution(link.id.uuid())));
        check_child(&execution, parent.and_then(Record::as_execution).map(AsRef::as_ref)).unwrap();
    }

    /// Changes the head of a journal behind the rules' back.
    pub fn forge(&mut self, id: ExecutionId, change: impl FnOnce(&mut Journal)) {
        let (mut execution, mut head) = ((*self.execution(id)).clone(), self.head(id));
        change(&mut head);
        execution.extras.change(|extras| extras.extensions.set(&head).unwrap());
        self.records.insert(RecordKey::Execution(id.uuid()), Record::Execution(execution.into()));
    }
}
