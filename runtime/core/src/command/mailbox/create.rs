//! Turns a request to send a message, or to start a task from an actor, into a validated `CreateExecution`.
//!
//! Clients, workflow steps and actor methods all describe such work as a `ChildRequest`. If its policy names a mailbox,
//! the execution is a message, and `on_failure` says whether its failure pauses that mailbox or is skipped.

use crate::command::CreateExecution;
use crate::error::{EngineError, ValidationKind};
use crate::full_policy::{Policy, Role};
use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::mailbox::{MailboxAddress, MailboxPolicy, OnFailure};
use crate::partition::PartitionConfig;
use crate::policy::RetryPolicy;
use crate::record::{Execution, PRIORITY_MAX};
use crate::steps::ChildRequest;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use uuid::Uuid;

/// The client or execution that sends a message or starts a task.
#[derive(Clone, Copy, Debug)]
pub enum Sender<'a> {
    /// A client, in a namespace.
    Client(&'a Namespace),
    /// An execution. It passes on no budget or quota, so that one sender cannot block a shared actor.
    Execution(&'a Execution),
}

fn policy_fields(policy: &[u8]) -> Result<Map<String, Value>, EngineError> {
    serde_json::from_slice(policy)
        .map_err(|error| EngineError::validation(ValidationKind::InvalidPolicyJson, error.to_string()))
}

impl CreateExecution {
    /// Returns the `mailbox` field of its policy.
    #[doc(hidden)]
    pub fn mailbox(&self) -> Result<Option<MailboxPolicy>, EngineError> {
        MailboxPolicy::from_policy(self.policy_json.as_deref().unwrap_or_default())
    }

    /// Refuses a mailbox where message order cannot be kept. `place` names that context in the error, such as `a flow`.
    #[doc(hidden)]
    pub fn refuse_mailbox(&self, place: &str) -> Result<(), EngineError> {
        match self.mailbox()? {
            None => Ok(()),
            Some(_) => Err(EngineError::invalid_input(format!(
                "policy.mailbox: {place} cannot contain an actor message or a task with an ordered key; \
                 use an ordinary task whose handler sends the message"
            ))),
        }
    }

    /// Sets the retry policy of a message that has none, if its mailbox would continue after its failure.
    ///
    /// A message whose failure would pause the mailbox gets a longer default in `enrol.rs`.
    pub(in crate::command) fn retry_by_default(&mut self, retries: &RetryPolicy) -> Result<(), EngineError> {
        if self.mailbox()?.is_none_or(|mailbox| mailbox.on_failure != Some(OnFailure::Skip)) {
            return Ok(());
        }

        let mut fields = policy_fields(self.policy_json.as_deref().unwrap_or(b"{}"))?;
        if fields.get("retry_policy").is_none_or(Value::is_null) {
            fields.insert("retry_policy".to_owned(), json!(retries));
            self.policy_json = Some(Value::Object(fields).to_string().into());
        }
        Ok(())
    }

    /// Builds and validates the command that creates a message, or a task that an actor starts. Both inherit the same
    /// options, those of `Role::Message`. `default` applies if the request's mailbox sets no `on_failure`.
    #[doc(hidden)]
    pub fn requested(
        request: &ChildRequest,
        sender: Sender<'_>,
        default: OnFailure,
        uuid: Uuid,
        config: &PartitionConfig,
    ) -> Result<Self, EngineError> {
        Self::requested_as(Role::Message, request, sender, default, uuid, config)
    }

    /// Like [`Self::requested`], but `role` selects the options to inherit, which differ for a failure hook.
    pub(in crate::command) fn requested_as(
        role: Role,
        request: &ChildRequest,
        sender: Sender<'_>,
        default: OnFailure,
        uuid: Uuid,
        config: &PartitionConfig,
    ) -> Result<Self, EngineError> {
        let priority = request.priority.unwrap_or_default();
        if !(0..=PRIORITY_MAX).contains(&priority) {
            return Err(EngineError::invalid_input(format!(
                "priority: must be from 0 to {PRIORITY_MAX}, but is {priority}"
            )));
        }
        if request.payload.is_some() && request.input_payload.is_some() {
            return Err(EngineError::invalid_input("payload and input_payload: give only one"));
        }

        // Complete the request's policy with the options that it inherits from its sender.
        let given: &[u8] = request.policy.as_ref().map_or(b"{}", |policy| policy.bytes());
        let mut fields = policy_fields(given)?;
        let (namespace, creator_identity, inherited) = match sender {
            Sender::Client(namespace) => (namespace.clone(), Arc::default(), Policy::default()),
            Sender::Execution(sender) => {
                (sender.spec.namespace.clone(), sender.spec.creator_identity.clone(), Policy::of(sender)?)
            }
        };
        inherited.pass_on(role, &mut fields);

        let mut execution_id = ExecutionId::spread(uuid, config);
        let mut lane_id = request.lane_id.clone();
        let mut idempotency_key = None;
        // A message must be in its mailbox's partition, so the address decides the id.
        if let Some(mut mailbox) = MailboxPolicy::from_policy(given)? {
            idempotency_key = mailbox.idempotency_key.take().map(Into::into);
            execution_id = mailbox.address(&namespace)?.place(uuid, config);
            if mailbox.actor && lane_id.is_none() {
                lane_id = Some(MailboxAddress::lane_of(&mailbox.name)?);
            }
            mailbox.on_failure.get_or_insert(default);
            fields.insert("mailbox".to_owned(), json!(mailbox));
        }

        let payload_encoding = request.payload_encoding.as_deref().or(request.payload.as_ref().map(|_| "json"));
        let create = Self {
            execution_id,
            namespace,
            lane_id: lane_id.unwrap_or_else(|| LaneId::new("default")),
            execution_kind: request.execution_kind.as_str().into(),
            input_payload: request.bytes().cloned().unwrap_or_default(),
            payload_encoding: payload_encoding.map(Into::into),
            priority,
            creator_identity,
            idempotency_key,
            tags: request.tags.clone(),
            policy_json: (!fields.is_empty()).then(|| Value::Object(fields).to_string().into()),
            delay_until: request.delay_until,
            execution_deadline_at: request.execution_deadline_at,
        };
        create.check().map(|()| create)
    }
}
