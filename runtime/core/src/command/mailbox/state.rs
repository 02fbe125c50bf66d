//! Reads, stores and removes the state of an actor.
//!
//! A durable actor's state is one JSON object. Its `version` is an id that changes with each write, by which a change
//! that is based on an outdated state is refused. Its `schema` is the application's number for the state's layout.

use super::open;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::envelope::differs_only_beside;
use crate::error::{EngineError, ValidationKind};
use crate::log::Notice;
use crate::mailbox::{
    ActorSnapshot, ActorState, Mailbox, MailboxAddress, MailboxPolicy, STATE_BYTES_MAX, StateChangedAt,
};
use crate::record::RecordKind;
use crate::steps::JsonText;
use crate::time::TimestampMs;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use uuid::Uuid;

pub(super) fn read(view: &mut View<'_>, address: &MailboxAddress) -> ActorSnapshot {
    ActorSnapshot::of(view.named(&address.record_key(RecordKind::ActorState)).as_deref())
}

impl Mailbox {
    /// Validates and stages a new state. Logs a warning event when it grows past half of the size limit.
    pub(super) fn store(
        &mut self,
        view: &mut View<'_>,
        json: &JsonText,
        (schema, version): (Option<u32>, Uuid),
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        let address = self.address.clone();
        let bytes = json.bytes().len();
        if bytes > STATE_BYTES_MAX {
            let detail = format!(
                "the state of {address} would have {bytes} bytes, but the limit is {STATE_BYTES_MAX}, \
                 so the old state was kept; remove old entries, or spread the state over more actor keys"
            );
            return Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail));
        }
        if json.bytes().first() != Some(&b'{') || schema == Some(0) {
            return Err(EngineError::invalid_input(
                "state: expected a JSON object, and a schema version of 1 or higher",
            ));
        }

        let old = view.named::<ActorState>(&address.record_key(RecordKind::ActorState));
        let old_bytes = old.as_ref().map_or(0, |old| old.json.bytes().len());
        if (old_bytes..bytes).contains(&(STATE_BYTES_MAX / 2)) {
            let MailboxAddress { namespace, name, key } = address.clone();
            view.notify(now, Notice::ActorStateLarge { namespace, name, key, bytes: bytes as u64 });
        }

        let schema = schema.or(old.as_ref().map(|old| old.schema)).unwrap_or(1);
        let mut extensions = old.map_or_default(|old| old.extensions.clone());
        extensions.set(&StateChangedAt(now))?;
        view.put_named(ActorState { address, version: version.as_u128(), schema, json: json.clone(), extensions });
        self.has_state = true;
        Ok(())
    }

    pub(super) fn remove_state(&mut self, view: &mut View<'_>) {
        if std::mem::take(&mut self.has_state) {
            view.set(self.address.record_key(RecordKind::ActorState), None);
        }
    }
}

/// Refuses a change by somebody who has not seen the present state.
fn check_version(view: &mut View<'_>, address: &MailboxAddress, expected: Option<Uuid>) -> Result<(), EngineError> {
    let found = match read(view, address).version {
        version if version == expected => return Ok(()),
        Some(version) => format!("the version {version}"),
        None => "no state".to_owned(),
    };
    Err(EngineError::invalid_input(format!("if_version: {address} now has {found}; read it again")))
}

/// Reads a mailbox through its partition's owner. Like any response, it is sent once all that it read is durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
    /// True to read its state too.
    pub with_state: bool,
}

/// The outcome of [`ReadMailbox`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActorRecords {
    /// The mailbox, which may be empty.
    pub mailbox: Arc<Mailbox>,
    /// The state, if it was asked for.
    pub stored: ActorSnapshot,
    /// The time of that state's last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<TimestampMs>,
}

impl PartitionRule for ReadMailbox {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<ActorRecords, Halt> {
        let view = &mut view.view;
        let key = self.address.record_key(RecordKind::ActorState);
        let state = self.with_state.then(|| view.named::<ActorState>(&key)).flatten();
        let mailbox = Arc::new(open(view, &self.address));
        Ok(ActorRecords {
            stored: ActorSnapshot { is_live: mailbox.is_live(), ..ActorSnapshot::of(state.as_deref()) },
            mailbox,
            changed_at: state.and_then(|state| state.changed_at()),
        })
    }
}

/// Replaces a state for an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EditActor {
    /// The actor.
    pub address: MailboxAddress,
    /// The new state.
    pub state: JsonText,
    /// Its schema, unless that stays.
    pub schema: Option<u32>,
    /// The version that it replaces, if there is a state.
    pub if_version: Option<Uuid>,
    /// The new version.
    pub version: Uuid,
    /// True to edit even though a method has started.
    pub force: bool,
    /// True if the state is a live actor's. An existing record must agree.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_live: bool,
    /// True if only the encoding of the state changes, so that a live actor's instance may go on writing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reencrypts: bool,
}

impl PartitionRule for EditActor {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<ActorSnapshot, Halt> {
        let view = &mut view.view;
        let address = &self.address;
        // Called only to validate the actor's name and key.
        MailboxPolicy::actor(&address.name, &address.key).address(&address.namespace)?;
        let mut mailbox = open(view, address);
        // A live actor has a claim, which says which of its instances may write the state (see `live.rs`).
        let mut claim = if self.is_live {
            Some(mailbox.claim()?)
        } else {
            mailbox.check_durable("state of a durable actor")?;
            None
        };
        check_version(view, address, self.if_version)?;

        if let Some(front) = mailbox.front().filter(|_| !self.force).and_then(|id| view.find_execution(id))
            && (front.lease.is_some() || front.journal()?.is_some_and(|journal| journal.has_steps))
        {
            let detail = format!(
                "the message {} has already started with the current state; \
                 pause {address} and let the message finish, or use force",
                front.id
            );
            return Err(EngineError::invalid_input(detail).into());
        }
        // A codec keeps the real state under `$leasehold`, and may put readable copies of some fields beside it.
        if read(view, address).state.is_some_and(|old| differs_only_beside(old.bytes(), self.state.bytes())) {
            let detail = "state: the fields next to `$leasehold` are only copies, so editing them has no effect; \
                          send the whole decoded state through a client or a profile that has the codec";
            return Err(EngineError::invalid_input(detail).into());
        }

        let old_version = mailbox.version(view);
        // An edit makes the next write of a live actor's instance fail. Re-encrypting does not, because it gives the
        // new version the token that the instance already has.
        match &mut claim {
            Some(claim) if self.reencrypts => claim.alias = (self.version.as_u128(), claim.token(old_version)),
            Some(claim) => claim.fence_out(old_version),
            None => {}
        }
        mailbox.store(view, &self.state, (self.schema, self.version), on.context.now)?;
        mailbox.set_claim(view, claim, on.context.now)?;
        mailbox.close(view, on.context.now)?;
        Ok(ActorSnapshot { is_live: self.is_live, ..read(view, address) })
    }
}

/// Removes the state, the reminders, the pause and a live actor's claim from a mailbox without messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveActor {
    /// The actor.
    pub address: MailboxAddress,
    /// The version that it removes, if there is a state.
    pub if_version: Option<Uuid>,
}

impl PartitionRule for RemoveActor {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let address = &self.address;
        let mut mailbox = open(view, address);
        check_version(view, address, self.if_version)?;
        if mailbox.count > 0 {
            let detail = format!(
                "{address} has open messages ({}); wait for them to finish, or cancel them first",
                mailbox.count
            );
            return Err(EngineError::invalid_input(detail).into());
        }

        mailbox.remove_state(view);
        mailbox.set_claim(view, None, on.context.now)?;
        mailbox.forget(view, on.context, None)?;
        mailbox.resume(view, on.context.now);
        Ok(mailbox.close(view, on.context.now)?)
    }
}
