//! Derives the *seed* of each execution that the engine creates: a hash from which the idempotency keys of its
//! steps come. Steps pass those keys to outside services, so that work which runs twice has its effect only once.
//! See `docs/design/workflows.md#idempotency-keys-of-steps`.
//!
//! Work that is created again after the store is restored from a backup must get the same seed, so no new id, lease,
//! current time or journal position is hashed. Different work must get different seeds, so `occurrences.rs` counts
//! whatever lets an origin occur twice. The *origin* is a hash of who created the work and why.
//!
//! | Execution | Its seed is a hash of |
//! |---|---|
//! | Child, ask or undo | The parent's seed, the role, the step name, how often that name was used, and the content |
//! | Tell | The sender's seed, the index of the tell and the content |
//! | Reminder | The seed of the message that set it, its name, the number of the period and the content |
//! | Failure hook | The failed execution's seed, the number of its earlier hooks, and the kind |
//! | Scheduled or triggered run | Its id, which is deterministic, and the kind. A backfill with `again` has no seed |
//!
//! "Content" stands for the kind, the mailbox and the canonical payload. A creator without a seed contributes its id
//! and creation time. A seed is set only at creation and when a workflow restarts with an empty journal, so reusing an
//! earlier child or upgrading the format never changes the key of an unfinished step.

use super::create_execution::Writer;
use super::occurrences::Occurrences;
use crate::command::{CreateExecution, CreateOutcome};
use crate::decision::{Context, Rejection};
use crate::envelope::{MARK, unkeyed_digest};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::Mailbox;
use crate::record::{Execution, Extension, Seed, Tag};
use crate::steps::{EntryKind, NewEntry};
use crate::time::TimestampMs;
use crate::view::View;
use bincode::{Decode, Encode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Stores the seed of an execution that this decision has created.
pub(crate) fn assign(view: &mut View<'_>, id: ExecutionId, seed: Option<Seed>) -> Result<(), EngineError> {
    let Some(seed) = seed else { return Ok(()) };
    let mut execution = Arc::unwrap_or_clone(view.execution(id)?);
    execution.set_extension(&seed)?;
    view.put_execution(Arc::new(execution));
    Ok(())
}

impl CreateExecution {
    /// Creates work of the engine's own, whatever the state of its lane. A duplicate keeps the seed that it has.
    pub(crate) fn create_seeded(
        &self,
        view: &mut View<'_>,
        context: &Context,
        seed: Option<Seed>,
    ) -> Result<CreateOutcome, Rejection> {
        let outcome = self.create(view, context, Writer::Committed)?;
        if let CreateOutcome::Created { execution_id, .. } = outcome {
            assign(view, execution_id, seed)?;
        }
        Ok(outcome)
    }
}

/// Returns what identifies an execution as the creator of others. It changes with each restart.
fn of_creator(creator: &Execution) -> Result<Seed, EngineError> {
    let created_at = creator.spec.created_at.0.to_be_bytes();
    let partition = creator.id.partition().to_be_bytes();
    Ok(creator.seed()?.unwrap_or_else(|| Seed::of(&[b"root", &partition, creator.id.uuid().as_bytes(), &created_at])))
}

/// Adds the kind, the mailbox and the payload to an origin.
fn with_content(origin: Seed, create: &CreateExecution) -> Result<Seed, EngineError> {
    let (name, key) = create.mailbox()?.map_or_default(|mailbox| (mailbox.name, mailbox.key));

    // A payload that starts with `MARK` was encoded by a codec, and is left out. A codec salts its envelopes and
    // digests with a lease or a parent's id, and both change after a restore.
    let lacks_payload = create.input_payload.starts_with(MARK);
    let payload = if lacks_payload { String::new() } else { unkeyed_digest(&create.input_payload) };

    let seed = origin.derive(&[&*create.execution_kind, &*name, &*key, &*payload].map(str::as_bytes));
    Ok(Seed { lacks_payload, ..seed })
}

/// Accounts for a journal entry from a worker. A restart replaces the seed, and any other `forget` is counted.
pub(crate) fn note_entry(execution: &mut Execution, entry: &NewEntry) -> Result<(), EngineError> {
    // A `forget` with `of` concerns a single earlier entry, and one with `floor` is a restart.
    if entry.kind != EntryKind::Forget || entry.of.is_some() {
        return Ok(());
    }

    if entry.floor.is_some() {
        // A restart changes all keys anyway, so an execution without a seed can safely get its first one.
        let earlier = of_creator(execution)?;
        execution.remove_extension::<Occurrences>();
        return execution.set_extension(&Seed { hash: earlier.derive(&[b"restart"]).hash, ..earlier });
    }

    Occurrences::update(execution, |all| all.note_forget(entry))
}

/// The effect of a spawn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpawnKind {
    /// It creates a child, and names no earlier one.
    New,
    /// It creates a child, because the earlier one cannot be adopted.
    Replacement,
    /// It resumes a child, which keeps its seed. The new seed is used only if retention has removed a posted child.
    Adoption,
    /// It creates the undo of a step.
    Undo,
}

/// Returns the seed of a child, an ask or an undo, and counts it in the parent.
pub(crate) fn of_child(
    parent: &mut Execution,
    name: &str,
    kind: SpawnKind,
    create: &CreateExecution,
) -> Result<Seed, EngineError> {
    let replays = parent.replay_count;
    let (role, occurrence) = Occurrences::update(parent, |all| match kind {
        SpawnKind::New | SpawnKind::Replacement => {
            ("child", all.next_child(name, kind == SpawnKind::Replacement, replays))
        }
        SpawnKind::Adoption => ("adopted", all.uncounted(replays)),
        SpawnKind::Undo => ("undo", all.next_undo(name, replays)),
    })?;

    let origin = of_creator(parent)?.derive(&[role.as_bytes(), name.as_bytes(), &occurrence.to_bytes()]);
    with_content(origin, create)
}

/// Returns the seed of a told message or task. A message completes only once, so its replays need no count.
pub(crate) fn of_tell(sender: &Execution, index: usize, create: &CreateExecution) -> Result<Seed, EngineError> {
    with_content(of_creator(sender)?.derive(&[b"tell", &(index as u64).to_be_bytes()]), create)
}

/// Returns the seed of a failure hook. The payload is left out, because it contains the failed execution's id.
pub(crate) fn of_hook(failed: &mut Execution, kind: &str) -> Result<Seed, EngineError> {
    let occurrence = Occurrences::update(failed, Occurrences::next_hook)?;
    Ok(of_creator(failed)?.derive(&[b"hook", &occurrence.to_bytes(), kind.as_bytes()]))
}

/// Returns the seed of a schedule's run, or of a member of it. Its id derives from the schedule and the time or key.
pub(crate) fn of_run(create: &CreateExecution) -> Seed {
    Seed::of(&[b"run", create.execution_id.uuid().as_bytes(), create.execution_kind.as_bytes()])
}

/// The message that has set a reminder, and the time from which the reminder's periods are numbered.
#[derive(Clone, Copy, Encode, Decode)]
pub(crate) struct ReminderOrigin {
    sender: Seed,
    pub starts_at: TimestampMs,
}

/// The origins of an actor's pending reminders, by name.
#[derive(Default, Encode, Decode)]
struct ReminderOrigins(BTreeMap<String, ReminderOrigin>);

impl Extension for ReminderOrigins {
    const TAG: u16 = Tag::ReminderOrigins as u16;
}

impl ReminderOrigin {
    pub fn new(sender: &Execution, starts_at: TimestampMs) -> Result<Self, EngineError> {
        Ok(Self { sender: of_creator(sender)?, starts_at })
    }

    /// Stands in for the origin of a reminder from before format 7, using the id in its timer.
    pub fn of_timer(id: ExecutionId) -> Self {
        Self { sender: Seed::of(&[b"timer", id.uuid().as_bytes()]), starts_at: TimestampMs(0) }
    }

    /// Returns the seed of the message that is due at a time.
    pub fn seed(
        &self,
        name: &str,
        due_at: TimestampMs,
        every_ms: Option<u64>,
        create: &CreateExecution,
    ) -> Result<Seed, EngineError> {
        // Skipped periods count too, or a new period after a restore would get the keys of a lost one.
        let period = every_ms.map_or(0, |every_ms| due_at.since(self.starts_at) / every_ms);
        with_content(self.sender.derive(&[b"reminder", name.as_bytes(), &period.to_be_bytes()]), create)
    }
}

impl Mailbox {
    /// Returns the stored origin of a reminder. One that was set before format 7 has none.
    pub(crate) fn reminder_origin(&self, name: &str) -> Result<Option<ReminderOrigin>, EngineError> {
        Ok(self.extensions.get::<ReminderOrigins>()?.and_then(|origins| origins.0.get(name).copied()))
    }

    /// Stores or removes the origin of a reminder.
    pub(crate) fn set_reminder_origin(
        &mut self,
        name: &str,
        origin: Option<ReminderOrigin>,
    ) -> Result<(), EngineError> {
        let mut origins = self.extensions.get::<ReminderOrigins>()?.unwrap_or_default();
        match origin {
            Some(origin) => origins.0.insert(name.to_owned(), origin),
            None => origins.0.remove(name),
        };
        self.extensions.keep((!origins.0.is_empty()).then_some(&origins))
    }
}
