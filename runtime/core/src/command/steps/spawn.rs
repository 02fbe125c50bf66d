//! Starts children and undos. A local child is created in the same commit as its `spawn` entry. A child that may belong
//! to another partition is sent there in a post.
//!
//! The parent waits for an *attached* child and cancels it on failure, while a *detached* one is independent. A message
//! to an actor is attached if it is an ask, whose sender waits for the result. A [`Tie`] is the child's link to its
//! parent, with what it inherits.
//!
//! After a replay, an earlier child may be reused (see `adopt.rs`). `create/seeds.rs` derives the idempotency keys of a
//! child's steps.

use super::check;
use super::writer::JournalWriter;
use crate::command::create::seeds;
use crate::command::create::seeds::SpawnKind;
use crate::command::finish::groups;
use crate::command::{CreateExecution, CreateOutcome, Sender};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::full_policy::{Policy, Role};
use crate::ids::{ExecutionId, LaneId};
use crate::mailbox::{OnFailure, patient_retries};
use crate::policy::{POLICY_BYTES_MAX, RetryPolicy};
use crate::record::{Execution, PRIORITY_MAX, Seed};
use crate::steps::{
    BlocksMailbox, ChildRequest, ChildRole, DEPTH_MAX, Parent, Posted, PostedSpawn, Remains, STEPS_2_CAPABILITY, Span,
    StepEntry, Tie, UNDO_TAG,
};
use crate::tags::MAX_TAGS;
use crate::time::TimestampMs;
use crate::view::View;
use bytes::Bytes;
use serde_json::{Map, Value};
use std::sync::Arc;
use uuid::Uuid;

/// Adds inherited settings to a child's policy. A malformed policy is returned unchanged, for the create to reject.
fn policy(parent: &Policy, given: Option<Bytes>, role: ChildRole) -> Option<Bytes> {
    let mut members: Map<String, Value> = match &given {
        None => Map::new(),
        Some(json) if json.len() > POLICY_BYTES_MAX => return given,
        Some(json) => match serde_json::from_slice(json) {
            Ok(members) => members,
            Err(_) => return given,
        },
    };

    let own = members.clone();
    parent.pass_on(if role == ChildRole::Undo { Role::Undo } else { Role::Child }, &mut members);
    if members == own { given } else { Some(Value::Object(members).to_string().into()) }
}

/// Returns the default retry policy of an ask. It lasts about a day if the asker's own failure would pause a mailbox.
fn retries_of_ask(asker: &Execution) -> Result<RetryPolicy, EngineError> {
    let is_told = asker.message()?.is_some_and(|message| message.on_failure == OnFailure::Pause);
    Ok(if is_told { patient_retries() } else { RetryPolicy::default() })
}

/// Builds the command that creates a child. Also returns true if the command must be sent in a post.
fn create(
    view: &View<'_>,
    parent: &Execution,
    (child, uuid): (&ChildRequest, Uuid),
    role: ChildRole,
) -> Result<(CreateExecution, bool), EngineError> {
    let routing = child.routing()?;
    let partitions = view.partitions();

    // The id determines the child's partition. A message to an actor is built by the code for all such messages.
    let execution_id = match &routing.mailbox {
        Some(mailbox) if mailbox.actor => {
            let default = if role == ChildRole::Attached { OnFailure::Skip } else { OnFailure::Pause };
            let mut create = CreateExecution::requested(child, Sender::Execution(parent), default, uuid, &partitions)?;
            if role == ChildRole::Attached {
                create.retry_by_default(&retries_of_ask(parent)?)?;
            }
            if role == ChildRole::Undo {
                // The policy so far is a message's. Apply the rules for undos too, so it cannot expire before it
                // starts.
                create.policy_json = policy(&Policy::default(), create.policy_json, role);
            }
            return Ok((create, true));
        }
        Some(mailbox) => mailbox.address(&parent.spec.namespace)?.place(uuid, &partitions),
        None if routing.spread => ExecutionId::spread(uuid, &partitions),
        None => ExecutionId::from_parts(parent.id.home().index, uuid),
    };

    let lane_id = match &child.lane_id {
        Some(own) => own.clone(),
        // The slots of an actor's lane run only methods.
        None if parent.message()?.is_some_and(|message| message.is_actor) => LaneId::new("default"),
        None => parent.lane_id.clone(),
    };
    check::not_both("payload and input_payload", child.payload.is_some(), child.input_payload.is_some())?;
    let priority = child.priority.unwrap_or(parent.priority);
    if !(0..=PRIORITY_MAX).contains(&priority) {
        return Err(EngineError::invalid_input(format!(
            "priority: must be from 0 to {PRIORITY_MAX}, but is {priority}"
        )));
    }

    let payload_encoding = child.payload_encoding.as_deref().or(child.payload.as_ref().map(|_| "json"));
    let create = CreateExecution {
        execution_id,
        namespace: parent.spec.namespace.clone(),
        lane_id,
        execution_kind: child.execution_kind.as_str().into(),
        input_payload: child.bytes().cloned().unwrap_or_default(),
        payload_encoding: payload_encoding.map(Into::into),
        priority,
        creator_identity: parent.spec.creator_identity.clone(),
        idempotency_key: None,
        tags: child.tags.clone(),
        policy_json: policy(&Policy::of(parent)?, child.policy.as_ref().map(|json| json.bytes().clone()), role),
        delay_until: child.delay_until,
        execution_deadline_at: child.execution_deadline_at,
    };
    Ok((create, routing.is_posted()))
}

/// Refuses an undo that could not be started later.
pub(super) fn check_undo(view: &View<'_>, parent: &Execution, undo: Option<&ChildRequest>) -> Result<(), EngineError> {
    undo.map_or(Ok(()), |undo| create(view, parent, (undo, Uuid::nil()), ChildRole::Undo)?.0.check())
}

/// Creates a child in this partition, whatever the state of its lane. In a cancelled group it ends at once.
pub(super) fn create_new(
    view: &mut View<'_>,
    context: &Context,
    wanted: &CreateExecution,
    seed: Option<Seed>,
) -> Result<(), Rejection> {
    match wanted.create_seeded(view, context, seed)? {
        CreateOutcome::Created { execution_id, .. } => {
            let child = view.execution(execution_id)?;
            groups::cancel_if_covered(view, context, &child, None).map(drop)
        }
        CreateOutcome::Duplicate { execution_id } => {
            Err(EngineError::invalid_input(format!("the id {execution_id} is taken")).into())
        }
    }
}

impl Tie {
    /// Stages the child with its link to the parent and the properties that it inherits.
    pub(super) fn apply(&self, view: &mut View<'_>, child_id: ExecutionId) -> Result<(), EngineError> {
        let mut child = Arc::unwrap_or_clone(view.execution(child_id)?);
        // An erased child must not be resumed. This returns the error that says so.
        if Remains::of(&child)? == Remains::Erased {
            child.check_not_erased()?;
        }

        child.set_extension(&self.link)?;
        child.remove_extension::<BlocksMailbox>();
        if self.blocks_mailbox {
            child.set_extension(&BlocksMailbox)?;
        }
        if self.is_posted {
            child.set_extension(&Posted)?;
        }
        if let Some(trace) = &self.trace {
            child.extras.change(|extras| _ = extras.trace_context.get_or_insert_with(|| trace.clone()));
        }
        view.put_execution(Arc::new(child));
        Ok(())
    }
}

impl JournalWriter {
    /// Creates or adopts a child, and appends its spawn.
    ///
    /// `entry` has the step's name. If `entry.undoes` is set, the child is an undo. If `entry.of` is set, the child of
    /// that earlier spawn is adopted where possible.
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

        check_undo(view, &self.execution, entry.undo.as_deref())?;
        let (mut wanted, is_posted) = create(view, &self.execution, (child, uuid), role)?;
        if wanted.idempotency_key.is_some() && entry.undo.is_some() {
            let detail = "idempotency_key: an `ask` cannot have both an idempotency key and an undo, \
                          because other callers may rely on the same message; give only one";
            return Err(EngineError::invalid_input(detail).into());
        }

        // Leave room for the address tag, which a message gets later.
        let has_room = wanted.tags.len() + usize::from(is_posted) < MAX_TAGS;
        if role == ChildRole::Undo && has_room {
            wanted.tags.insert(UNDO_TAG.0.to_owned(), UNDO_TAG.1.to_owned());
        }
        let posted = is_posted.then(|| PostedSpawn::of(&wanted, role, context.now)).transpose()?;

        // Try to reuse the earlier child. If that fails, the entry records why a new one starts.
        let mut kind = if role == ChildRole::Undo { SpawnKind::Undo } else { SpawnKind::New };
        if let Some(of) = entry.of {
            match self.adopt(view, context, (entry.name.as_deref(), of), (&wanted, posted.as_ref()))? {
                Ok(id) => {
                    self.require(STEPS_2_CAPABILITY)?;
                    wanted.execution_id = id;
                    kind = SpawnKind::Adoption;
                }
                Err(reason) => {
                    entry.of = None;
                    entry.reason = Some(reason);
                    kind = SpawnKind::Replacement;
                }
            }
        }

        // Post the child, or create it here unless it was adopted. The idempotency keys of its steps derive from the
        // seed.
        let name = entry.name.as_deref().unwrap_or_default();
        let seed = Some(seeds::of_child(&mut self.execution, name, kind, &wanted)?);
        if let Some(tag) = posted {
            return Ok(self.post_child(view, entry, (&wanted, tag), seed, context.now)?);
        }
        if entry.of.is_none() {
            create_new(view, context, &wanted, seed)?;
        }
        Ok(self.link(view, entry, (wanted.execution_id, role), context.now)?)
    }

    /// Appends a spawn, and ties a child of this partition to it.
    pub(super) fn link(
        &mut self,
        view: &mut View<'_>,
        entry: StepEntry,
        (child_id, role): (ExecutionId, ChildRole),
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        self.tie(view, entry, (child_id, role), now)?.apply(view, child_id)
    }

    /// Appends a spawn, and returns the [`Tie`] to apply to its child.
    pub(super) fn tie(
        &mut self,
        view: &mut View<'_>,
        entry: StepEntry,
        (child_id, role): (ExecutionId, ChildRole),
        now: TimestampMs,
    ) -> Result<Tie, EngineError> {
        let id = self.execution.id;
        let created_at = self.execution.spec.created_at;
        let own_depth = self.execution.parent()?.map_or(0, |link| link.depth);
        let depth = match role {
            // Nothing waits for it, so a chain of such children may continue for ever.
            ChildRole::Detached => 0,
            ChildRole::Attached => own_depth + 1,
            ChildRole::Undo => own_depth,
        };
        if depth > DEPTH_MAX {
            let detail = format!(
                "children can be nested at most {DEPTH_MAX} levels deep; \
                 restart the workflow instead of recursing, or detach the child"
            );
            return Err(EngineError::invalid_input(detail));
        }

        let seq = self.append(view, StepEntry { child_id: Some(child_id), ..entry }, now);
        self.journal.open_children += u64::from(role != ChildRole::Detached);
        if role == ChildRole::Attached {
            self.journal.spawns = Span::grown(self.journal.spawns, seq);
        }

        // Mark the children for which a message waits, because the search for deadlocks follows only those.
        let blocks = self.execution.is_message() || self.execution.has_extension::<BlocksMailbox>();
        Ok(Tie {
            link: Parent { id, created_at, seq, role, depth, by_parent: false, is_reported: false },
            trace: self.execution.extras.get().and_then(|extras| extras.trace_context.clone()),
            is_posted: false,
            blocks_mailbox: blocks && role != ChildRole::Detached,
        })
    }
}
