//! Derives the seed of each execution that the engine creates (ADR 0095).
//!
//! Work that is created again after a restore must get the same seed, so no new id, lease, current time or journal
//! position is hashed. Different work must get different seeds, so whatever lets an origin occur twice is counted.
//!
//! No seed is stored or sent before format 7. An older node would not pass it to workers, and keys would then depend on
//! the node that serves a claim.

use super::create_execution::Writer;
use super::{CreateExecution, CreateOutcome};
use crate::decision::{Context, Rejection};
use crate::envelope::{MARK, unkeyed_digest};
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::ExecutionId;
use crate::mailbox::Mailbox;
use crate::partition::fnv1a64;
use crate::record::{Execution, Extension, Seed, Tag};
use crate::steps::{ChildRole, EntryKind, NewEntry, StepEntry};
use crate::time::TimestampMs;
use crate::view::View;
use bincode::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most forgotten names that an execution remembers. Only workers of 0.2.0 need them: later ones ask to adopt.
const FORGOTTEN_NAMES_MAX: usize = 1024;

fn are_enabled(view: &View<'_>) -> bool {
    view.format() >= Format::SEVEN
}

/// Stores the seed of an execution that this decision has created.
pub(super) fn assign(view: &mut View<'_>, id: ExecutionId, seed: Option<Seed>) -> Result<(), EngineError> {
    let Some(seed) = seed.filter(|_| are_enabled(view)) else { return Ok(()) };
    let mut execution = Arc::unwrap_or_clone(view.execution(id)?);
    execution.set_extension(&seed)?;
    view.put_execution(Arc::new(execution));
    Ok(())
}

impl CreateExecution {
    /// Creates work of the engine's own, whatever the state of its lane. A duplicate keeps the seed that it has.
    pub(super) fn create_seeded(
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
    let (name, key) = create.mailbox()?.map(|mailbox| (mailbox.name, mailbox.key)).unwrap_or_default();

    // A codec salts its envelopes and digests with a lease or a parent's id, and both change after a restore.
    let lacks_payload = create.input_payload.starts_with(MARK);
    let payload = if lacks_payload { String::new() } else { unkeyed_digest(&create.input_payload) };

    let seed = origin.derive(&[&*create.execution_kind, &*name, &*key, &*payload].map(str::as_bytes));
    Ok(Seed { lacks_payload, ..seed })
}

/// The steps that workers have forgotten since the last restart. A retry may spawn a second child under such a name.
#[derive(Default, Encode, Decode)]
struct Forgotten {
    /// The number of `forget` entries.
    count: u64,
    /// The hashes of their names.
    names: BTreeSet<u64>,
    /// True if one of them covers a range of steps, whose names are unknown.
    has_range: bool,
}

impl Extension for Forgotten {
    const TAG: u16 = Tag::Forgotten as u16;
}

/// Takes in a worker's entry. A restart replaces the seed, and any other `forget` is counted.
pub(super) fn note_entry(view: &View<'_>, execution: &mut Execution, entry: &NewEntry) -> Result<(), EngineError> {
    if entry.kind != EntryKind::Forget || entry.of.is_some() || !are_enabled(view) {
        return Ok(());
    }

    if entry.floor.is_some() {
        // A restart changes all keys anyway, so an execution without a seed can safely get its first one.
        let earlier = of_creator(execution)?;
        execution.remove_extension::<Forgotten>();
        return execution.set_extension(&Seed { hash: earlier.derive(&[b"restart"]).hash, ..earlier });
    }

    let mut forgotten = execution.extension::<Forgotten>()?.unwrap_or_default();
    let room = FORGOTTEN_NAMES_MAX.saturating_sub(forgotten.names.len());
    forgotten.count += 1;
    forgotten.names.extend(entry.names.iter().flatten().take(room).map(|name| fnv1a64(name.as_bytes())));
    forgotten.has_range |= entry.from.is_some();
    execution.set_extension(&forgotten)
}

/// Returns 0 for the first child of a name, however often other steps have failed, and more for each replacement.
fn replacement_number(parent: &Execution, name: &str, spawn: &StepEntry) -> Result<u64, EngineError> {
    let forgotten = parent.extension::<Forgotten>()?.unwrap_or_default();
    let replaces = spawn.of.is_some() || forgotten.has_range || forgotten.names.contains(&fnv1a64(name.as_bytes()));
    Ok(if replaces { forgotten.count } else { 0 })
}

/// Returns the seed of a child, an ask or an undo. An adopted one keeps the seed that it has.
pub(super) fn of_child(
    view: &View<'_>,
    parent: &Execution,
    spawn: &StepEntry,
    role: ChildRole,
    create: &CreateExecution,
) -> Result<Option<Seed>, EngineError> {
    if !are_enabled(view) {
        return Ok(None);
    }

    let name = spawn.name.as_deref().unwrap_or_default();
    let (role, number) = match role {
        ChildRole::Undo => ("undo", 0),
        ChildRole::Attached | ChildRole::Detached => ("child", replacement_number(parent, name, spawn)?),
    };
    let replays = parent.replay_count.to_be_bytes();
    let origin = of_creator(parent)?.derive(&[role.as_bytes(), &replays, name.as_bytes(), &number.to_be_bytes()]);
    with_content(origin, create).map(Some)
}

/// Returns the seed of a told message or task. A message completes only once, so its replays need no count.
pub(super) fn of_tell(
    view: &View<'_>,
    sender: &Execution,
    index: usize,
    create: &CreateExecution,
) -> Result<Option<Seed>, EngineError> {
    if !are_enabled(view) {
        return Ok(None);
    }
    with_content(of_creator(sender)?.derive(&[b"tell", &(index as u64).to_be_bytes()]), create).map(Some)
}

/// Returns the seed of a failure hook. The payload is left out, because it contains the failed execution's id.
pub(super) fn of_hook(view: &View<'_>, failed: &Execution, kind: &str) -> Result<Option<Seed>, EngineError> {
    if !are_enabled(view) {
        return Ok(None);
    }
    Ok(Some(of_creator(failed)?.derive(&[b"hook", &failed.replay_count.to_be_bytes(), kind.as_bytes()])))
}

/// Returns the seed of a schedule's run, or of a member of it. Its id derives from the schedule and the time or key.
pub(super) fn of_run(create: &CreateExecution) -> Seed {
    Seed::of(&[b"run", create.execution_id.uuid().as_bytes(), create.execution_kind.as_bytes()])
}

/// The message that has set a reminder, and the time from which the reminder's periods are numbered.
#[derive(Clone, Copy, Encode, Decode)]
pub(super) struct ReminderOrigin {
    sender: Seed,
    starts_at: TimestampMs,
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
    pub(super) fn reminder_origin(&self, name: &str) -> Result<Option<ReminderOrigin>, EngineError> {
        Ok(self.extensions.get::<ReminderOrigins>()?.and_then(|origins| origins.0.get(name).copied()))
    }

    /// Stores or removes the origin of a reminder.
    pub(super) fn set_reminder_origin(
        &mut self,
        view: &View<'_>,
        name: &str,
        origin: Option<ReminderOrigin>,
    ) -> Result<(), EngineError> {
        let mut origins = self.extensions.get::<ReminderOrigins>()?.unwrap_or_default();
        match origin.filter(|_| are_enabled(view)) {
            Some(origin) => origins.0.insert(name.to_owned(), origin),
            None => origins.0.remove(name),
        };
        self.extensions.keep((!origins.0.is_empty()).then_some(&origins))
    }
}
