//! Wraps a handler's context, so that every value passes through the worker's codec.
//!
//! The SDK reaches the fleet only through [`Coded`]. Values are encoded on their way to the engine, and decoded on
//! their way back. Large values are transferred to and from the codec's object storage, which is "the store" here.

use crate::codec::{Codec, Role, unreadable};
use leasehold_contract::{
    AppendFrameOutcome, EngineResult, FinishMessages, Frame, MessagesFinished, NewEntry, StepPage, StepPark,
    StepsWritten,
};
use leasehold_core::command::{REASON_BYTES_MAX, fitted};
use leasehold_core::envelope::WAITS;
use leasehold_core::stream::StreamMode;
use leasehold_fleet::{HandlerContext, HandlerOutcome};
use std::ops::Deref;
use std::sync::Once;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The pause before encoding is retried, as when the store is down.
const ENCODE_RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The interval at which a cancelled task that waits for the store checks whether it still has its lease.
const LEASE_CHECK_PAUSE: Duration = Duration::from_millis(250);

tokio::task_local! {
    /// The task on whose behalf the current transfer runs. `codec::hedging` reports stalls to it.
    pub(crate) static TRANSFERRING: Coded;
}

/// A handler's context with its codec. Methods that carry values shadow those of [`HandlerContext`], and all others are
/// reached through `Deref`.
#[derive(Clone, Debug)]
pub(crate) struct Coded {
    pub plain: HandlerContext,
    pub codec: Codec,
}

impl Deref for Coded {
    type Target = HandlerContext;

    fn deref(&self) -> &HandlerContext {
        &self.plain
    }
}

impl Coded {
    /// Returns the cancellation token, for the SDK's own use. `HandlerContext::token` would also record that the
    /// handler watches it, and may therefore stop early.
    pub fn token(&self) -> &CancellationToken {
        self.plain.internal_token()
    }

    /// Logs why the task is waiting for its codec, and stores the reason as its progress message, which
    /// `leasehold explain` shows.
    pub async fn show(&self, reason: &str) {
        let execution = self.execution_id();
        tracing::warn!(%execution, reason, "a task is waiting for its codec to encode or decode a value");
        self.note(reason).await;
    }

    /// Stores the reason why the task is waiting for its codec. An empty `report` says that the wait is over.
    pub async fn note(&self, report: &str) {
        let message = fitted(&format!("{WAITS}{report}"), REASON_BYTES_MAX);
        if let Err(error) = self.progress(None, Some(message)).await {
            tracing::debug!(execution = %self.execution_id(), %error, "could not report the codec's status");
        }
    }

    /// Ends the run if the lease was lost while a large value was read.
    pub async fn leave_if_lost(&self) {
        if self.codec.is_set() && self.is_lease_lost() {
            match self.leave().await {}
        }
    }

    /// Runs a transfer, and fails it once the lease is lost. Writes of steps do not use this, because a step must be
    /// stored even after a cancel, so that its undo can run.
    pub async fn while_leased<T, F: Future<Output = EngineResult<T>>>(
        &self,
        transfer: impl FnOnce() -> F,
    ) -> EngineResult<T> {
        if !self.codec.has_store() {
            return transfer().await;
        }
        tokio::select! {
            biased;
            done = self.watched(transfer) => done,
            () = Box::pin(self.lease_lost()) => Err(unreadable("the lease has ended")),
        }
    }

    /// Runs a transfer with [`TRANSFERRING`] set, so that its stalls are reported and do not count toward the timeout.
    async fn watched<F: Future>(&self, transfer: impl FnOnce() -> F) -> F::Output {
        if !self.codec.has_store() {
            return transfer().await;
        }
        Box::pin(TRANSFERRING.scope(self.clone(), transfer())).await
    }

    /// Returns once the lease is lost.
    async fn lease_lost(&self) {
        // A shutdown cancels the token too, and the lease then still holds.
        self.token().cancelled().await;
        while !self.is_lease_lost() {
            self.engine().clock().sleep(LEASE_CHECK_PAUSE).await;
        }
    }

    /// Retries `encode` while the lease lasts. Giving the task back would repeat the work that produced the value.
    async fn retry_encoding<T, F: Future<Output = EngineResult<T>>>(&self, encode: impl Fn() -> F) -> EngineResult<T> {
        let mut is_shown = false;
        loop {
            let error = match encode().await {
                Err(error) if !self.is_lease_lost() => error,
                done => {
                    if is_shown {
                        Box::pin(self.note("")).await;
                    }
                    return done;
                }
            };

            if !std::mem::replace(&mut is_shown, true) {
                Box::pin(self.show(&error.to_string())).await;
            }
            // The pause does not count toward the attempt's timeout.
            self.losing_time(self.engine().clock().sleep(ENCODE_RETRY_PAUSE)).await;
        }
    }

    /// Encodes new journal entries. The lease and the journal's known length (`seen`) seed the encoding, so a retry of
    /// the write sends the same bytes.
    async fn encode_entries(&self, seen: u64, entries: &[NewEntry]) -> EngineResult<Vec<NewEntry>> {
        let encode = || {
            self.codec
                .encoder(self.engine().engine(), || (self.fence(), seen))
                .entries(self.execution_id(), entries.to_vec())
        };
        self.retry_encoding(|| self.watched(encode)).await
    }

    /// Encodes and writes journal entries, and decodes the response. `seen` is the journal's length as this run knows
    /// it.
    pub async fn write_steps(
        &self,
        seen: u64,
        entries: &[NewEntry],
        park: Option<StepPark>,
    ) -> EngineResult<StepsWritten> {
        let entries = self.encode_entries(seen, entries).await?;
        let mut written = self.plain.write_steps(seen, entries, park).await?;

        // The write has succeeded, so a failure to decode its response must not fail it. The run gets that error when
        // it reads the missing entries.
        if self.watched(|| self.codec.open_entries(&mut written.items)).await.is_err() {
            written.items.clear();
        }
        Ok(written)
    }

    /// Stores the results of steps that ended after a cancellation or a timeout, and keeps the lease meanwhile.
    pub async fn linger(&self, seen: u64, entries: Vec<NewEntry>) -> EngineResult<()> {
        let entries = self.encode_entries(seen, &entries).await?;
        self.plain.linger(seen, entries).await
    }

    pub async fn list_steps(&self, after: u64) -> EngineResult<StepPage> {
        let mut page = self.plain.list_steps(after).await?;
        self.while_leased(|| self.codec.open_entries(&mut page.items)).await?;
        Ok(page)
    }

    /// Encodes and appends output to the execution's stream. Summaries cannot be encrypted, so they are emptied if the
    /// codec hides them.
    pub async fn append_frames(&self, mut frames: Vec<Frame>) -> EngineResult<AppendFrameOutcome> {
        static WARNED: Once = Once::new();
        for frame in frames.iter_mut().filter(|frame| frame.mode == StreamMode::Summary && self.codec.hides_summaries())
        {
            WARNED.call_once(|| {
                tracing::warn!("summaries cannot be encrypted, so they stay empty; Codec::plain_summaries stores them");
            });
            *frame = Frame::summary(&serde_json::json!({}));
        }

        self.codec.encoder(self.engine().engine(), || self.engine().entropy().uuid()).frames(&mut frames)?;
        self.plain.append_frames(frames).await
    }

    /// Encodes and stores the results and the new state of an actor's messages.
    pub async fn finish_messages(&self, args: &FinishMessages) -> EngineResult<MessagesFinished> {
        self.note_return();
        let actor = self.actor().map_or("", |actor| actor.name.as_str());
        let encode = || self.codec.encoder(self.engine().engine(), || self.fence()).finish(actor, args.clone());
        let args = self.retry_encoding(|| self.while_leased(encode)).await?;

        let mut answer = self.plain.finish_messages(&args).await?;
        if let Some(newer) = answer.stored.take() {
            // If the newer state cannot be decoded, the task is given back, and its next claim reports the error.
            answer.stored = self.while_leased(|| self.codec.open_state(newer)).await.ok();
        }
        Ok(answer)
    }

    /// Encodes the result or the failure reason of a handler. `Err` is the message of a panic, which is encoded too and
    /// then resumed, so that the fleet sees a panic.
    pub async fn conclude(&self, ended: Result<HandlerOutcome, String>) -> HandlerOutcome {
        self.note_return();
        let encode = || async {
            let mut encoder = self.codec.encoder(self.engine().engine(), || self.fence());
            let mut ended = ended.clone();
            match &mut ended {
                Ok(HandlerOutcome::Complete(result)) => {
                    if let Some(new) = encoder.bytes(result.as_ref(), Role::Value).await? {
                        *result = Some(new);
                    }
                }
                Ok(HandlerOutcome::Fail { reason, .. }) | Err(reason) => encoder.reason(reason)?,
                Ok(_) => {}
            }
            EngineResult::Ok(ended)
        };

        match self.retry_encoding(|| self.while_leased(encode)).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(panic)) => std::panic::resume_unwind(Box::new(panic)),
            // The lease was lost, so nothing can be reported.
            Err(_) => match self.leave().await {},
        }
    }
}
