//! Defines [`Steps`], the argument through which a handler calls steps, and the size check for the values that steps
//! store. Other modules add the methods for each kind of step.

use super::failed::StepFailed;
use super::names::StepName;
use super::site::{Shared, Site};
use super::state::Stop;
use crate::codec::Codec;
use crate::worker::{Call, FromCall, HandlerError, IntoOutcome, Rejection, category};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_core::backoff::FailureClass;
use leasehold_core::steps::VALUE_BYTES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::panic::Location;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Makes a handler a durable workflow: the result of each step is stored under its name.
///
/// After a wait or a crash, the handler runs again from its first line, and finished steps return their stored
/// results. So put every side effect into a step. The [module](super) has the rules.
///
/// ```
/// # use leasehold_sdk::Steps;
/// # use std::time::Duration;
/// # async fn send_mail(_: &str, _idempotency_key: String) -> anyhow::Result<()> { Ok(()) }
/// async fn trial(address: String, steps: Steps) -> anyhow::Result<String> {
///     steps.run("welcome", |step| send_mail(&address, step.idempotency_key())).retries(10).await?;
///
///     // Your application sends this message with `client.send(task.id(), "paid", &plan)`.
///     let plan: Option<String> = steps.receive_within("payment", "paid", Duration::from_hours(14 * 24)).await?;
///     Ok(plan.unwrap_or_else(|| "free".to_owned()))
/// }
/// ```
#[derive(Clone)]
pub struct Steps {
    /// The state of the current run, which all clones and scopes share.
    pub(super) run: Arc<Shared>,
    /// The prefix of step names: the id of each enclosing [`Self::scope`], followed by a slash.
    pub(super) prefix: String,
}

impl FromCall for Steps {
    const TAKES_STEPS: bool = true;

    fn from_call(call: &Call) -> Result<Self, Rejection> {
        let run = call.steps.clone().ok_or_else(|| Rejection {
            reason: "an extractor that contains Steps must set FromCall::TAKES_STEPS".to_owned(),
            category: category::STEP_MISUSED,
            class: FailureClass::Permanent,
        })?;
        run.is_taken.store(true, Ordering::Relaxed);
        Ok(Self { run, prefix: String::new() })
    }
}

impl Steps {
    /// Returns a `Steps` that puts `id` and a slash before the name of each step. Use it in a loop or a shared
    /// function, so that its steps get unique names.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(steps: Steps, addresses: Vec<String>) -> anyhow::Result<()> {
    /// for address in &addresses {
    ///     steps.scope(address).call_task("mail", MAIL, address).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn scope(&self, id: impl Display) -> Self {
        Self { run: self.run.clone(), prefix: format!("{}{id}/", self.prefix) }
    }

    /// Returns the value of the last [`Self::restart`], or none before the first.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let month: u32 = steps.carried().await?.unwrap_or(1);
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn carried<T: DeserializeOwned + 'static>(&self) -> BoxFuture<'static, Result<Option<T>, StepFailed>> {
        let site = self.unnamed("carried");
        async move {
            let Some(value) = site.until(|state| Ok(state.journal.carried.clone())).await? else { return Ok(None) };
            site.decode(Some(value), "keep the type compatible with values from earlier restarts").await.map(Some)
        }
        .boxed()
    }

    /// Runs the handler again from its first line, with an empty journal and this value as [`Self::carried`].
    ///
    /// The future never returns, so write `return steps.restart(&value).await;`. Messages that no step has received yet
    /// stay in the journal. Open children become detached, and the undos of earlier steps are discarded.
    ///
    /// Steps get new idempotency keys, and the retry count is reset. The journal keeps every entry from the oldest
    /// untaken message on.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # use std::time::Duration;
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// async fn subscription(address: String, steps: Steps) -> anyhow::Result<()> {
    ///     let month: u32 = steps.carried().await?.unwrap_or(1);
    ///     steps.call_task("invoice", MAIL, &address).await?;
    ///     steps.sleep("month", Duration::from_hours(30 * 24)).await?;
    ///     steps.restart(&(month + 1)).await
    /// }
    /// ```
    #[track_caller]
    pub fn restart<T: 'static>(&self, carried: &impl Serialize) -> BoxFuture<'static, T> {
        let site = self.unnamed("restart");
        site.forbid_in_method(
            "an actor method cannot restart; keep the value in the state, and send the actor a message with Me::tell",
        );
        let stop = match encode(carried, &self.run.context.codec) {
            Ok(value) => Stop::Restart(value),
            Err(reason) => {
                let error = HandlerError::permanent(format!("restart: {reason}"));
                Stop::Report(error.with_category(category::STEP_REFUSED).into_outcome())
            }
        };
        async move {
            // `until` checks that the call comes from the handler's own task, and that the run is not already ending.
            if site.until(|_| Ok(())).await.is_ok() {
                site.run.state().stop(stop);
            }
            std::future::pending().await
        }
        .boxed()
    }

    /// Begins the call of a step: prefixes its name with the scopes, and reserves that name for this run.
    #[track_caller]
    pub(super) fn site(&self, name: StepName) -> Site {
        let mut name = name.0;
        name.insert_str(0, &self.prefix);
        let site = self.unnamed(&name);
        site.claim(&site.name);
        site
    }

    /// Begins a call that stores nothing under a name. Its warnings and errors show `label` as the step's name.
    #[track_caller]
    pub(super) fn unnamed(&self, label: &str) -> Site {
        Site { run: self.run.clone(), name: label.into(), line: Location::caller() }
    }
}

/// Encodes a value for an entry, or returns the reason why it cannot be stored.
pub(super) fn encode(value: &impl Serialize, codec: &Codec) -> Result<Bytes, String> {
    // This inner function is not generic, so it is compiled once and not for each type of value.
    fn checked(json: serde_json::Result<Vec<u8>>, codec: &Codec) -> Result<Bytes, String> {
        let json = json.map_err(|error| format!("the value cannot be serialized as JSON: {error}"))?;
        check_size("the value", codec.size(json.len())).map(|()| json.into())
    }
    checked(crate::json::to_vec(value), codec)
}

/// Applies the engine's limit before sending. A server may hang up on a large body instead of refusing it.
pub(super) fn check_size(subject: &str, bytes: usize) -> Result<(), String> {
    if bytes > VALUE_BYTES_MAX {
        let remedy = "store it elsewhere and pass a reference";
        return Err(format!(
            "payload_too_large: {subject} is {bytes} bytes, but the limit is {VALUE_BYTES_MAX}; {remedy}"
        ));
    }
    Ok(())
}

impl std::fmt::Debug for Steps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let execution = self.run.context.execution_id();
        f.debug_struct("Steps").field("execution", &execution).field("scope", &self.prefix).finish_non_exhaustive()
    }
}
