//! Checks the calls to durable actors of a [tenant](crate#terms).
//!
//! A message is checked like any other [new work](super::work). A tenant may message and read every actor in its
//! namespace, but may change the state only of its own actors, whose names begin with `NAMESPACE:`. A
//! [read token](crate#terms) shows only the listed fields of one actor's state.

use super::Checked;
use super::work::NewWork;
use crate::caller::{TokenTarget, beyond_token};
use crate::denial::Denial;
use futures::StreamExt;
use leasehold_contract::{
    ActorFeed, ActorMessage, ActorSnapshot, EngineError, EngineResult, Feed, FinishMessages, JsonText, MailboxAddress,
    MessagesFinished, ReadActor, SEND_ITEMS_MAX, SendToActor, SentMessage, SentToActor, WatchActor,
};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::Namespace;
use leasehold_operations::Scope;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

impl Checked {
    /// Restricts a mailbox's address to the caller's namespace, and for a read token to the token's actor.
    pub(super) fn confine_mailbox(&self, name: &str, key: &str, namespace: &mut Option<Namespace>) -> EngineResult<()> {
        if let Some(TokenTarget::Actor(own, _)) = &self.caller.permissions().token_target {
            let namespace = namespace.get_or_insert_with(|| own.namespace.clone());
            if *namespace != own.namespace || name != own.name || key != own.key {
                return Err(beyond_token());
            }
        }
        self.force_namespace(namespace)
    }

    /// Rejects an actor's name, or the kind of one of its messages, unless it begins with `NAMESPACE:`.
    pub(super) fn check_actor(&self, name: &str) -> EngineResult<()> {
        match self.caller.confinement() {
            Some(own) if name.split_once(':').is_none_or(|(prefix, _)| prefix != own.as_str()) => {
                Err(Denial::LaneRefused.error(format!(
                    "the actor {name} does not belong to the namespace {own}; name your own actors {own}:NAME"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Rejects a message in a lane whose workers do not serve its actor. No worker would run it, so it would block the
    /// mailbox.
    ///
    /// The caller's own actors may be in any of its private lanes.
    pub(super) async fn check_receiver(&self, work: NewWork<'_>) -> EngineResult<()> {
        let (Some(own), Some(actor)) = (self.caller.confinement(), work.actor) else { return Ok(()) };
        let lane = work.lane()?;
        let default_lane = MailboxAddress::lane_of(actor)?;
        let is_own = self.check_actor(actor).is_ok();
        // Two cases need no lookup: the caller's own actor in a private lane, and any actor in its default lane.
        if (is_own && self.caller.owns_lane(&lane)) || (lane == default_lane && self.caller.may_use_lane(&lane)) {
            return Ok(());
        }

        // In any other lane, a worker must have declared the actor.
        let state = &self.access.0;
        let mut lanes = state.actor_lanes.of(self.engine(), &*state.clock, actor, &lane).await?;
        // The error below must not reveal another tenant's lane.
        lanes.retain(|one| lane_owner(one).is_none() || self.caller.may_use_lane(one));
        if lanes.contains(&lane) && self.caller.may_use_lane(&lane) {
            return Ok(());
        }

        // Suggest a lane, preferably one that the caller may use.
        let served =
            lanes.iter().find(|one| self.caller.may_use_lane(one)).or_else(|| lanes.first()).unwrap_or(&default_lane);
        let remedy = if self.caller.may_use_lane(served) {
            "send the message in that lane".to_owned()
        } else {
            format!("the API key needs --lane {served}; if you meant one of your own actors, name it {own}:NAME")
        };
        let name = self.caller.name();
        let detail =
            format!("{name} cannot send to {actor} in the lane {lane}; the actor's lane is {served}, so {remedy}");
        Err(Denial::LaneRefused.error(detail))
    }

    /// Checks one message of a confined caller, and adds the caller's budgets and quota to its policy.
    async fn confine_message(&self, actor: &str, item: &mut ActorMessage) -> EngineResult<()> {
        if self.caller.confinement().is_none() {
            return Ok(());
        }
        let lane = item.lane_id.as_ref();
        let priority = item.priority.unwrap_or(0);
        // A message has no parent, so it inherits no budgets.
        let verdict = self
            .confine_new_work(NewWork { lane, priority, actor: Some(actor), inherited: &[] }, &mut item.policy)
            .await;
        verdict.inspect_err(|error| self.access.note_denial(error, &self.caller, "send_to_actor"))
    }

    /// Sends the messages that pass their checks. A denial fails only its own message.
    pub(super) async fn send_to_actor(&self, mut args: SendToActor) -> EngineResult<SentToActor> {
        if args.items.len() > SEND_ITEMS_MAX {
            return Err(EngineError::invalid_input(format!(
                "items: got {} messages, but the limit is {SEND_ITEMS_MAX}; split them over several requests",
                args.items.len()
            )));
        }

        // Check each message, and put only those that pass back into `args`.
        let mut verdicts = Vec::with_capacity(args.items.len());
        for mut item in std::mem::take(&mut args.items) {
            verdicts.push(self.confine_message(&args.name, &mut item).await.map(|()| args.items.push(item)));
        }

        // `watched` ends the call if the caller's credentials are revoked while it waits for results. The engine
        // returns one outcome for each message that has passed, and those are merged with the denials in order.
        let mut stored = self.watched(self.engine().send_to_actor(args)).await?.items.into_iter();
        let mut next = || {
            let mut sent: SentMessage = stored.next().ok_or(EngineError::OutcomeUnknown { op: "send_to_actor" })??;
            // The caller lacks the scope `payloads`, so hide the result. Hide the execution's state too, or an ask
            // would seem to have completed without a result.
            if self.redacts() && (sent.result.is_some() || sent.result_base64.is_some()) {
                sent.public_state = None;
                sent.result = None;
                sent.result_base64 = None;
            }
            EngineResult::Ok(sent)
        };
        Ok(verdicts.into_iter().map(|verdict| verdict.and_then(|()| next())).collect())
    }

    /// Checks that the actor is the caller's own, and checks its tells and reminders as new work.
    pub(super) async fn finish_messages(&self, mut args: FinishMessages) -> EngineResult<MessagesFinished> {
        if args.messages.iter().any(|message| message.requests().next().is_some()) {
            self.caller.require(Scope::Submit, "sending a message with `tell` or setting a reminder")?;
        }

        if self.caller.confinement().is_some() {
            // The call names the first message of the mailbox, whose kind begins with the actor's name.
            let front = self.engine().read_execution_info(args.execution_id).await?;
            let front = front.ok_or_else(EngineError::execution_not_found)?;
            self.check_actor(&front.execution_kind)?;
            // Tells and reminders inherit no lane, priority or budgets from the method, hence the empty defaults.
            for message in &mut args.messages {
                for request in &mut message.tells {
                    self.confine_child(&front, NewWork::default(), request).await?;
                }
                for reminder in &mut message.reminders {
                    if let Some(request) = &mut reminder.message {
                        self.confine_child(&front, NewWork::default(), request).await?;
                    }
                }
            }
        }
        self.engine().finish_messages(args).await
    }

    /// Removes what the caller may not see: the state of a live actor, or the fields that its read token does not list.
    fn shown_state(&self, mut snapshot: ActorSnapshot) -> EngineResult<ActorSnapshot> {
        if snapshot.is_live && self.hides_live_states() {
            return Ok(ActorSnapshot::default());
        }
        if let (Some(TokenTarget::Actor(_, fields)), Some(state)) =
            (&self.caller.permissions().token_target, &snapshot.state)
            && *fields != ["*"]
        {
            // The parser's message could quote a hidden value.
            let corrupt = |_: serde_json::Error| EngineError::corruption("actor", "state", "not a JSON object");
            let mut members: BTreeMap<String, &RawValue> = serde_json::from_slice(state.bytes()).map_err(corrupt)?;
            members.retain(|name, _| fields.contains(name));
            snapshot.state = JsonText::new(serde_json::to_vec(&members).map_err(corrupt)?);
        }
        Ok(snapshot)
    }

    /// Reads an actor's state, without the fields that a read token hides.
    pub(super) async fn read_actor(&self, args: ReadActor) -> EngineResult<ActorSnapshot> {
        self.shown_state(self.engine().read_actor(args).await?)
    }

    /// Streams an actor's states, without the fields that a read token hides. The feed ends if the caller's credentials
    /// expire or are revoked.
    pub(super) async fn watch_actor(&self, args: WatchActor) -> EngineResult<ActorFeed> {
        let states = self.engine().watch_actor(args).await?;
        let checked = self.clone();
        Ok(self.watch().over(Feed::new(states.map(move |snapshot| checked.shown_state(snapshot?)))))
    }
}
