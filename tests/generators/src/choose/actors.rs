//! Chooses calls on durable actors. A step may stop at any call, so none leaves a message that cannot end by itself.

use super::Chooser;
use crate::call::Call;
use crate::{arguments, ending};
use leasehold_contract as c;
use leasehold_core::ids::{LeaseEpoch, LeaseFence};

const NAME: &str = "cart";

impl Chooser<'_> {
    /// Chooses a message to a new actor, which is cancelled, replayed, claimed and finished.
    pub(super) fn messaging(&self) -> Vec<Call> {
        let (dice, key) = (self.dice, self.key_of_actor());
        let create = arguments::create(dice, self.now, &self.profile.partitions);
        let read = c::ReadActor::new(NAME, &key).in_namespace(create.namespace.clone());
        let execution_id =
            read.address().expect("an address").place(create.execution_id.uuid(), &self.profile.partitions);
        let mailbox = format!(r#""mailbox":{{"name":"{NAME}","key":"{key}","actor":true,"on_failure":"skip"}}"#);
        let create = c::CreateExecution {
            execution_id,
            execution_kind: "cart.add".into(),
            idempotency_key: None,
            policy_json: Some(format!("{{{mailbox}}}").into()),
            delay_until: None,
            ..create
        };
        let (lease_id, attempt_id, lane_id) = (dice.uuid().into(), dice.uuid().into(), create.lane_id.clone());
        let claim = c::IssueGrantAndClaim { execution_id, lane_id, lease_id, attempt_id, lease_duration_ms: 30_000 };
        let fence = LeaseFence { lease_id, lease_epoch: LeaseEpoch(1), attempt_id };
        let mut finish = c::FinishMessages::new(execution_id, fence, dice.one_in(8).then(|| dice.uuid()));
        (finish.state, finish.messages) = (Some(self.state_of_actor()), vec![c::FinishedMessage::new(execution_id)]);
        let (cancel, replay) = (ending::cancel(execution_id), c::ReplayKeepingSteps::new(execution_id));
        // The judges of a program compare results with what was written, so nothing is really erased.
        let mut erase = c::EraseExecutions::new(vec![execution_id]);
        erase.dry_run = true;
        let last = if dice.one_in(3) { erase.into() } else { read.into() };
        vec![create.into(), cancel, replay.into(), claim.into(), finish.into(), last]
    }

    /// Chooses an operator's calls on a new actor, and a message that expires within the step.
    pub(super) fn tending(&self) -> Vec<Call> {
        let (dice, key) = (self.dice, &self.key_of_actor());
        let (mut pause, mut list) = (c::PauseMailbox::new(NAME, key), c::ListActors::default());
        pause.reason = self.maybe_text();
        (list.stuck, list.prefix) = (dice.one_in(2), dice.one_in(2).then(|| "grö".to_owned()));
        list.details = dice.one_in(2);
        let (mut send, mut ask) = (c::SendToActor::new(NAME, key), c::ActorMessage::new("add"));
        (ask.ask, ask.execution_deadline_at) = (true, Some(self.now.plus(1)));
        send.items = vec![c::ActorMessage::new(""), ask];
        vec![
            pause.into(),
            list.into(),
            if dice.one_in(2) {
                c::ResumeMailbox::new(NAME, key).into()
            } else {
                c::DeleteActor::new(NAME, key).into()
            },
            c::PutActor::new(NAME, key, self.state_of_actor()).into(),
            if dice.one_in(2) {
                c::DescribeMailbox::new(NAME, key).into()
            } else {
                c::WatchActor::new(NAME, key).into()
            },
            if dice.one_in(2) { c::CheckMailboxes::default().into() } else { send.into() },
            self.on_many_keys(key),
        ]
    }

    /// Chooses a call that could concern many keys. It changes only the key of its step.
    fn on_many_keys(&self, key: &str) -> Call {
        let dice = self.dice;
        match dice.below(4) {
            0 => c::ExportActors::default().into(),
            1 => {
                let mut import = c::ImportActors::default();
                import.items.push(c::ExportedActor::new(NAME, key, 2, self.state_of_actor()));
                import.overwrite = dice.one_in(2);
                import.into()
            }
            2 => {
                let mut delete = c::DeleteActors::new(NAME);
                delete.dry_run = dice.one_in(2);
                delete.all = delete.dry_run;
                delete.prefix = (!delete.all).then(|| key.to_owned());
                delete.into()
            }
            _ => {
                let mut forget = c::ForgetReminder::new(NAME, "bill");
                forget.key = dice.one_in(2).then(|| key.to_owned());
                forget.all = forget.key.is_none();
                forget.into()
            }
        }
    }

    fn key_of_actor(&self) -> String {
        format!("{}{}", self.dice.pick(&["", "größe/ ", "G"]), self.dice.number())
    }

    fn state_of_actor(&self) -> c::JsonText {
        c::JsonText::new(self.dice.pick(&["{}", r#"{"z":1.10,"a":"世界"}"#, "{\n}", "[]"])).expect("JSON")
    }
}
