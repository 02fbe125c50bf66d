//! Builds and checks the creates of messages, and gives them their defaults.

use super::open;
use crate::capability::CapabilitySet;
use crate::command::create_execution::Writer;
use crate::command::deferred::is_fault;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{CreateExecution, CreateOutcome, Decide, Step, Subject};
use crate::error::{EngineError, ValidationKind};
use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::mailbox::{
    ADDRESS_TAG, MESSAGE_BYTES_MAX, MailboxAddress, MailboxPolicy, Message, OPEN_MESSAGES_MAX, OnFailure,
};
use crate::partition::PartitionConfig;
use crate::policy::{Backoff, ExecutionPolicy, RetryPolicy};
use crate::record::{Execution, PRIORITY_MAX, RecordKey};
use crate::steps::ChildRequest;
use crate::time::TimestampMs;
use crate::view::View;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use uuid::Uuid;

/// The origin of a message or of a told task.
#[derive(Clone, Copy, Debug)]
pub enum Sender<'a> {
    /// A client, in a namespace.
    Client(&'a Namespace),
    /// An execution. It passes on no budget or quota, so that one sender cannot block a shared actor.
    Execution(&'a Execution),
}

impl CreateExecution {
    /// Returns the member `mailbox` of its policy.
    #[doc(hidden)]
    pub fn mailbox(&self) -> Result<Option<MailboxPolicy>, EngineError> {
        MailboxPolicy::from_policy(self.policy_json.as_deref().unwrap_or_default())
    }

    /// Refuses a mailbox where no order can hold, such as in `a flow`.
    #[doc(hidden)]
    pub fn refuse_mailbox(&self, place: &str) -> Result<(), EngineError> {
        match self.mailbox()? {
            None => Ok(()),
            Some(_) => Err(EngineError::invalid_input(format!(
                "policy.mailbox: not possible in {place}; let a task there send the message"
            ))),
        }
    }

    /// Returns the checked create of a message, or of a task that an actor starts.
    #[doc(hidden)]
    pub fn requested(
        request: &ChildRequest,
        sender: Sender<'_>,
        default: OnFailure,
        uuid: Uuid,
        config: &PartitionConfig,
    ) -> Result<Self, EngineError> {
        let priority = request.priority.unwrap_or_default();
        if !(0..=PRIORITY_MAX).contains(&priority) {
            return Err(EngineError::invalid_input(format!("priority: {priority}, give 0 to {PRIORITY_MAX}")));
        }
        if request.payload.is_some() && request.input_payload.is_some() {
            return Err(EngineError::invalid_input("payload and input_payload: give only one"));
        }
        let given: &[u8] = request.policy.as_ref().map_or(b"{}", |policy| policy.bytes());
        let mut members: Map<String, Value> = serde_json::from_slice(given)
            .map_err(|error| EngineError::validation(ValidationKind::InvalidPolicyJson, error.to_string()))?;
        let (namespace, creator_identity) = match sender {
            Sender::Client(namespace) => (namespace.clone(), Arc::default()),
            Sender::Execution(sender) => {
                if let Some(trace) = sender.extras.get().and_then(|extras| extras.trace_context.as_ref()) {
                    members.entry("trace_context").or_insert_with(|| json!(trace));
                }
                if let Some(key) = sender.fair_key()? {
                    members.entry("fair_key").or_insert_with(|| json!(key));
                }
                (sender.spec.namespace.clone(), sender.spec.creator_identity.clone())
            }
        };
        let (mut execution_id, mut lane_id) = (ExecutionId::spread(uuid, config), request.lane_id.clone());
        if let Some(mut mailbox) = MailboxPolicy::from_policy(given)? {
            execution_id = mailbox.address(&namespace)?.place(uuid, config);
            if mailbox.actor && lane_id.is_none() {
                lane_id = Some(MailboxAddress::lane_of(&mailbox.name)?);
            }
            mailbox.on_failure.get_or_insert(default);
            members.insert("mailbox".to_owned(), json!(mailbox));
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
            idempotency_key: None,
            tags: request.tags.clone(),
            policy_json: (!members.is_empty()).then(|| Value::Object(members).to_string().into()),
            delay_until: request.delay_until,
            execution_deadline_at: request.execution_deadline_at,
        };
        create.check().map(|()| create)
    }
}

/// Refuses an actor's message or result above its limit.
pub(super) fn check_size(what: &str, bytes: usize) -> Result<(), EngineError> {
    if bytes <= MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let detail = format!("an actor's {what} of {bytes} bytes, at most {MESSAGE_BYTES_MAX}; pass a reference instead");
    Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail))
}

/// Makes a new execution a message if its create names a mailbox.
pub(in crate::command) fn enrol(
    create: &CreateExecution,
    next: &mut Execution,
    key_until: Option<TimestampMs>,
) -> Result<(), EngineError> {
    let Some(mailbox) = create.mailbox()? else { return Ok(()) };
    let (address, on_failure) = (mailbox.address(&create.namespace)?, mailbox.on_failure.unwrap_or_default());
    let spec = Arc::make_mut(&mut next.spec);
    let policy = spec.policy.get_or_insert_with(ExecutionPolicy::default);
    if create.delay_until.or(policy.delay_until).is_some() {
        let detail = "policy.mailbox: a start date would hold up all later messages; use an actor's reminder";
        return Err(EngineError::invalid_input(detail));
    }
    if create.changes_holder() {
        let detail = "policy.mailbox: `replace` and `debounce` would break the order; use an actor's reminder";
        return Err(EngineError::invalid_input(detail));
    }
    if on_failure == OnFailure::Pause {
        // These last about a day, in which a deployment can mend the cause.
        let backoff =
            Backoff::Exponential { initial_delay_ms: 1000, max_delay_ms: 600_000, multiplier: 2.0, jitter: false };
        policy.retry_policy.get_or_insert(RetryPolicy { max_retries: 150, backoff, retryable_categories: Vec::new() });
    }
    if mailbox.actor {
        check_size("message", create.input_payload.len())?;
        if spec.kind.strip_prefix(&address.name).and_then(|rest| rest.strip_prefix('.')).is_none_or(str::is_empty) {
            let detail = format!("execution_kind: found {:?}, expected {}.METHOD", spec.kind, address.name);
            return Err(EngineError::invalid_input(detail));
        }
        let capability = MailboxAddress::capability_of(&address.name);
        spec.requirements = CapabilitySet::parse_required(spec.requirements.iter().chain([capability.as_str()]))?;
    }
    Arc::make_mut(&mut next.tags).insert(ADDRESS_TAG.to_owned(), address.to_string());
    crate::tags::validate_tags(&next.tags)?;
    let is_actor = mailbox.actor;
    next.set_extension(&Message {
        address,
        is_actor,
        on_failure,
        page: None,
        has_cut_in: false,
        version: None,
        key_until,
    })
}

/// Refuses a message in another partition than its mailbox, and a client's message to a full one.
pub(in crate::command) fn check_room(view: &mut View<'_>, new: &Execution, writer: Writer) -> Result<(), EngineError> {
    let Some(Message { address, .. }) = new.message()? else { return Ok(()) };
    if address.place(new.id.uuid(), &view.partitions()) != new.id {
        let detail = format!("execution_id: {} lies in another partition than {address}; leave the id out", new.id);
        return Err(EngineError::invalid_input(detail));
    }
    if writer == Writer::Waits && open(view, &address).count >= OPEN_MESSAGES_MAX {
        let full =
            EngineError::ResourceExhausted { pool: "mailbox", max: OPEN_MESSAGES_MAX, retry_after_ms: Some(1000) };
        return Err(
            full.with_context(format!("the mailbox {address} is full; `leasehold actor show` says what holds it up"))
        );
    }
    Ok(())
}

/// Creates messages of one address in one decision. Separate commands could overtake each other while they load.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SendMessages {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The messages, in order.
    pub creates: Vec<CreateExecution>,
}

impl Step for SendMessages {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.creates.iter().flat_map(|create| create.further_keys().into_iter().chain(create.minted())).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Vec<Result<CreateOutcome, EngineError>>, Halt> {
        let mut outcomes = Vec::new();
        for create in &self.creates {
            if create.execution_id != self.address.place(create.execution_id.uuid(), &view.view.partitions()) {
                let detail = format!("execution_id: it lies in another partition than {}; leave it out", self.address);
                outcomes.push(Err(EngineError::invalid_input(detail)));
                continue;
            }
            // A create stages nothing before a refusal, but may have before a fault.
            match create.create(&mut view.view, on.context, Writer::Waits) {
                Err(refused) if is_fault(&refused.error) => return Err(refused.into()),
                outcome => outcomes.push(outcome.map_err(|refused| refused.error)),
            }
        }
        Ok(outcomes)
    }
}
