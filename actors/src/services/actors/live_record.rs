//! Loads and writes the stored state of one instance of a live actor, from any node.
//!
//! Only the latest [instance](crate::apps::live) of a key may write. So a load stores a *claim* in the record, with the
//! instance's epoch and a random token, which fences out all earlier instances. Each write names the current token, and
//! replaces it with a new one. A claim without a state expires after `EMPTY_CLAIM_MS`, so that a key which stores
//! nothing leaves no record.
//!
//! The rules that do this are `LoadLiveState` and `WriteLiveState`. This module repeats them until it knows their
//! outcome. Both go through the partition's actor, so an instance whose key has moved writes through the new owner.

use crate::apps::live::Inputs;
use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use crate::write::router::unserved;
use leasehold_backend::Backoff;
use leasehold_contract::{ActorSnapshot, EngineError, EngineResult, JsonText, MailboxAddress};
use leasehold_core::command::{LiveWrite, LoadLiveState, WriteLiveState};
use leasehold_core::mailbox::EMPTY_CLAIM_MS;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use uuid::Uuid;

const OP: &str = "store_state";
/// The pauses between two tries.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
/// For this long after a write began, a later instance's claim cannot have been both made and expired.
const RECENT: Duration = Duration::from_millis(EMPTY_CLAIM_MS / 2);

/// The record of a live actor, as one instance sees it.
pub struct LiveRecord {
    engine: Arc<EngineHandle>,
    term: OwnershipTerm,
    address: MailboxAddress,
    /// The token of the load, or of the last write.
    token: Uuid,
    has_state: bool,
}

impl std::fmt::Debug for LiveRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("LiveRecord").field(&self.address).finish()
    }
}

impl LiveRecord {
    /// Returns the record of an instance of this kind. It must be [loaded](Self::load) before it is written.
    pub fn new(inputs: &Inputs, kind: &str) -> Self {
        Self {
            engine: inputs.shared_engine(),
            term: inputs.term().clone(),
            address: MailboxAddress::of_live(kind, inputs.context().key()),
            token: Uuid::nil(),
            has_state: false,
        }
    }

    /// Returns the instance's node.
    pub const fn engine(&self) -> &Arc<EngineHandle> {
        &self.engine
    }

    /// Fences out all earlier instances, and returns the state with every write that they have committed.
    ///
    /// # Errors
    ///
    /// `invalid_input` if the address is invalid or a durable actor's, or if another node has taken the key over.
    pub async fn load(&mut self) -> EngineResult<ActorSnapshot> {
        super::live::check_name(&self.address.name).map_err(EngineError::invalid_input)?;
        let attempt = || async {
            if !self.is_unrivalled() {
                return Err(self.rivalled());
            }
            let token = self.engine.env.entropy.uuid();
            let load = LoadLiveState { address: self.address.clone(), fence: self.term.epoch, token };
            Ok((token, self.engine.router.submit(load).await?.ok_or_else(|| self.fenced_out())?))
        };
        let (token, stored) = self.keep_trying(attempt).await?;
        self.token = token;
        self.has_state = stored.state.is_some();
        Ok(stored)
    }

    /// Stores a state, or removes it, exactly once. Waits through outages and failovers.
    ///
    /// # Errors
    ///
    /// `invalid_input` if the write was refused. `outcome_unknown` if the node has ended, or if the instance was fenced
    /// out so long ago that the record no longer shows whether an earlier try was applied.
    pub async fn write(&mut self, state: Option<JsonText>, schema: u32) -> EngineResult<()> {
        let env = &self.engine.env;
        let began = env.clock.monotonic();
        let token = env.entropy.uuid();
        let tries = AtomicU32::new(0);
        // Only a claim without a state expires. That may apply if nothing is stored, or if this write is a deletion,
        // which an earlier try may have applied.
        let may_have_expired = !self.has_state || state.is_none();

        let attempt = || async {
            tries.fetch_add(1, Ordering::Relaxed);
            // A missing claim may be renewed only if it must have been this instance's own. After a move, the next
            // instance may have run and deleted its state while this write was being retried.
            let is_recent = || self.term.holds() || env.clock.monotonic() < began + RECENT;
            let write = WriteLiveState {
                address: self.address.clone(),
                fence: self.term.epoch,
                replaces: self.token,
                token,
                state: state.clone(),
                schema,
                may_renew: may_have_expired && self.is_unrivalled() && is_recent(),
            };
            match self.engine.router.submit(write).await? {
                LiveWrite::Unclaimed if may_have_expired => Err(self.rivalled()),
                outcome => Ok(outcome),
            }
        };
        match self.keep_trying(attempt).await {
            Ok(LiveWrite::Applied) => {}
            Ok(LiveWrite::Refused) => return Err(self.fenced_out()),
            // The last try was not applied, but an earlier one may have been.
            _ if tries.into_inner() > 1 => return Err(EngineError::OutcomeUnknown { op: OP }),
            Ok(LiveWrite::Untraceable | LiveWrite::Unclaimed) => return Err(self.fenced_out()),
            Err(error) => return Err(error),
        }

        self.token = token;
        self.has_state = state.is_some();
        Ok(())
    }

    /// Repeats a call for as long as it fails because of an outage, a failover or overload.
    ///
    /// # Errors
    ///
    /// Any other error of the call, and `outcome_unknown` once the node has ended.
    pub async fn keep_trying<T, F: Future<Output = EngineResult<T>>>(&self, call: impl Fn() -> F) -> EngineResult<T> {
        let env = &self.engine.env;
        let tries = async {
            let mut pauses = PAUSES;
            loop {
                match call().await {
                    Err(error) if may_pass(&error) => {
                        tracing::debug!(actor = %self.address, %error, "a live actor is waiting for its stored state");
                    }
                    outcome => return outcome,
                }
                env.clock.sleep(pauses.next_pause()).await;
            }
        };
        env.terms.node_ended.unless(tries).await.unwrap_or(Err(EngineError::OutcomeUnknown { op: OP }))
    }

    /// Returns true if no later instance can have started: this node owns the key, or has handed it over to a node
    /// that waits for this instance.
    fn is_unrivalled(&self) -> bool {
        self.term.has_kept_lease()
    }

    /// Returns the error while a later instance may exist. It is final only once the ownership term has ended.
    fn rivalled(&self) -> EngineError {
        if self.term.ended.is_set() { self.fenced_out() } else { unserved(self.term.partition) }
    }

    fn fenced_out(&self) -> EngineError {
        EngineError::invalid_input(format!(
            "this instance of {} may no longer store its state, because a later instance or an operator has taken over",
            self.address
        ))
    }
}

/// Returns true if waiting may help. That includes every failure of the store, which an operator can repair.
fn may_pass(error: &EngineError) -> bool {
    error.is_retryable()
        || matches!(
            error.root(),
            EngineError::Timeout { .. } | EngineError::Transport { .. } | EngineError::Unavailable { .. }
        )
}

impl EngineHandle {
    /// Records that a worker of this node has a codec.
    #[doc(hidden)]
    pub fn note_worker_codec(&self) {
        self.node.has_worker_codec.store(true, Ordering::Relaxed);
    }

    /// Returns true if a worker of this node has had a codec.
    #[doc(hidden)]
    pub fn has_worker_codec(&self) -> bool {
        self.node.has_worker_codec.load(Ordering::Relaxed)
    }
}
