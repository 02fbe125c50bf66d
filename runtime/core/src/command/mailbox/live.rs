//! Loads and writes the stored state of a live actor, so that only the newest instance of the actor can change it.
//!
//! The state is stored like a durable actor's, with a mailbox that takes no messages. That mailbox has a [`LiveClaim`],
//! the right to write, which is unrelated to a worker's claim. It has two guards:
//!
//! - The `fence` is a number that orders the instances. A load is refused if one with a higher fence came first.
//! - The *token* works like a compare-and-swap. Each load and each write sets a new token, and a write must name the
//!   one that it replaces. So after a load, the writes of all earlier instances fail.
//!
//! A load therefore stores the claim even if there is no state, because an earlier instance may not have stored
//! anything yet. A claim without a state expires, so that a key which stores nothing leaves no record.

use super::state::read;
use super::{LookAtMailbox, open};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::mailbox::{ActorSnapshot, EMPTY_CLAIM_MS, LiveClaim, Mailbox, MailboxAddress, MailboxPolicy};
use crate::record::{RecordKey, RecordKind, StoredCommand, Timer};
use crate::steps::JsonText;
use crate::time::TimestampMs;
use crate::view::View;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

impl Mailbox {
    /// Refuses something that only a durable actor supports, if this is the record of a live actor.
    pub(super) fn check_durable(&self, what: &str) -> Result<(), EngineError> {
        if !self.is_live() {
            return Ok(());
        }
        Err(EngineError::invalid_input(format!(
            "{} belongs to a live actor, so it takes no {what}; use another name, or delete the live actor's state",
            self.address
        )))
    }

    /// Returns the claim, which is new for a mailbox without a record. Refuses the mailbox of a durable actor.
    pub(super) fn claim(&self) -> Result<LiveClaim, EngineError> {
        let address = &self.address;
        match self.extensions.get()? {
            Some(claim) => Ok(claim),
            None if self.is_empty() => Ok(LiveClaim::default()),
            None => Err(EngineError::invalid_input(format!(
                "{address} belongs to a durable actor, so a live actor cannot store its state there; \
                 give the live actor another name, or delete the durable actor"
            ))),
        }
    }

    /// Sets or removes the claim. While there is no state, a timer makes the claim expire.
    pub(super) fn set_claim(
        &mut self,
        view: &mut View<'_>,
        mut claim: Option<LiveClaim>,
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        let old = self.expires_at();
        let new = (claim.is_some() && !self.has_state).then(|| now.plus(EMPTY_CLAIM_MS));
        if let Some(at) = old.filter(|_| old != new) {
            view.cancel_timer(at, &self.timer_name(""));
        }
        if let Some(at) = new.filter(|_| old != new) {
            let look = StoredCommand::of(&LookAtMailbox { address: self.address.clone() })?;
            view.set_timer(Timer::new(at, &self.timer_name(""), look));
        }

        if let Some(claim) = &mut claim {
            claim.expires_at = new;
        }
        self.extensions.keep(claim.as_ref())
    }
}

/// Returns the keys of a mailbox and its state, so that one read of the store loads both.
fn keys_of(address: &MailboxAddress) -> Vec<RecordKey> {
    vec![address.record_key(RecordKind::Mailbox), address.record_key(RecordKind::ActorState)]
}

/// Returns the state of a live actor to a new instance, and refuses all further writes of earlier instances.
///
/// The outcome is `None` if an instance with a higher fence has loaded the state already.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoadLiveState {
    /// The actor.
    pub address: MailboxAddress,
    /// The fence of the instance.
    pub fence: u64,
    /// The token that the instance's first write replaces. Each try needs a new one, or a delayed try could make an
    /// applied write valid again.
    pub token: Uuid,
}

impl PartitionRule for LoadLiveState {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn keys(&self) -> Vec<RecordKey> {
        keys_of(&self.address)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Option<ActorSnapshot>, Halt> {
        let view = &mut view.view;
        let address = &self.address;
        // Called only to validate the actor's name and key.
        MailboxPolicy::actor(&address.name, &address.key).address(&address.namespace)?;
        let mut mailbox = open(view, address);
        let mut claim = mailbox.claim()?;
        if claim.fence > self.fence {
            return Ok(None);
        }

        let version = mailbox.version(view);
        claim.fence_out(version);
        claim.fence = self.fence;
        // The token is normally the state's version. A load leaves the state as it is, so `alias` gives that version a
        // new token.
        claim.alias = (version, self.token.as_u128());
        mailbox.set_claim(view, Some(claim), on.context.now)?;
        mailbox.close(view, on.context.now)?;
        Ok(Some(ActorSnapshot { is_live: true, ..read(view, address) }))
    }
}

/// Stores or removes the state of a live actor. It can be repeated, and is applied at most once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteLiveState {
    /// The actor.
    pub address: MailboxAddress,
    /// The fence of the instance.
    pub fence: u64,
    /// The token of the instance's load, or of its last write.
    pub replaces: Uuid,
    /// The new token, which is also the version of the new state.
    pub token: Uuid,
    /// The new state; `None` removes it.
    pub state: Option<JsonText>,
    /// Its schema.
    pub schema: u32,
    /// True if no other instance can have loaded the state since. If the claim is gone, the write then creates it anew.
    pub may_renew: bool,
}

/// The outcome of [`WriteLiveState`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LiveWrite {
    /// This try or an earlier one has applied the write.
    Applied,
    /// A later instance or an operator came first. No try has applied the write, and none will.
    Refused,
    /// The instance is fenced out, and the record no longer shows whether an earlier try applied the write.
    Untraceable,
    /// The claim has expired or was deleted, and `may_renew` is false.
    Unclaimed,
}

impl PartitionRule for WriteLiveState {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn keys(&self) -> Vec<RecordKey> {
        keys_of(&self.address)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<LiveWrite, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let replaces = self.replaces.as_u128();
        let token = self.token.as_u128();
        let mut mailbox = open(view, &self.address);
        let mut claim = mailbox.claim()?;

        let current = claim.token(mailbox.version(view));
        if !mailbox.is_live() {
            // The claim has expired or was deleted.
            if !self.may_renew {
                return Ok(LiveWrite::Unclaimed);
            }
            claim.fence = self.fence;
        } else if current == token || claim.replaced.contains(&token) {
            // This is a retry: the write's token is current, or was current until a load or an edit replaced it.
            return Ok(LiveWrite::Applied);
        } else if current != replaces {
            // Somebody else has set the token. If they replaced the one that this write names, the write cannot have
            // been applied. `replaced` keeps only the last few tokens, so otherwise that is unknown.
            return Ok(if claim.replaced.contains(&replaces) { LiveWrite::Refused } else { LiveWrite::Untraceable });
        }

        if let Some(state) = &self.state {
            mailbox.store(view, state, (Some(self.schema), self.token), now)?;
        } else {
            mailbox.remove_state(view);
            // Without a state the version is 0, so the claim has to hold the token.
            claim.alias = (0, token);
        }
        mailbox.set_claim(view, Some(claim), now)?;
        mailbox.close(view, now)?;
        Ok(LiveWrite::Applied)
    }
}
