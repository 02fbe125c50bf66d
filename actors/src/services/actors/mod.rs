//! Sends messages to durable actors, and reads and controls their states and mailboxes.
//!
//! The stored state of a live actor is the same kind of record, so most of these operations cover it too.

pub(crate) mod check;
mod declared;
mod keys;
mod list;
mod live;
pub(crate) mod live_record;
pub(crate) mod order;
mod pages;
mod records;
mod schema;
mod send;
mod states;
mod transfer;
pub(crate) mod watch;

pub(crate) use super::executions::replays::replay_keeping_steps;
pub(crate) use check::check_mailboxes;
pub(crate) use keys::{delete_actors, forget_reminder};
pub(crate) use list::list_actors;
pub(crate) use records::task_of;
pub(crate) use schema::put_actor;
pub(crate) use send::send_to_actor;
pub(crate) use transfer::{export_actors, import_actors};
pub(crate) use watch::watch_actor;

use crate::engine::EngineHandle;
use leasehold_contract::{
    ActorSnapshot, DeleteActor, DescribeMailbox, EngineResult, FinishMessages, MailboxView, MessagesFinished,
    PauseMailbox, PoisonChoice, ReadActor, ResumeMailbox,
};
use leasehold_core::command::{ReadMailbox, RemoveActor, StartMailbox, StopMailbox};
use leasehold_core::time::Rfc3339;

pub(crate) async fn read_actor(engine: &EngineHandle, args: ReadActor) -> EngineResult<ActorSnapshot> {
    records::state_of(engine, args.address()?).await
}

pub(crate) async fn delete_actor(engine: &EngineHandle, args: DeleteActor) -> EngineResult<ActorSnapshot> {
    let address = args.address()?;
    let records = engine.router.submit(ReadMailbox { address: address.clone(), with_state: true }).await?;
    // Removing a live actor's state stops its instance first. If the version differs, the rule refuses the removal
    // anyway, so send the plain command and leave the instance running.
    if records.stored.version == args.if_version && live::is_live(engine, &records.mailbox).await? {
        live::remove(engine, address).await?;
    } else {
        engine.router.submit(RemoveActor { address, if_version: args.if_version }).await?;
    }
    Ok(ActorSnapshot::default())
}

pub(crate) async fn describe_mailbox(engine: &EngineHandle, args: DescribeMailbox) -> EngineResult<MailboxView> {
    let records = engine.router.submit(ReadMailbox { address: args.address()?, with_state: true }).await?;
    let mut view = MailboxView::of(&records.mailbox);
    view.is_live = live::is_live(engine, &records.mailbox).await?;
    view.changed_at = records.changed_at.map(Rfc3339);
    view.state_bytes = records.stored.state.map(|state| state.bytes().len() as u64);
    view.schema = records.stored.schema;
    records::add_codec_keys(engine, &records.mailbox, &mut view.reminders).await?;
    Ok(view)
}

pub(crate) async fn pause_mailbox(engine: &EngineHandle, args: PauseMailbox) -> EngineResult<MailboxView> {
    let mailbox = engine.router.submit(StopMailbox { address: args.address()?, reason: args.reason }).await?;
    Ok(MailboxView::of(&mailbox))
}

pub(crate) async fn resume_mailbox(engine: &EngineHandle, args: ResumeMailbox) -> EngineResult<MailboxView> {
    let address = args.address()?;
    // The *poison* is the failed message that has paused the mailbox. Retrying it is a replay, so check that first.
    if args.poison == Some(PoisonChoice::Retry) {
        let records = engine.router.submit(ReadMailbox { address: address.clone(), with_state: false }).await?;
        if let Some(poison) = records.mailbox.poison() {
            super::executions::replays::check_replay(engine, poison, None, false, &mut None).await?;
        }
    }
    let mailbox = engine.router.submit(StartMailbox { address, poison: args.poison }).await?;
    Ok(MailboxView::of(&mailbox))
}

pub(crate) async fn finish_messages(engine: &EngineHandle, args: FinishMessages) -> EngineResult<MessagesFinished> {
    let _under_way = engine.finishes.begin();
    engine.submit(args.execution_id, args).await
}
