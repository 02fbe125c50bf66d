//! Refuses commands and changes that the store's current format does not support.
//!
//! Until the store is upgraded to the newest format, older nodes may share it. They cannot read newer kinds of
//! records, effects or commands, and would silently ignore newer extensions. Each of these therefore has a minimum
//! format, which the `of_*` functions below compute.
//!
//! An *effect* is the content of an intent. An *extension* is an optional field of a record, identified by a
//! numeric tag.

use super::flow::FlowCommand;
use super::{Command, CreateExecution};
use crate::error::EngineError;
use crate::format::Format;
use crate::full_policy::Policy;
use crate::record::{Effect, Extensions, Record, RecordKey, StoredCommand, Timer};
use crate::steps::ChildRequest;
use crate::view::View;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

impl Format {
    /// Refuses an operation that needs a newer format, before it reads or sends anything.
    ///
    /// # Errors
    ///
    /// `unavailable`.
    pub fn require(self, needed: Self, op: &'static str) -> Result<(), EngineError> {
        if self >= needed {
            return Ok(());
        }
        Err(EngineError::Unavailable { op }.with_context(format!(
            "this feature needs format {} of the store; upgrade all nodes, then run `leasehold migrate`",
            needed.number()
        )))
    }

    /// [`Self::require`] for format 4.
    ///
    /// # Errors
    ///
    /// `unavailable`.
    #[doc(hidden)]
    pub fn require_four(self, op: &'static str) -> Result<(), EngineError> {
        self.require(Self::FOUR, op)
    }
}

impl Command {
    /// Refuses a command that older nodes do not support. The router calls this before forwarding a command.
    ///
    /// # Errors
    ///
    /// `unavailable`.
    pub fn check_format(&self, format: Format) -> Result<(), EngineError> {
        if format >= Format::NEWEST { Ok(()) } else { format.require(of_command(self), self.name()) }
    }
}

/// Refuses a decision that stores or sends something that needs a newer format.
pub(super) fn check_changes(command: &Command, view: &View<'_>) -> Result<(), EngineError> {
    let set = view.staged_set();
    let format = view.format();
    if format >= Format::NEWEST {
        return Ok(());
    }

    let stored = set.changes.iter().filter_map(|change| Some(of_record(&change.key, change.new.as_ref()?)));
    let sent = set.sends.iter().map(of_stored);
    format.require(newest(stored.chain(sent)), command.name())
}

/// Returns the newest of these formats. Format 3 is the oldest that a running store can have, so it means "any".
fn newest(formats: impl IntoIterator<Item = Format>) -> Format {
    formats.into_iter().fold(Format::THREE, Format::max)
}

/// Returns the oldest format that supports a command. It also inspects the arguments, because an older node would
/// create an execution but ignore its newer options.
fn of_command(command: &Command) -> Format {
    command.variant_format().max(match command {
        Command::CreateExecution(create) => create.first_format(),
        Command::Admit(admit) => newest(admit.create().map(CreateExecution::first_format)),
        Command::Flow(FlowCommand::BuildFlow(build)) => {
            newest(build.nodes.iter().map(|node| node.create.first_format()))
        }
        Command::AppendSteps(append) => {
            let requests = append.write.entries.iter().flat_map(|new| new.child.iter().chain(&new.undo));
            newest(requests.map(|request| of_request(request)))
        }
        Command::FinishMessages(finish) => {
            newest(finish.messages.iter().flat_map(|message| &message.tells).map(of_request))
        }
        Command::ApplyEffects(apply) => newest(apply.effects.iter().map(of_effect)),
        Command::Defer(defer) => {
            newest(defer.timers.iter().map(|timer| &timer.command).chain(&defer.sends).map(of_stored))
        }
        Command::RunDeferred(run) => of_command(&run.command),
        _ => Format::THREE,
    })
}

fn of_request(request: &ChildRequest) -> Format {
    request.policy.as_ref().map_or(Format::THREE, |json| Policy::first_format_of(json.bytes()))
}

fn of_record(key: &RecordKey, record: &Record) -> Format {
    let kind = key.attributes().map(|attributes| attributes.since);
    let tags = record.extensions().map(Extensions::first_format);
    let command = record.named::<Timer>().map(|timer| of_stored(&timer.command));
    newest([kind, tags, command].into_iter().flatten())
}

fn of_effect(effect: &Effect) -> Format {
    match effect {
        Effect::Wait(_)
        | Effect::Leave(_)
        | Effect::Release(..)
        | Effect::RollBack(..)
        | Effect::Revoke(..)
        | Effect::Doubt(..)
        | Effect::Forget(..)
        | Effect::Refund(..)
        | Effect::Stop(_) => Format::THREE,
        Effect::Command(command) => of_stored(command),
        Effect::Post(_) => Format::FIVE,
    }
}

/// Returns the oldest format that can store an encoded command, as in a timer or an intent. An unknown command
/// needs the newest format.
///
/// It reads only the name of the variant, because the core does not compile the decoder of all commands.
#[expect(clippy::zero_sized_map_values, reason = "a variant is stored as a map")]
fn of_stored(command: &StoredCommand) -> Format {
    fn variant<'a, T: serde::Deserialize<'a>>(bytes: &'a [u8]) -> Option<(&'a str, T)> {
        rmp_serde::from_slice::<BTreeMap<&str, T>>(bytes).ok()?.pop_first()
    }

    let listed = || match variant::<IgnoredAny>(command.bytes())?.0 {
        "Flow" => {
            let (_, inner) = variant::<BTreeMap<&str, IgnoredAny>>(command.bytes())?;
            FlowCommand::FORMATS.iter().find(|(name, _)| inner.contains_key(name))
        }
        outer => Command::FORMATS.iter().find(|(name, _)| *name == outer),
    };
    // Format 3 stores no command at all.
    listed().map_or(Format::NEWEST, |(_, since)| Format::FOUR.max(*since))
}
