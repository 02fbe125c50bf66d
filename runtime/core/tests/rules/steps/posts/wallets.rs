//! Sends messages to wallets, and ends them as a worker does.

use super::call;
use crate::fixture::{World, holder};
use leasehold_core::command::{
    Command, CreateExecution, FailExecution, FinishMessages, MessagesFinished, ReadMailbox, RunDeferred, StartMailbox,
};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::mailbox::{Mailbox, MailboxAddress, PoisonChoice};
use leasehold_core::record::{Record, Timer};
use leasehold_core::wire::decode_request;
use serde_json::{Value, json};
use std::sync::Arc;

pub fn wallet(key: &str) -> MailboxAddress {
    MailboxAddress::new(Namespace::new("tests"), "wallet", key).unwrap()
}

impl World {
    /// Sends a client's message.
    pub(super) fn send_call(&mut self, key: &str, method: &str, on_failure: &str) -> ExecutionId {
        let mut policy = call(key, method)["policy"].take();
        policy["mailbox"]["on_failure"] = on_failure.into();
        self.send_with(key, method, &policy)
    }

    pub(super) fn send_with(&mut self, key: &str, method: &str, policy: &Value) -> ExecutionId {
        let uuid = self.mint();
        let create = CreateExecution {
            execution_id: wallet(key).place(uuid, &self.partitions),
            execution_kind: format!("wallet.{method}").into(),
            policy_json: Some(policy.to_string().into()),
            ..self.create_args()
        };
        self.run(create).unwrap().execution_id()
    }

    pub(super) fn mailbox_of(&mut self, key: &str) -> Arc<Mailbox> {
        self.run(ReadMailbox { address: wallet(key), with_state: false }).unwrap().mailbox
    }

    pub(super) fn queue_of(&mut self, key: &str) -> Vec<ExecutionId> {
        self.mailbox_of(key).first.clone()
    }

    pub(super) fn resume(&mut self, key: &str, choice: PoisonChoice) -> Result<Arc<Mailbox>, EngineError> {
        self.run(StartMailbox { address: wallet(key), poison: Some(choice) })
    }

    /// Ends a running message. `outcome` has the members of its outcome.
    pub(super) fn end_call(
        &mut self,
        id: ExecutionId,
        state: Option<&str>,
        mut outcome: Value,
    ) -> Result<MessagesFinished, EngineError> {
        let address = self.execution(id).message().unwrap().unwrap().address;
        let version = self.run(ReadMailbox { address, with_state: true }).unwrap().stored.version;
        outcome["execution_id"] = json!(id);
        let state = state.map(|json| serde_json::from_str::<Value>(json).unwrap());
        let fence = self.last_fence(id);
        let args =
            json!({"execution_id": id, "fence": fence, "version": version, "state": state, "messages": [outcome]});
        self.run(serde_json::from_str::<FinishMessages>(&args.to_string()).unwrap())
    }

    /// Claims a message and completes it.
    #[track_caller]
    pub(super) fn finish_call(&mut self, id: ExecutionId, state: Option<&str>) {
        self.take_call(id);
        self.end_call(id, state, json!({"result": 7})).unwrap();
    }

    #[track_caller]
    pub(super) fn reject(&mut self, id: ExecutionId, category: &str) {
        self.end_call(id, None, json!({"rejected": {"reason": "no", "category": category}})).unwrap();
    }

    /// Reports a passing error of a running message.
    #[track_caller]
    pub(super) fn stumble(&mut self, execution_id: ExecutionId) {
        let fail = FailExecution {
            execution_id,
            fence: self.last_fence(execution_id).into(),
            attempt_index: None,
            failure_reason: "connection reset".to_owned(),
            failure_category: "io".to_owned(),
            failure_class: None,
            retry_policy_json: None,
            source: holder(),
        };
        self.run(fail).unwrap();
    }

    /// Fires all timers that are due.
    pub(super) fn fire_due(&mut self) {
        loop {
            let timers = self.records.values().filter_map(Record::named::<Timer>);
            let Some(timer) = timers.filter(|timer| timer.at <= self.now).min_by_key(|timer| timer.at) else { return };
            let ran = self.run(RunDeferred::new(decode_request(timer.command.bytes()).unwrap(), Some(timer))).unwrap();
            ran.expect("it is due").unwrap();
        }
    }

    /// Returns the reason of the loss that the last decision has noted.
    pub(super) fn noted_loss(&self) -> Option<String> {
        self.last.sends.iter().find_map(|sent| match decode_request(sent.bytes()).unwrap() {
            Command::NoteLoss(note) => Some(note.lost.reason),
            _ => None,
        })
    }
}
