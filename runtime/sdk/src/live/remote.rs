//! Calls the exposed methods of live actors through a server, with JSON.

use super::{LiveError, LiveValue};
use crate::{Address, Client, Method};
use leasehold_actors::apps::live::before_call;
use leasehold_contract::{CallLiveActor, EngineError, JsonText, LiveCallOutcome};
use leasehold_core::error::BackendErrorKind;
use std::time::Duration;

/// A call that has not been sent.
pub(super) struct Call {
    client: Client,
    args: CallLiveActor,
    argument: serde_json::Result<Vec<u8>>,
}

impl Call {
    pub fn new<A, I: LiveValue, O>(client: &Client, to: &Address<A>, method: Method<A, I, O>, argument: &I) -> Self {
        let args = CallLiveActor::new(to.name(), to.key(), &*method.into_name());
        Self { client: client.clone(), args, argument: serde_json::to_vec(argument) }
    }

    /// Sends the call and waits for the method's result.
    pub async fn ask<O: LiveValue>(self, timeout: Duration) -> Result<O, LiveError> {
        let result = self.send(Some(timeout)).await?;
        serde_json::from_slice(result.as_ref().map_or(b"null", |json| json.bytes())).map_err(|error| {
            LiveError::Unknown(EngineError::invalid_input(format!("the method's result cannot be read: {error}")))
        })
    }

    /// Sends the call. Without a timeout it is a tell, which waits only until the call is in the actor's mailbox.
    pub async fn send(self, timeout: Option<Duration>) -> Result<Option<JsonText>, LiveError> {
        let Self { client, mut args, argument } = self;
        let unwritable = |error| LiveError::NotRun(EngineError::invalid_input(format!("argument: {error}")));
        args.argument = JsonText::new(argument.map_err(unwritable)?);
        if let Some(timeout) = timeout {
            args = args.asking(timeout);
        }

        // If the caller is a live actor with stored state, commit its changes first. The call must not reveal a change
        // that a crash could still lose.
        if let Some(stored) = before_call() {
            stored.await.map_err(LiveError::NotRun)?;
        }

        let called = client.engine().call_live_actor(args).await.map_err(classify)?;
        match called.outcome {
            LiveCallOutcome::Accepted | LiveCallOutcome::Replied => Ok(called.result),
            LiveCallOutcome::Panicked => Err(LiveError::Panicked(called.reason.unwrap_or_default())),
            _ => Err(LiveError::Failed(called.reason.unwrap_or_default())),
        }
    }
}

/// Classifies an error of the server or the connection by whether the method can have run.
fn classify(error: EngineError) -> LiveError {
    let has_not_run = match error.root() {
        // The request was not sent. One that was sent and got no response is `outcome_unknown`.
        EngineError::Transport { backend: "http", kind, .. } => {
            matches!(kind, BackendErrorKind::Transport | BackendErrorKind::Auth)
        }
        // The server could not check the API key, or lacks the route.
        EngineError::Transport { backend: "keys", .. } | EngineError::Unavailable { .. } => true,
        other => leasehold_actors::apps::live::has_not_run(other),
    };
    if has_not_run { LiveError::NotRun(error) } else { LiveError::Unknown(error) }
}
