//! Pauses and resumes a mailbox for an operator, and marks a mailbox as stuck if its front makes no progress.
//!
//! If a [poison message](crate::mailbox) has paused the mailbox, the operator must retry or skip it. A pause
//! `is_ordered` if an operator requested it. Being stuck only tells operators to look at the mailbox, and does not stop
//! it.

use super::{LookAtMailbox, follow, open};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{
    CancelExecution, CommandSource, ExecutionRule, FenceTriple, PartitionRule, ReplayExecution, Subject, steps, text,
};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::mailbox::{LiveClaim, Mailbox, MailboxAddress, MailboxPause, PoisonChoice, STUCK_MS};
use crate::view::View;
use std::sync::Arc;

/// Pauses a mailbox, so that no further message starts. An existing pause is left unchanged.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StopMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The reason.
    pub reason: Option<String>,
}

impl PartitionRule for StopMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Arc<Mailbox>, Halt> {
        text::optional(text::reason, "reason", self.reason.as_deref())?;
        let view = &mut view.view;
        let now = on.context.now;
        let mut mailbox = open(view, &self.address);
        mailbox.check_durable("pause")?;
        if mailbox.pause.is_none() {
            mailbox
                .stop(view, MailboxPause { since: now, is_ordered: true, reason: self.reason.clone(), poison: None });
        }
        mailbox.close(view, now)?;
        Ok(Arc::new(open(view, &self.address)))
    }
}

/// Ends the pause of a mailbox. Without a pause, `skip` cancels the first message if that makes no progress.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StartMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The choice to retry or skip the failed message. Required if one has paused the mailbox.
    pub poison: Option<PoisonChoice>,
}

impl PartitionRule for StartMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Arc<Mailbox>, Halt> {
        let view = &mut view.view;
        let address = &self.address;
        let mut mailbox = open(view, address);
        mailbox.check_durable("pause")?;
        match (mailbox.poison(), self.poison) {
            (Some(id), None) => {
                let detail = format!("poison: {address} is paused because {id} has failed; choose `retry` or `skip`");
                return Err(EngineError::invalid_input(detail).into());
            }
            (Some(execution_id), Some(PoisonChoice::Retry)) => {
                // Replaying the failed message lifts the pause, unless the pause is marked as an operator's.
                mailbox.pause = mailbox.pause.map(|pause| MailboxPause { is_ordered: false, ..pause });
                mailbox.close(view, on.context.now)?;
                let reason = Some("its mailbox was resumed".to_owned());
                ReplayExecution { reason, ..ReplayExecution::new(execution_id) }.decide(view, on.context)?;
            }
            (None, Some(PoisonChoice::Skip)) if mailbox.pause.is_none() => skip_front(view, on.context, &mailbox)?,
            _ => {
                mailbox.resume(view, on.context.now);
                mailbox.close(view, on.context.now)?;
            }
        }
        Ok(Arc::new(open(view, address)))
    }
}

/// Cancels the first message if it has failed a try, has no handler or is stuck. A healthy one continues.
fn skip_front(view: &mut View<'_>, context: &Context, mailbox: &Mailbox) -> Result<(), Rejection> {
    let Some(front) = mailbox.front().and_then(|id| view.find_execution(id)) else { return Ok(()) };
    let is_blocked = mailbox.has_failed || mailbox.stuck_since.is_some() || front.unhandled()?.is_some();
    if !is_blocked || front.vector().is_terminal() {
        return Ok(());
    }

    let reason = "an operator has skipped it".to_owned();
    let source = CommandSource::OperatorOverride;
    CancelExecution { execution_id: front.id, reason, source, fence: FenceTriple::NONE, if_replays: None }
        .decide(view, context)?;

    // Advance the mailbox now, so that the response shows the next message.
    steps::settle_all(view, context)?;
    Ok(follow(view, context.now)?)
}

impl PartitionRule for LookAtMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let mut mailbox = open(view, &self.address);

        // The same timer removes the record of a live actor that has stored no state in time (see `live.rs`).
        if mailbox.expires_at().is_some_and(|at| at <= now) {
            mailbox.extensions.remove::<LiveClaim>();
            return Ok(mailbox.close(view, now)?);
        }

        // `look` holds the time of this check, and the message that was first when the check was scheduled.
        let Some((due, front)) = mailbox.look.take_if(|(at, _)| *at <= now) else { return Ok(()) };
        // A long-running message is stuck only if others wait behind it, or if it has failed a try.
        if mailbox.front() == Some(front) && (mailbox.count > 1 || mailbox.has_failed) {
            // The front may have started well before the check was scheduled. A replay keeps its first run's start.
            let scheduled = due.minus(STUCK_MS);
            let started = view.find_execution(front).and_then(|one| one.started_at.filter(|_| one.replay_count == 0));
            mailbox.mark_stuck(view, started.map_or(scheduled, |at| at.min(scheduled)), now);
        }
        Ok(mailbox.close(view, now)?)
    }
}
