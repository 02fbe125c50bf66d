//! Creates children and undos, in the partition and the commit of their entry.

use super::check;
use super::ledger::Ledger;
use crate::command::create_execution::Writer;
use crate::command::{CreateExecution, CreateOutcome};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::ExecutionId;
use crate::policy::POLICY_BYTES_MAX;
use crate::record::{Execution, PRIORITY_MAX};
use crate::steps::{ChildRequest, ChildRole, DEPTH_MAX, Parent, STEPS_2_CAPABILITY, Span, StepEntry, UNDO_TAG};
use crate::tags::MAX_TAGS;
use crate::time::TimestampMs;
use crate::view::View;
use bytes::Bytes;
use serde_json::{Map, Value};
use std::sync::Arc;
use uuid::Uuid;

/// Returns the policy of a child, with what it inherits. The create refuses one that is malformed.
fn policy(parent: &Execution, child: &ChildRequest, is_undo: bool) -> Result<Option<Bytes>, EngineError> {
    let given = child.policy.as_ref().map(|json| json.bytes().clone());
    let mut members: Map<String, Value> = match &given {
        None => Map::new(),
        Some(json) if json.len() > POLICY_BYTES_MAX => return Ok(given),
        Some(json) => match serde_json::from_slice(json) {
            Ok(members) => members,
            Err(_) => return Ok(given),
        },
    };
    let own = members.len();
    if is_undo {
        // An empty object is the default policy.
        members.entry("retry_policy").or_insert_with(|| Map::new().into());
    } else if !parent.budget_ids().is_empty() {
        members.entry("budget_ids").or_insert_with(|| parent.budget_ids().iter().map(ToString::to_string).collect());
    }
    if let Some(id) = parent.quota_policy_id()
        && !members.contains_key("quota_policy_id")
    {
        members.insert("quota_policy_id".to_owned(), id.to_string().into());
        if let Some(key) = parent.quota_key()? {
            members.entry("quota_key").or_insert_with(|| key.name.as_ref().into());
        }
    }
    Ok(if members.len() == own { given } else { Some(Value::Object(members).to_string().into()) })
}

fn create(parent: &Execution, child: &ChildRequest, uuid: Uuid, is_undo: bool) -> Result<CreateExecution, EngineError> {
    check::not_both("payload and input_payload", child.payload.is_some(), child.input_payload.is_some())?;
    let priority = child.priority.unwrap_or(parent.priority);
    if !(0..=PRIORITY_MAX).contains(&priority) {
        return Err(EngineError::invalid_input(format!("priority: {priority}, give 0 to {PRIORITY_MAX}")));
    }
    let payload_encoding = child.payload_encoding.as_deref().or(child.payload.as_ref().map(|_| "json"));
    Ok(CreateExecution {
        execution_id: ExecutionId::from_parts(parent.id.home().index, uuid),
        namespace: parent.spec.namespace.clone(),
        lane_id: child.lane_id.as_ref().unwrap_or(&parent.lane_id).clone(),
        execution_kind: child.execution_kind.as_str().into(),
        input_payload: child.bytes().cloned().unwrap_or_default(),
        payload_encoding: payload_encoding.map(Into::into),
        priority,
        creator_identity: parent.spec.creator_identity.clone(),
        idempotency_key: None,
        tags: child.tags.clone(),
        policy_json: policy(parent, child, is_undo)?,
        delay_until: child.delay_until,
        execution_deadline_at: child.execution_deadline_at,
    })
}

/// Refuses an undo that could not be started later.
pub(super) fn check_undo(parent: &Execution, undo: &ChildRequest) -> Result<(), EngineError> {
    create(parent, undo, Uuid::nil(), true)?.check()
}

impl Ledger {
    /// Creates or adopts a child, and appends its spawn.
    ///
    /// `entry` has the name. With `undoes` the child is an undo, and with `of` it may be that of an earlier spawn.
    pub(super) fn spawn(
        &mut self,
        view: &mut View<'_>,
        context: &Context,
        mut entry: StepEntry,
        (child, uuid): (&ChildRequest, Uuid),
    ) -> Result<(), Rejection> {
        let role = match entry.undoes {
            Some(_) => ChildRole::Undo,
            None if child.detached => ChildRole::Detached,
            None => ChildRole::Attached,
        };
        let mut wanted = create(&self.execution, child, uuid, role == ChildRole::Undo)?;
        if role == ChildRole::Undo && view.format() >= Format::FIVE && wanted.tags.len() < MAX_TAGS {
            wanted.tags.insert(UNDO_TAG.0.to_owned(), UNDO_TAG.1.to_owned());
        }
        if let Some(of) = entry.of {
            match self.adopt(view, context, (entry.name.as_deref(), of), &wanted)? {
                Ok(id) => {
                    self.require(STEPS_2_CAPABILITY)?;
                    return Ok(self.link(view, entry, (id, role), context.now)?);
                }
                Err(reason) => (entry.of, entry.reason) = (None, Some(reason)),
            }
        }
        let created = wanted.create(view, context, Writer::Committed)?;
        let CreateOutcome::Created { execution_id, .. } = created else {
            return Err(EngineError::invalid_input(format!("the id {} is taken", created.execution_id())).into());
        };
        Ok(self.link(view, entry, (execution_id, role), context.now)?)
    }

    /// Appends a spawn, and ties its child to it.
    pub(super) fn link(
        &mut self,
        view: &mut View<'_>,
        entry: StepEntry,
        (child_id, role): (ExecutionId, ChildRole),
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        let (id, created_at) = (self.execution.id, self.execution.spec.created_at);
        let depth = self.execution.parent()?.map_or(0, |link| link.depth) + u32::from(role != ChildRole::Undo);
        if depth > DEPTH_MAX {
            let detail = format!("children nest at most {DEPTH_MAX} deep; loop with a restart instead");
            return Err(EngineError::invalid_input(detail));
        }
        let seq = self.append(view, StepEntry { child_id: Some(child_id), ..entry }, now);
        self.journal.open_children += u64::from(role != ChildRole::Detached);
        if role == ChildRole::Attached {
            self.journal.spawns = Span::grown(self.journal.spawns, seq);
        }
        let mut linked = Arc::unwrap_or_clone(view.execution(child_id)?);
        linked.set_extension(&Parent { id, created_at, seq, role, depth, by_parent: false, is_reported: false })?;
        if let Some(trace) = self.execution.extras.get().and_then(|extras| extras.trace_context.as_ref()) {
            linked.extras.change(|extras| _ = extras.trace_context.get_or_insert_with(|| trace.clone()));
        }
        view.put_execution(Arc::new(linked));
        Ok(())
    }
}
