//! Starts the `after_failure` hook of an execution once it has failed or expired and has settled.
//!
//! The hook is another execution, which the failed one's policy describes. Its payload says what failed and why.
//!
//! The commit that settles the execution only stores a timer, because a full store must still let work end. The timer
//! holds everything that the hook needs, so replaying or removing the execution in between has no effect on it.

use crate::command::create::seeds;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{CreateExecution, PartitionRule, Sender, Subject};
use crate::error::EngineError;
use crate::full_policy::Role;
use crate::hook::{Failure, HOOK_TAG, Hook, HookStarted, refusal};
use crate::ids::{ExecutionId, Namespace};
use crate::mailbox::{OnFailure, digest};
use crate::partition::PartitionConfig;
use crate::record::{AT_ONCE, Record, RecordKey, Seed, StoredCommand, Timer};
use crate::steps::{ChildRequest, JsonText};
use crate::view::View;
use serde_json::{Value, json};
use std::sync::Arc;
use uuid::Uuid;

/// The fields that a hook's own policy must not have, each with advice for the error message.
const REFUSED: [(&str, &str); 2] =
    [("after_failure", "give it retries instead"), ("mailbox", "let its handler send the message")];

/// The command of the timer that creates a hook.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StartHook {
    /// The create, without its payload.
    pub create: CreateExecution,
    /// The payload. With the escapes of JSON it might not fit into a timer.
    pub failure: Failure,
    /// The hash from which the idempotency keys of the hook's steps derive (see `seeds.rs`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<Seed>,
}

/// Wraps an error as corruption, so that the timer is kept. The hook was validated when it was stored, so an error at
/// this point means damaged data.
fn fault(error: &EngineError) -> EngineError {
    EngineError::corruption("execution", "after_failure", &error.to_string())
}

impl Hook {
    /// Refuses a hook that could not be started later.
    pub(crate) fn check(&self) -> Result<(), EngineError> {
        for (member, remedy) in REFUSED {
            if self.policy.as_ref().and_then(|policy| policy.get(member)).is_some_and(|value| !value.is_null()) {
                return Err(refusal(&format!("the hook's policy cannot have `{member}`; {remedy}")));
            }
        }
        // Build a sample create, only to run its checks.
        let create = self.create(Sender::Client(&Namespace::new("default")), String::new());
        create.map(drop).map_err(|error| refusal(&error))
    }

    /// Builds the command that creates the hook, without id and payload. The hook inherits no lane or limit, because
    /// those may have caused the failure.
    fn create(&self, sender: Sender<'_>, failed_id: String) -> Result<CreateExecution, EngineError> {
        let policy = self.policy.clone().unwrap_or_default();
        let mut tags = self.tags.clone().unwrap_or_default();
        tags.insert(HOOK_TAG.to_owned(), failed_id);
        let request = ChildRequest {
            payload_encoding: Some("json".to_owned()),
            lane_id: self.lane_id.clone(),
            priority: self.priority,
            tags,
            policy: JsonText::new(Value::Object(policy).to_string()),
            ..ChildRequest::new(&self.execution_kind)
        };

        let partitions = PartitionConfig::default();
        CreateExecution::requested_as(Role::Hook, &request, sender, OnFailure::Skip, Uuid::nil(), &partitions)
    }
}

/// Sets a timer for each changed execution whose hook is now due.
pub(crate) fn follow(view: &mut View<'_>) -> Result<(), EngineError> {
    let mut due_hooks = Vec::new();
    for new in view.staged().filter_map(|change| change.new.as_ref().and_then(Record::as_execution)) {
        if new.owes_hook()? {
            due_hooks.extend(new.hook()?.map(|hook| (Arc::clone(new), hook)));
        }
    }

    for (failed, hook) in due_hooks {
        let mut failed = Arc::unwrap_or_clone(failed);
        let id = failed.id;
        let replays = failed.replay_count;
        let mut create = hook.create(Sender::Execution(&failed), id.plain()).map_err(|error| fault(&error))?;
        create.execution_id = failed.hook_id(replays);

        let uuid = create.execution_id.uuid();
        let seed = Some(seeds::of_hook(&mut failed, &create.execution_kind)?);
        let command = StoredCommand::of(&StartHook { create, failure: Failure::of(&failed)?, seed })?;
        view.set_timer(Timer::new(AT_ONCE, &[uuid.as_bytes(), b"hook".as_slice()].concat(), command));

        // Record that this failure has had its hook. A replay raises the count, so a later failure gets another.
        failed.set_extension(&HookStarted(replays))?;
        view.put_execution(Arc::new(failed));
    }
    Ok(())
}

impl PartitionRule for StartHook {
    fn subject(&self) -> Subject {
        Subject::Partition(self.create.execution_id.home())
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.create.execution_id.uuid()), RecordKey::Lane(self.create.lane_id.clone())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let mut id = self.create.execution_id;
        // A client may choose any id, including this one, so rehash until one is free.
        while view.get(&RecordKey::Execution(id.uuid())).is_some() {
            id = ExecutionId::from_parts(id.home().index, digest(&[id.uuid().as_bytes()]));
        }

        let input_payload = json!(self.failure).to_string().into();
        let create = CreateExecution { execution_id: id, input_payload, ..self.create.clone() };
        create.create_seeded(view, on.context, self.seed).map_err(|refused| fault(&refused.error))?;
        Ok(())
    }
}
