//! Confines durable actors: their messages are creates, and their states belong to the prefix of their names.

use super::Checked;
use super::work::Work;
use crate::caller::{Opened, beyond_token};
use crate::denial::Denial;
use futures::StreamExt;
use leasehold_contract::{
    ActorFeed, ActorMessage, ActorSnapshot, EngineError, EngineResult, Feed, FinishMessages, JsonText,
    MessagesFinished, ReadActor, SEND_ITEMS_MAX, SendToActor, SentMessage, SentToActor, WatchActor,
};
use leasehold_core::ids::Namespace;
use leasehold_operations::Scope;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

impl Checked {
    pub(super) fn confine_mailbox(&self, name: &str, key: &str, namespace: &mut Option<Namespace>) -> EngineResult<()> {
        if let Some(Opened::Actor(own, _)) = &self.caller.terms().opened {
            let namespace = namespace.get_or_insert_with(|| own.namespace.clone());
            if *namespace != own.namespace || name != own.name || key != own.key {
                return Err(beyond_token());
            }
        }
        self.force_namespace(namespace)
    }

    /// Refuses an actor whose name, or the kind of whose message, lacks the prefix of the caller's lanes.
    pub(super) fn check_actor(&self, name: &str) -> EngineResult<()> {
        match self.caller.confinement() {
            Some(own) if name.split_once(':').is_none_or(|(prefix, _)| prefix != own.as_str()) => {
                Err(Denial::LaneRefused.error(format!(
                    "{name} is no actor of {own}; name your own actors {own}:NAME, and send to others in a shared lane \
                     that the key got by --lane"
                )))
            }
            _ => Ok(()),
        }
    }

    fn confine_message(&self, actor: &str, item: &mut ActorMessage) -> EngineResult<()> {
        if self.caller.confinement().is_none() {
            return Ok(());
        }
        let (lane, priority) = (item.lane_id.as_ref(), item.priority.unwrap_or(0));
        let verdict = self.admit(Work { lane, priority, actor: Some(actor), inherited: &[] }, &mut item.policy);
        verdict.inspect_err(|error| self.access.note(error, &self.caller, "send_to_actor"))
    }

    /// A denial is the outcome of its item. Without `payloads` an ask shows no end, which would read as no result.
    pub(super) async fn send_to_actor(&self, mut args: SendToActor) -> EngineResult<SentToActor> {
        if args.items.len() > SEND_ITEMS_MAX {
            return Err(EngineError::invalid_input(format!("items: {}, at most {SEND_ITEMS_MAX}", args.items.len())));
        }
        let mut verdicts = Vec::with_capacity(args.items.len());
        for mut item in std::mem::take(&mut args.items) {
            verdicts.push(self.confine_message(&args.name, &mut item).map(|()| args.items.push(item)));
        }
        let mut stored = self.watched(self.engine().send_to_actor(args)).await?.items.into_iter();
        let mut next = || {
            let mut sent: SentMessage = stored.next().ok_or(EngineError::OutcomeUnknown { op: "send_to_actor" })??;
            if self.redacts() && (sent.result.is_some() || sent.result_base64.is_some()) {
                (sent.public_state, sent.result, sent.result_base64) = (None, None, None);
            }
            EngineResult::Ok(sent)
        };
        Ok(verdicts.into_iter().map(|verdict| verdict.and_then(|()| next())).collect())
    }

    pub(super) async fn finish_messages(&self, mut args: FinishMessages) -> EngineResult<MessagesFinished> {
        if args.messages.iter().any(|message| message.requests().next().is_some()) {
            self.caller.require(Scope::Submit, "a tell or a reminder")?;
        }
        if self.caller.confinement().is_some() {
            let front = self.engine().read_execution_info(args.execution_id).await?;
            let front = front.ok_or_else(EngineError::execution_not_found)?;
            self.check_actor(&front.execution_kind)?;
            for message in &mut args.messages {
                let reminded = message.reminders.iter_mut().filter_map(|reminder| reminder.message.as_mut());
                for request in message.tells.iter_mut().chain(reminded) {
                    self.confine_child(&front, Work::default(), request)?;
                }
            }
        }
        self.engine().finish_messages(args).await
    }

    /// Keeps the members of a state that a read token lists.
    fn shown_state(&self, mut snapshot: ActorSnapshot) -> EngineResult<ActorSnapshot> {
        if let (Some(Opened::Actor(_, fields)), Some(state)) = (&self.caller.terms().opened, &snapshot.state)
            && *fields != ["*"]
        {
            // The parser's message could quote a hidden value.
            let corrupt = |_: serde_json::Error| EngineError::corruption("actor", "state", "no JSON object");
            let mut members: BTreeMap<String, &RawValue> = serde_json::from_slice(state.bytes()).map_err(corrupt)?;
            members.retain(|name, _| fields.contains(name));
            snapshot.state = JsonText::new(serde_json::to_vec(&members).map_err(corrupt)?);
        }
        Ok(snapshot)
    }

    pub(super) async fn read_actor(&self, args: ReadActor) -> EngineResult<ActorSnapshot> {
        self.shown_state(self.engine().read_actor(args).await?)
    }

    pub(super) async fn watch_actor(&self, args: WatchActor) -> EngineResult<ActorFeed> {
        let (states, checked) = (self.engine().watch_actor(args).await?, self.clone());
        Ok(self.watch().over(Feed::new(states.map(move |snapshot| checked.shown_state(snapshot?)))))
    }
}
