//! Samples of the commands on mailboxes, and of their answers.

use super::sample::{enums, filled, structs};
use leasehold_core::command::{
    ActorRecords, EditActor, EndUnrun, FireReminder, LiveWrite, LoadLiveState, LookAtMailbox, ReadMailbox, RemoveActor,
    RemoveReminder, SendMessages, StartMailbox, StopMailbox, WriteLiveState,
};
use leasehold_core::mailbox::{
    ActorSnapshot, FinishMessages, FinishOutcome, FinishedMessage, Mailbox, MailboxAddress, MessageRejection,
    MessagesFinished, PoisonChoice, ReminderChange, ReplayKeepingSteps,
};

structs! {
    SendMessages { address creates }
    ReadMailbox { address with_state }
    ActorRecords { mailbox stored changed_at }
    EditActor { address state schema if_version version force is_live reencrypts }
    LoadLiveState { address fence token }
    WriteLiveState { address fence replaces token state schema may_renew }
    RemoveActor { address if_version }
    StopMailbox { address reason }
    StartMailbox { address poison }
    FireReminder { address name create }
    LookAtMailbox { address }
    RemoveReminder { address name }
    EndUnrun { execution_id }
}

enums! {
    LiveWrite { Applied, Refused, Untraceable, Unclaimed }
}

filled! {
    draw;
    MailboxAddress = Self::new(draw.any(), "a", "b").unwrap() => { name key }
    Mailbox = Self::empty(draw.any()) => { count first pages is_free has_state stuck_since look }
    ActorSnapshot = Self::default() => { state schema version is_live }
    FinishMessages = Self::new(draw.any(), draw.any(), draw.any()) => { state schema delete pure messages }
    FinishedMessage = Self::new(draw.any()) => { result rejected tells forget_all reminders }
    MessageRejection = Self::default() => { reason category }
    ReminderChange = Self::default() => { name message after_ms at within_ms every_ms }
    MessagesFinished = serde_json::from_str(r#"{"outcome": "stale"}"#).unwrap() => { outcome stored warnings }
    FinishOutcome = if draw.any() { Self::Finished } else { Self::Stale } => {}
    PoisonChoice = if draw.any() { Self::Retry } else { Self::Skip } => {}
    ReplayKeepingSteps = Self::new(draw.any()) => { requested_by reason force if_replays }
}
