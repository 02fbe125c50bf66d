//! Defines what an erasure removes from each kind of record, and how it marks an execution.
//!
//! An *erasure* removes the values of a settled execution before retention deletes it. It removes:
//!
//! - The payload, the result, the progress message, and the stream frames and summaries of all attempts.
//! - The values of steps and messages, and the payloads, tags and policies of the steps' undos.
//! - The payloads and correlation ids of signals, and a wait's subject and saved data.
//! - The reasons for errors, retries, holds, revocations, cancellations and replays. They become [`ERASED`], including
//!   in the event log and in the findings.
//! - Those reasons in the audit log, whose entries keep their caller, time and target.
//! - The sample messages that `leasehold errors` shows, on all nodes.
//!
//! Ids, names, tags, keys, categories, times and the outcome remain. So every reader still finds the records that it
//! expects, and a repeated submit is still a duplicate. Replaying an erased execution fails with `invalid_input`.
//!
//! An erasure also lists the executions that may hold copies of the values. For that, an actor's message records the
//! messages and tasks that it started without waiting for them (its [tells](crate::mailbox)).

use crate::access::{AuditDetail, AuditEntry};
use crate::error::{EngineError, RefusalCause};
use crate::event::{Fact, LeaseFact};
use crate::ids::{ExecutionId, LeaseId};
use crate::log::{LogEntry, Notice};
use crate::mailbox::digest;
use crate::record::{
    Attempt, Execution, Extension, Kinded, Lineage, Loss, Lost, NamedRecord, Pending, Record, Seed, Signal, Tag,
    WaitRecord,
};
use crate::state::PublicState;
use crate::steps::{ChildRequest, StepEntry, StoredStep};
use bincode::{Decode, Encode};
use std::sync::Arc;
use uuid::Uuid;

/// The text that takes the place of a reason.
pub const ERASED: &str = "erased";

/// The tag by which responses and searches show that an execution was erased.
pub const ERASED_TAG: (&str, &str) = ("leasehold.erased", "true");

/// Marks an execution whose erasure has begun. An erasure can take several commits.
#[derive(Encode, Decode)]
pub(crate) struct Erasure {
    /// True once the values in its other records and in its events have been removed too.
    pub is_complete: bool,
}

impl Extension for Erasure {
    const TAG: u16 = Tag::Erasure as u16;
}

/// The executions that a finished actor message started. Their uuids derive from the lease (see `tell_uuid`), so only
/// their partitions are stored, in the order of the tells.
#[derive(Encode, Decode)]
struct Told {
    lease: LeaseId,
    partitions: Vec<u16>,
}

impl Extension for Told {
    const TAG: u16 = Tag::Told as u16;
}

/// The message of another actor that started this execution.
#[derive(Encode, Decode)]
pub(crate) struct ToldBy(pub ExecutionId);

impl Extension for ToldBy {
    const TAG: u16 = Tag::ToldBy as u16;
}

/// Returns the error for a reader of an erased result, who must not mistake it for an empty one.
pub fn result_erased(id: ExecutionId) -> EngineError {
    RefusalCause::ResultErased.of("execution_id").error(format!("the result of {id} was erased"))
}

/// Returns the uuid of the execution that a message starts with its tell number `index`.
pub(crate) fn tell_uuid(lease: LeaseId, sender: ExecutionId, index: usize) -> Uuid {
    digest(&[lease.as_uuid().as_bytes(), sender.uuid().as_bytes(), &(index as u64).to_be_bytes()])
}

/// Replaces a reason with `ERASED`. An empty reason stays empty.
fn blank(reason: &mut String) {
    if !reason.is_empty() {
        ERASED.clone_into(reason);
    }
}

fn blank_any(reason: &mut Option<String>) {
    reason.iter_mut().for_each(blank);
}

impl Execution {
    /// Returns true once its erasure has begun.
    pub fn is_erased(&self) -> bool {
        self.has_extension::<Erasure>()
    }

    /// Returns true once its erasure has ended. An unreadable mark counts as an unfinished one.
    pub fn is_erased_wholly(&self) -> bool {
        matches!(self.extension(), Ok(Some(Erasure { is_complete: true })))
    }

    /// Returns true if it completed and was then erased.
    pub fn is_result_erased(&self) -> bool {
        self.is_erased() && self.vector().public_state() == PublicState::Completed
    }

    /// Refuses to run an erased execution again, or to pass its outcome on.
    pub fn check_not_erased(&self) -> Result<(), EngineError> {
        if !self.is_erased() {
            return Ok(());
        }
        let detail = format!("{} was erased, so it has no payload and no steps; submit a new execution", self.id);
        Err(EngineError::invalid_input(detail))
    }

    /// Records the partition of each tell that this message has sent under a lease, in order.
    pub(crate) fn note_tells(&mut self, lease: LeaseId, partitions: Vec<u16>) -> Result<(), EngineError> {
        self.set_extension(&Told { lease, partitions })
    }

    /// Returns the messages and tasks that this message started. The list is empty if it finished before format 6.
    pub fn tells(&self) -> Result<Vec<ExecutionId>, EngineError> {
        let Some(Told { lease, partitions }) = self.extension()? else { return Ok(Vec::new()) };
        let id = |(index, partition)| ExecutionId::from_parts(partition, tell_uuid(lease, self.id, index));
        Ok(partitions.into_iter().enumerate().map(id).collect())
    }

    /// Returns the message of another actor that started this execution, unless that was before format 7.
    pub fn told_by(&self) -> Result<Option<ExecutionId>, EngineError> {
        Ok(self.extension()?.map(|ToldBy(sender)| sender))
    }

    /// Returns the id of the `after_failure` task that starts if this execution fails after `replays` replays.
    pub fn hook_id(&self, replays: u32) -> ExecutionId {
        let created_at = self.spec.created_at.0.to_be_bytes();
        let uuid = digest(&[b"hook", self.id.uuid().as_bytes(), &created_at, &replays.to_be_bytes()]);
        ExecutionId::from_parts(self.id.home().index, uuid)
    }

    /// Removes the values and the reasons from the execution's own record.
    pub(crate) fn blank(&mut self) {
        self.result = None;
        self.result_encoding = None;
        self.progress.message = None;
        self.clear_codec_fault();
        // The seed of the steps' idempotency keys is a hash that includes the payload, so it could confirm a guess of
        // it.
        self.remove_extension::<Seed>();
        blank_any(&mut self.blocking_detail);
        blank_any(&mut self.lease_revoke_reason);
        blank_any(&mut self.failure_reason);
        blank_any(&mut self.cancellation_reason);
        if let Some(Pending::Retry { reason, .. } | Pending::Replay { reason, .. }) = &mut self.pending {
            blank(reason);
        }
        self.attempt = self.attempt.as_deref().map(Attempt::blanked).map(Arc::new);
    }
}

impl Attempt {
    /// Returns a copy of the attempt without its reasons.
    pub(crate) fn blanked(&self) -> Self {
        let mut next = self.clone();
        blank_any(&mut next.failure_reason);
        match &mut next.lineage {
            Lineage::Initial => {}
            Lineage::Retry { retry_reason: reason, .. }
            | Lineage::Replay { replay_reason: reason, .. }
            | Lineage::Reclaim { reclaim_reason: reason, .. } => blank(reason),
        }
        next
    }
}

impl StepEntry {
    /// Returns the entry without its value and its reason. Its undo keeps only the kind.
    #[doc(hidden)]
    #[must_use]
    pub fn blanked(&self) -> Self {
        let undo = self.undo.as_ref().map(|undo| Box::new(ChildRequest::new(&undo.execution_kind)));
        let mut next = Self { value: None, value_base64: None, undo, ..self.clone() };
        blank_any(&mut next.reason);
        next
    }
}

impl StoredStep {
    /// Returns the entry as an erasure leaves it. It has no value, so the further parts of a large value need not be
    /// loaded.
    pub fn shown_blank(&self) -> StepEntry {
        self.entry.blanked()
    }

    /// Returns the erased record. It keeps what the parent knows about a child in another partition.
    fn blanked(&self, owner: ExecutionId) -> Result<Record, EngineError> {
        // The blanked entry has no value, so it fits into one record.
        let (mut step, _) = Self::split(owner, self.shown_blank(), self.before);
        if let Some(posted) = self.posted()? {
            step = step.with_posted(&posted)?;
        }
        Ok(Arc::new(step).into_record())
    }
}

impl Record {
    /// Returns this record of an execution as its erasure leaves it, or `None` if the erasure deletes it.
    ///
    /// # Errors
    ///
    /// `corruption` for an unreadable tag.
    pub fn erased(&self, owner: ExecutionId) -> Result<Option<Self>, EngineError> {
        Ok(match self {
            Self::Attempt(attempt) => Some(Self::Attempt(Arc::new(attempt.blanked()))),
            Self::Named(NamedRecord::StepEntry(step)) => Some(step.blanked(owner)?),
            Self::Wait(WaitRecord::Signal(signal)) => {
                let signal = Signal { payload: None, correlation_id: None, ..Signal::clone(signal) };
                Some(Self::Wait(WaitRecord::Signal(Arc::new(signal))))
            }
            Self::Wait(WaitRecord::Waits(waits)) => {
                let mut waits = Arc::clone(waits);
                if let Some(suspension) = &mut Arc::make_mut(&mut waits).current {
                    suspension.note = Arc::default();
                }
                Some(Self::Wait(WaitRecord::Waits(waits)))
            }
            Self::Wait(WaitRecord::SignalBytes(_))
            | Self::Named(
                NamedRecord::StepBytes(_)
                | NamedRecord::StreamHead(_)
                | NamedRecord::StreamSummary(_)
                | NamedRecord::StoredFrame(_),
            ) => None,
            other => Some(other.clone()),
        })
    }

    /// Returns a copy of this global record without the reason that it quotes about one of these executions, or `None`
    /// if it has nothing to remove. Such reasons occur in reports of lost work and in the audit log.
    pub fn without_reason_of(&self, ids: &[ExecutionId]) -> Option<Self> {
        match self {
            Self::Named(NamedRecord::Loss(loss)) if ids.contains(&loss.last.execution_id) => {
                let last = Lost { reason: ERASED.to_owned(), ..loss.last.clone() };
                (last != loss.last).then(|| Arc::new(Loss { last, ..Loss::clone(loss) }).into_record())
            }
            Self::Named(NamedRecord::AuditEntry(entry)) => {
                // An unreadable detail may hold a reason too.
                let detail = entry.extensions.get::<AuditDetail>().transpose()?;
                let target = entry.call.target.as_deref()?;
                let has_reason = detail.map_or(true, |detail| detail.text.contains("reason"));
                (has_reason && ids.iter().any(|id| target.contains(&id.uuid().to_string()))).then(|| {
                    let mut next = AuditEntry::clone(entry);
                    next.extensions.remove::<AuditDetail>();
                    Arc::new(next).into_record()
                })
            }
            _ => None,
        }
    }
}

impl LogEntry {
    /// Replaces the reasons that people and handlers gave. Returns true if it has changed.
    pub fn blank(&mut self) -> bool {
        let of_facts = self.event.facts.iter_mut().filter_map(|fact| match fact {
            Fact::Lease { what: LeaseFact::Revoked { reason }, .. } | Fact::CreateRefused { message: reason, .. } => {
                Some(reason)
            }
            _ => None,
        });
        let of_notices = self.notices.iter_mut().filter_map(|notice| match notice {
            Notice::Held { reason } => reason.as_mut(),
            Notice::CancelRequested { reason, .. }
            | Notice::StepFailed { reason, .. }
            | Notice::UndoFailed { reason, .. }
            | Notice::CreateRefused { message: reason, .. }
            | Notice::PostRefused { message: reason, .. } => Some(reason),
            _ => None,
        });

        let mut has_changed = false;
        for reason in of_facts.chain(of_notices).filter(|reason| !["", ERASED].contains(&reason.as_str())) {
            blank(reason);
            has_changed = true;
        }
        has_changed
    }
}
