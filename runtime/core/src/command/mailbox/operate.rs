//! Pauses and resumes a mailbox for an operator, and finds one that needs an operator.

use super::{LookAtMailbox, open};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{Decide, ReplayExecution, Step, Subject, text};
use crate::error::EngineError;
use crate::mailbox::{Mailbox, MailboxAddress, MailboxPause, PoisonChoice};
use std::sync::Arc;

/// Keeps a mailbox from freeing further messages. An earlier pause stays as it is.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StopMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The reason.
    pub reason: Option<String>,
}

impl Step for StopMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Arc<Mailbox>, Halt> {
        text::optional(text::reason, "reason", self.reason.as_deref())?;
        let (view, now) = (&mut view.view, on.context.now);
        let mut mailbox = open(view, &self.address);
        if mailbox.pause.is_none() {
            mailbox
                .stop(view, MailboxPause { since: now, is_ordered: true, reason: self.reason.clone(), poison: None });
        }
        mailbox.close(view, now)?;
        Ok(Arc::new(open(view, &self.address)))
    }
}

/// Ends the pause of a mailbox.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StartMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The choice that a failed message needs.
    pub poison: Option<PoisonChoice>,
}

impl Step for StartMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Arc<Mailbox>, Halt> {
        let (view, address) = (&mut view.view, &self.address);
        let mut mailbox = open(view, address);
        match (mailbox.poison(), self.poison) {
            (Some(id), None) => {
                let detail = format!("poison: {address} is paused because {id} has failed; choose `retry` or `skip`");
                return Err(EngineError::invalid_input(detail).into());
            }
            (Some(execution_id), Some(PoisonChoice::Retry)) => {
                mailbox.pause = mailbox.pause.map(|pause| MailboxPause { is_ordered: false, ..pause });
                mailbox.close(view, on.context.now)?;
                let reason = Some("its mailbox was resumed".to_owned());
                ReplayExecution { execution_id, requested_by: None, reason }.decide(view, on.context)?;
            }
            _ => {
                mailbox.resume(view, on.context.now);
                mailbox.close(view, on.context.now)?;
            }
        }
        Ok(Arc::new(open(view, address)))
    }
}

impl Step for LookAtMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let (view, now) = (&mut view.view, on.context.now);
        let mut mailbox = open(view, &self.address);
        let Some((_, front)) = mailbox.look.take_if(|(at, _)| *at <= now) else { return Ok(()) };
        if mailbox.front() == Some(front) && (mailbox.count > 1 || mailbox.has_failed) {
            mailbox.mark_stuck(view, now);
        }
        Ok(mailbox.close(view, now)?)
    }
}
