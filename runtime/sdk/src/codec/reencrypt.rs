//! Rewrites actor states and schedules with the current encryption key, so that an old key can be retired. Executions
//! need no rewrite because they expire, but these two never do.
//!
//! A value is *stale* if the codec would now encode it with another key or other *layers*. A layer is one reversible
//! transformation, such as encryption.

use super::encoder::targets;
use super::envelope::Codec;
use super::walk;
use futures::TryStreamExt;
use leasehold_contract::{
    ActorSnapshot, Engine, EngineError, EngineResult, MailboxView, PutActor, PutSchedule, ScheduleAnswer,
};
use leasehold_core::mailbox::STATE_BYTES_MAX;

/// The outcome of `reencrypt`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reencrypted {
    /// The states that were written.
    pub states: u64,
    /// The schedules that were written.
    pub schedules: u64,
    /// The names of the values that keep their old key: a state in use, a declared schedule, a value that cannot be
    /// decoded, or one that was changed during the call.
    pub skipped: Vec<String>,
}

/// Returns 1 for a value that was written, and 0 otherwise. If the value was refused, adds its *place*, such as
/// `schedule default/nightly`, to `skipped`.
fn tally(written: EngineResult<bool>, place: String, skipped: &mut Vec<String>) -> EngineResult<u64> {
    match written {
        Err(error) if error.code() == "invalid_input" => {
            tracing::info!(place, %error, "skipped a value that cannot be re-encrypted");
            skipped.push(place);
            Ok(0)
        }
        written => written.map(u64::from),
    }
}

impl Codec {
    /// Rewrites all stale actor states, and then all stale schedules.
    pub(crate) async fn reencrypt(&self, engine: &dyn Engine) -> EngineResult<Reencrypted> {
        let mut done = Reencrypted::default();
        let mut actors = walk::actors(engine);
        while let Some(actor) = actors.try_next().await? {
            let (place, stored) = walk::state(engine, &actor).await?;
            done.states += tally(self.rewrite_state(engine, actor, stored).await, place, &mut done.skipped)?;
        }

        let mut schedules = walk::schedules(engine);
        while let Some(listed) = schedules.try_next().await? {
            let (place, answer) = walk::definition(engine, listed).await?;
            done.schedules += tally(self.rewrite_schedule(engine, answer).await, place, &mut done.skipped)?;
        }
        Ok(done)
    }

    /// Stores a state again if it was encoded with another key or layer, and returns true if it did. The write is
    /// conditional on the state's version, so it cannot undo a concurrent message.
    async fn rewrite_state(
        &self,
        engine: &dyn Engine,
        actor: MailboxView,
        stored: ActorSnapshot,
    ) -> EngineResult<bool> {
        let (ActorSnapshot { state, schema, version, .. }, is_stale) = self.open_stored(stored).await?;
        let Some(state) = state.filter(|_| is_stale) else { return Ok(false) };

        // Encoding makes a value larger. A codec with an object store moves a large value there, but without one the
        // result must fit the engine's limit.
        if self.size(state.bytes().len()) > STATE_BYTES_MAX {
            return Err(EngineError::invalid_input("the state is too large to be encrypted without a store"));
        }

        // The state's version seeds the salts, so each write gets new ones, and a retry of this write gets the same.
        let state = self.encoder(engine, || version).state(&actor.name, state).await?;
        let mut put = PutActor::new(actor.name, actor.key, state).in_namespace(actor.namespace);
        put.schema = schema;
        put.if_version = version;
        // Replacing the state of a live actor normally stops that actor. This flag keeps it running, since the value is
        // unchanged.
        put.reencrypts = actor.is_live;
        engine.put_actor(put).await.map(|_| true)
    }

    /// Stores a schedule again if one of its payloads was encoded with another key or layer, and returns true if it
    /// did. The write is conditional too, so it cannot undo a concurrent edit or delete.
    async fn rewrite_schedule(&self, engine: &dyn Engine, answer: ScheduleAnswer) -> EngineResult<bool> {
        let ScheduleAnswer { schedule: Some(view), mut execution, mut flow, version, .. } = answer else {
            return Ok(false);
        };
        // Decode the payloads in place. The result is true if any of them was stale.
        if !self.open_targets(targets(execution.as_mut(), flow.as_mut())).await? {
            return Ok(false);
        }
        if view.owner.is_some() {
            return Err(EngineError::invalid_input(
                "this schedule is declared in code; deploy its workers with the new key to re-encrypt it",
            ));
        }

        // Store the same definition again, with newly encoded payloads.
        let mut put = PutSchedule::new(view.name);
        put.namespace = Some(view.namespace);
        put.cron = view.cron;
        put.time_zone = view.time_zone;
        put.every_ms = view.every_ms;
        put.overlap = view.overlap;
        put.replace_unclaimed = view.replace_unclaimed;
        put.catch_up = view.catch_up;
        put.catch_up_window_ms = view.catch_up_window_ms;
        put.jitter_ms = view.jitter_ms;
        put.starts_at = view.starts_at;
        put.ends_at = view.ends_at;
        put.execution = execution;
        put.flow = flow;
        put.if_version = version;
        self.encode_schedules(engine, std::slice::from_mut(&mut put)).await?;
        engine.put_schedule(put).await.map(|_| true)
    }
}
