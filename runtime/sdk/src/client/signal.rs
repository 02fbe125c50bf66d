//! Sends signals and votes to suspended executions.
//!
//! A signal goes to a waitpoint, and needs that waitpoint's token. A vote approves or rejects. It names the waitpoint
//! by its key, and needs no token.

use super::CREATOR;
use super::Client;
use super::target::Target;
use crate::codec::Role;
use crate::waits::Issued;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{DeliverApproval, DeliverSignal, EngineResult, SignalOutcome, WaitpointName};
use leasehold_core::command::{
    DEFAULT_MAX_SIGNALS_PER_EXECUTION, DEFAULT_SIGNAL_DEDUP_TTL_MS, DEFAULT_SIGNAL_ENCODING,
};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use serde::Serialize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A signal that is not sent yet; await it.
#[must_use = "a signal does nothing until it is awaited"]
#[derive(Clone, Debug)]
pub struct Signal {
    target: Arc<dyn Target>,
    args: DeliverSignal,
    /// The error of the first invalid argument.
    refused: Option<EngineError>,
    /// True once this signal or a clone of it was sent.
    sent: Arc<AtomicBool>,
}

impl Client {
    /// Begins a signal to a waitpoint that [`Wait::telling`](crate::Wait::telling) has passed on. Set its options,
    /// and then await it.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, Issued};
    /// # async fn example(client: Client, waitpoint: Issued) -> anyhow::Result<()> {
    /// client.signal(&waitpoint, "done").json(&"video.mp4").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn signal(&self, to: &Issued, name: impl Into<String>) -> Signal {
        let args = DeliverSignal {
            execution_id: to.execution_id,
            waitpoint_id: to.waitpoint_id,
            signal_id: self.target.entropy().uuid().into(),
            signal_name: name.into(),
            signal_category: String::new(),
            source_type: "client".to_owned(),
            source_identity: CREATOR.to_owned(),
            payload: None,
            payload_encoding: DEFAULT_SIGNAL_ENCODING.to_owned(),
            correlation_id: None,
            idempotency_key: None,
            target_scope: "waitpoint".to_owned(),
            created_at: None,
            dedup_ttl_ms: DEFAULT_SIGNAL_DEDUP_TTL_MS,
            resume_delay_ms: 0,
            max_signals_per_execution: DEFAULT_MAX_SIGNALS_PER_EXECUTION,
            waitpoint_token: to.token.clone(),
        };
        Signal { target: self.target.clone(), args, refused: None, sent: Arc::default() }
    }

    /// Approves a wait that has begun. `key` is the name of the waiting step, or in a quorum the name of the approver.
    ///
    /// It needs no token, so authenticate the person `by` first. A repeat of their vote is a duplicate.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.approve(id, "sign-off", "ann").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `execution_not_found`, `waitpoint_not_found`, and the refusals of [`Signal::send`].
    pub async fn approve(&self, id: ExecutionId, key: &str, by: &str) -> EngineResult<SignalOutcome> {
        vote(&*self.target, id, key, by, "approved").await
    }

    /// Rejects a wait that has begun. The arguments are those of [`Self::approve`].
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.reject(id, "sign-off", "ann").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// As [`Self::approve`].
    pub async fn reject(&self, id: ExecutionId, key: &str, by: &str) -> EngineResult<SignalOutcome> {
        vote(&*self.target, id, key, by, "rejected").await
    }
}

/// Delivers the vote `name` of the person `by` to the waitpoint with this key.
async fn vote(target: &dyn Target, id: ExecutionId, key: &str, by: &str, name: &str) -> EngineResult<SignalOutcome> {
    let lane = target.engine().read_execution_info(id).await?.ok_or_else(EngineError::execution_not_found)?.lane_id;
    let waitpoint = WaitpointName::Key(key.to_owned());
    let signal_id = target.entropy().uuid().into();
    let mut args = DeliverApproval::new(id, lane, waitpoint, signal_id, name, by);
    by.clone_into(&mut args.source_identity);
    target.engine().deliver_approval_signal(args).await
}

impl Signal {
    /// Sets the type and identity of the sender.
    pub fn from(mut self, source_type: impl Into<String>, source_identity: impl Into<String>) -> Self {
        self.args.source_type = source_type.into();
        self.args.source_identity = source_identity.into();
        self
    }

    /// Sets a free label, which the handler reads as [`Answer::category`](crate::Answer::category).
    pub fn category(mut self, category: impl Into<String>) -> Self {
        self.args.signal_category = category.into();
        self
    }

    /// Sets the payload, at most 64 KiB.
    pub fn payload(mut self, payload: impl Into<Bytes>) -> Self {
        self.args.payload = Some(payload.into());
        self
    }

    /// Sets the payload to a value encoded as JSON.
    pub fn json(self, payload: &impl Serialize) -> Self {
        match crate::json::to_vec(payload) {
            Ok(json) => self.payload(json),
            Err(error) => {
                let refused = self.refused.or_else(|| Some(EngineError::invalid_input(format!("payload: {error}"))));
                Self { refused, ..self }
            }
        }
    }

    /// The sender's own reference.
    pub fn correlation_id(mut self, id: impl Into<String>) -> Self {
        self.args.correlation_id = Some(id.into());
        self
    }

    /// Sets an idempotency key, so that sending the signal again with the same key has no further effect.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.args.idempotency_key = Some(key.into());
        self
    }

    /// Delays the handler's next run by this time, if this signal ends the wait.
    pub fn resume_delay(mut self, delay: Duration) -> Self {
        self.args.resume_delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        self
    }

    /// Sends the signal, as awaiting it does, and returns its effect on the wait.
    ///
    /// # Errors
    ///
    /// `invalid_token`, `target_not_signalable`, `waitpoint_closed`,
    /// `signal_limit_exceeded`, `payload_too_large`, or a retryable error during an outage.
    pub async fn send(mut self) -> EngineResult<SignalOutcome> {
        if let Some(refused) = self.refused {
            return Err(refused);
        }
        let mut encoder = self.target.codec().encoder(self.target.engine(), || self.args.signal_id);
        if let Some(new) = encoder.bytes(self.args.payload.as_ref(), Role::Inline).await? {
            self.args.payload = Some(new);
        }

        // Clones share the signal's id, so the engine must look for it if one of them was sent before.
        let is_new = !self.sent.swap(true, Ordering::Relaxed);
        self.target.signal(self.args, is_new).await
    }
}

impl IntoFuture for Signal {
    type Output = EngineResult<SignalOutcome>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.send().boxed()
    }
}
