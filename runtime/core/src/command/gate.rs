//! Refuses whatever the format in force cannot hold.
//!
//! Under format 3, older programs share the store. They cannot read a tag, a newer kind of record or a command in an
//! intent, and they do not know newer commands.

use super::Command;
use super::flow::FlowCommand;
use crate::decision::Change;
use crate::error::EngineError;
use crate::format::Format;
use crate::view::View;

fn refusal(command: &Command) -> EngineError {
    needs_four(command.name())
}

fn needs_four(op: &'static str) -> EngineError {
    let error = EngineError::Unavailable { op };
    error.with_context("it needs format 4 of the store; upgrade all nodes, then run `leasehold migrate`")
}

/// Returns true for a command on keys. An older program would create an execution and ignore those of its policy.
fn uses_keys(command: &Command) -> bool {
    match command {
        Command::AdjustKey(_) => true,
        Command::CreateExecution(create) => create.needs_format_4(),
        Command::Admit(admit) => admit.create().is_ok_and(super::CreateExecution::needs_format_4),
        Command::Flow(FlowCommand::BuildFlow(build)) => build.nodes.iter().any(|node| node.create.needs_format_4()),
        _ => false,
    }
}

impl Format {
    /// Refuses an operation under an older format than 4, before it reads or sends anything.
    ///
    /// # Errors
    ///
    /// `unavailable`.
    pub fn require_four(self, op: &'static str) -> Result<(), EngineError> {
        if self < Self::FOUR { Err(needs_four(op)) } else { Ok(()) }
    }
}

impl Command {
    /// Refuses a command that older programs do not know. The router asks before it sends one to another node.
    ///
    /// # Errors
    ///
    /// `unavailable`.
    pub fn check_format(&self, format: Format) -> Result<(), EngineError> {
        let is_new = matches!(self, Self::Defer(_) | Self::RunDeferred(_));
        let is_new = is_new || matches!(self, Self::GiveBack(_) | Self::SettleDelivery(_) | Self::FreeSlot(_));
        let is_new = is_new || matches!(self, Self::SetResetCalendar(_));
        let is_new = is_new || matches!(self, Self::StoreSchedule(_) | Self::ChangeSchedule(_) | Self::DeclareSet(_));
        let is_new = is_new || matches!(self, Self::FireSchedule(_) | Self::TriggerRun(_) | Self::BackfillRuns(_));
        let is_new =
            is_new || matches!(self, Self::StoreApiKey(_) | Self::ChangeApiKey(_) | Self::SeedSigningSecret(_));
        let is_new = is_new || matches!(self, Self::BeginAudit(_) | Self::EndAudit(_) | Self::TrimAudit(_));
        let is_new = is_new || matches!(self, Self::ChangeRetention(change) if change.keep_failed_ms.is_some());
        let is_new = is_new
            || matches!(
                self,
                Self::CountAmounts(_) | Self::TieLease(_) | Self::EndReservations(_) | Self::StopLimit(_)
            );
        let is_new = is_new
            || matches!(
                self,
                Self::AppendSteps(_) | Self::SendMessage(_) | Self::ReplaySteps(_) | Self::AdvanceJournal(_)
            );
        if format < Format::FOUR && (is_new || uses_keys(self)) { Err(refusal(self)) } else { Ok(()) }
    }
}

/// Refuses a decision that stores or sends what the format lacks.
pub(super) fn check_changes(command: &Command, view: &View<'_>) -> Result<(), EngineError> {
    let (set, format) = (view.staged_set(), view.format());
    let is_new = |change: &Change| {
        change.new.as_ref().is_some_and(|record| {
            change.key.attributes().is_some_and(|attributes| attributes.since > format)
                || record.extensions().is_some_and(|extensions| !extensions.is_empty())
        })
    };
    if format < Format::FOUR && (!set.sends.is_empty() || set.changes.iter().any(is_new)) {
        return Err(refusal(command));
    }
    Ok(())
}
