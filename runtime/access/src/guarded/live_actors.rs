//! Checks calls to live actors, and hides their stored states from [confined callers](crate#terms).
//!
//! Live actors belong to no namespace, so the table of operations denies all their operations to a confined caller. But
//! their states are stored beside those of durable actors in the namespace `default`, to which a caller may be
//! confined.
//!
//! * Such a caller sees what it would see if the live actor had stored nothing.
//! * It cannot change such a state either. It may change only the actors whose name begins with `default:`, and a live
//!   actor with such a name cannot store a state.

use super::Checked;
use leasehold_contract::{
    ActorExport, ActorPage, CallLiveActor, DescribeMailbox, EngineError, EngineResult, ExportActors, ListActors,
    LiveActorCalled, MailboxView,
};
use leasehold_core::mailbox::Mailbox;
use leasehold_operations::Scope;

impl Checked {
    /// Returns true if the caller must not see the states of live actors.
    pub(super) fn hides_live_states(&self) -> bool {
        self.caller.confinement().is_some()
    }

    /// Refuses an ask before it runs if the caller may not see its reply, because nobody could read that reply later.
    pub(super) async fn call_live_actor(&self, args: CallLiveActor) -> EngineResult<LiveActorCalled> {
        if args.ask {
            self.caller.require(Scope::Payloads, "asking a live actor")?;
        }
        // `during` ends the call if the credentials are revoked meanwhile. The outcome is then reported as unknown,
        // because a denial would claim that the method has not run.
        let called = self.watch().during(self.engine().call_live_actor(args)).await;
        called.unwrap_or(Err(EngineError::OutcomeUnknown { op: "call_live_actor" }))
    }

    pub(super) async fn list_actors(&self, mut args: ListActors) -> EngineResult<ActorPage> {
        args.durable_only |= self.hides_live_states();
        self.engine().list_actors(args).await
    }

    pub(super) async fn export_actors(&self, mut args: ExportActors) -> EngineResult<ActorExport> {
        args.durable_only |= self.hides_live_states();
        self.engine().export_actors(args).await
    }

    pub(super) async fn describe_mailbox(&self, args: DescribeMailbox) -> EngineResult<MailboxView> {
        let address = args.address()?;
        let view = self.engine().describe_mailbox(args).await?;
        Ok(if view.is_live && self.hides_live_states() { MailboxView::of(&Mailbox::empty(address)) } else { view })
    }
}
