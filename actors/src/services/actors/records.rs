//! Reads the records of an actor: its stored state, and the timers of its reminders.
//!
//! The state is read through the partition's owner, which usually has it cached.

use crate::engine::EngineHandle;
use leasehold_contract::{ActorSnapshot, ActorTask, EngineResult, MailboxAddress, ReminderView};
use leasehold_core::command::{Command, ReadMailbox};
use leasehold_core::envelope;
use leasehold_core::mailbox::Mailbox;
use leasehold_core::record::{Execution, Record, Timer};
use leasehold_protocol::decode_command;

/// Returns the durable state, which includes every acknowledged change.
pub(super) async fn state_of(engine: &EngineHandle, address: MailboxAddress) -> EngineResult<ActorSnapshot> {
    Ok(engine.router.submit(ReadMailbox { address, with_state: true }).await?.stored)
}

/// Returns the actor's state and message for a task that is delivered again, because its worker has retried a poll. No
/// further messages are batched with that task.
pub(crate) async fn task_of(engine: &EngineHandle, execution: &Execution) -> EngineResult<Option<ActorTask>> {
    let stored = match execution.message()?.filter(|message| message.is_actor) {
        Some(message) => Box::pin(state_of(engine, message.address)).await?,
        None => ActorSnapshot::default(),
    };
    ActorTask::alone(execution, stored)
}

/// Adds the codec key that encrypts each reminder's argument. No other read shows that an old key is still needed.
pub(super) async fn add_codec_keys(
    engine: &EngineHandle,
    mailbox: &Mailbox,
    reminders: &mut [ReminderView],
) -> EngineResult<()> {
    let key_of = |reminder: &ReminderView| Some(Timer::key_of(reminder.due_at?.0, &mailbox.timer_name(&reminder.name)));
    let keys: Vec<_> = reminders.iter().filter_map(key_of).collect();
    if keys.is_empty() {
        return Ok(());
    }

    // Each reminder's timer stores the command that sends its message. If the payload in that command is encrypted, the
    // field `key` of its envelope names the codec key.
    let home = mailbox.address.subject().partition(&engine.env.options.partitions);
    for record in engine.read("describe_mailbox", home, &keys).await? {
        let Some(timer) = record.as_ref().and_then(Record::named::<Timer>) else { continue };
        if let Command::FireReminder(fire) = decode_command(timer.command.bytes())?
            && let Some(reminder) = reminders.iter_mut().find(|reminder| reminder.name == fire.name)
        {
            reminder.codec_key =
                envelope::parse(&fire.create.input_payload).and_then(|(_, mut members)| members.remove("key"));
        }
    }
    Ok(())
}
