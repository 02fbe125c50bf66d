//! Gives the client its methods for workflows: it sends them messages, and lists their journals.

use super::Client;
use super::overload::retrying;
use super::target::Target;
use crate::codec::Role;
use crate::steps::is_fallback_marker;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::{ListSteps, MessageSent, SendMessage, StepEntry};
use serde::Serialize;
use std::sync::Arc;

/// A message that is not sent yet; await it.
#[must_use = "a message does nothing until it is awaited"]
#[derive(Clone, Debug)]
pub struct Message {
    target: Arc<dyn Target>,
    args: EngineResult<SendMessage>,
}

impl Client {
    /// Returns a message for [`Steps::receive`](crate::Steps::receive), with a value of at most 64 KiB as JSON.
    ///
    /// The execution keeps it until a step takes it. One that has ended refuses it with `execution_not_active`.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.send(id, "paid", &4900).idempotency_key("payment-1").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn send(&self, id: ExecutionId, topic: impl Into<String>, value: &(impl Serialize + ?Sized)) -> Message {
        let json = crate::json::to_vec(value).map_err(|error| EngineError::invalid_input(format!("value: {error}")));
        Message { target: self.target.clone(), args: json.map(|json| SendMessage::new(id, topic).with_value(json)) }
    }

    /// Returns an execution's whole journal, without the entries that a restart has deleted. `list_steps` of the
    /// engine returns one page.
    ///
    /// Workers store an internal marker before a step that follows a failed or dropped one. Those markers are left out,
    /// so the entries' positions (`seq`) can have gaps.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// for entry in client.steps(id).await? {
    ///     println!("{} {:?}", entry.seq, entry.name);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn steps(&self, id: ExecutionId) -> EngineResult<Vec<StepEntry>> {
        let mut args = ListSteps::new(id);
        let mut entries = Vec::new();
        loop {
            let page = self.engine().list_steps(args).await?;
            let is_marker = |entry: &StepEntry| entry.name.as_deref().is_some_and(is_fallback_marker);
            entries.extend(page.items.into_iter().filter(|entry| !is_marker(entry)));
            args.after = page.next;
            if page.next.is_none() {
                self.target.codec().open_entries(&mut entries).await?;
                self.target.codec().open_undos(&mut entries).await?;
                return Ok(entries);
            }
        }
    }
}

impl Message {
    /// Sets an idempotency key. For as long as the execution exists, a later message with the same key is a duplicate,
    /// and is not delivered.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        if let Ok(args) = &mut self.args {
            args.idempotency_key = Some(key.into());
        }
        self
    }
}

impl IntoFuture for Message {
    type Output = EngineResult<MessageSent>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        async move {
            let target = self.target;
            let mut args = self.args?;
            let mut encoder = target.codec().encoder(target.engine(), || target.entropy().uuid());
            encoder.json(&mut args.value, Role::Value).await?;
            retrying(&*target, || target.engine().send_message(args.clone())).await
        }
        .boxed()
    }
}
