//! Defines the error of a call to a live actor.

use leasehold_actors::apps::live::{METHOD_FAILED, has_not_run};
use leasehold_contract::EngineError;
use std::fmt::{self, Display, Formatter};

/// The reason why a call to a live actor has no result. Check [`Self::may_have_run`] before you repeat the call.
///
/// ```
/// # use leasehold_sdk::{HookError, Method};
/// # use leasehold_sdk::live::{LiveActor, LiveContext, LiveHandle};
/// # #[derive(Default)] struct Room { lines: Vec<String> }
/// # impl LiveActor for Room {
/// #     const NAME: &str = "room";
/// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
/// # }
/// # const SAY: Method<Room, String> = Method::new("say");
/// # async fn example(room: LiveHandle<Room>) -> anyhow::Result<()> {
/// match room.ask(SAY, "hello".into()).await {
///     Ok(()) => println!("said"),
///     Err(error) if error.may_have_run() => println!("a retry could say it twice: {error}"),
///     Err(error) => println!("safe to retry: {error}"),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LiveError {
    /// The method has returned an error with this text. The actor keeps running.
    Failed(String),
    /// The method has panicked or has exceeded its `method_timeout`. The text names the actor and the cause.
    Panicked(String),
    /// The method has not run, and never will. The error's `code()` is one of these:
    ///
    /// * `partition_unavailable`: no node took over the key before the timeout, or this node is shutting down.
    /// * `resource_exhausted`: a limit in `ActorOptions` was reached.
    /// * `transport`: the actor's start hook failed, the ask would close a cycle, or the calling actor's state is not stored.
    /// * `invalid_input`: the owner lacks the actor or the method, or cannot decode the argument, or the key is invalid.
    NotRun(EngineError),
    /// The method may have run, fully or partly: the call timed out, a node or a connection failed during it, or the
    /// store refused its changes.
    Unknown(EngineError),
}

impl LiveError {
    /// Returns false only if it is certain that the method did not start, so that a retry cannot run it twice.
    pub const fn may_have_run(&self) -> bool {
        !matches!(self, Self::NotRun(_))
    }

    /// Returns the error for an address whose actor name is not `kind`. Such an address was deserialised, or built with
    /// `Address::named`.
    pub(super) fn wrong_kind(address: &dyn Display, kind: &str) -> Self {
        let detail = format!("the address {address} does not belong to the live actor {kind:?}");
        Self::NotRun(EngineError::invalid_input(detail))
    }

    /// Classifies the engine's error by whether the method can have run. Anything unfamiliar counts as unknown.
    pub(super) fn of(error: EngineError) -> Self {
        match error {
            EngineError::Transport { backend: METHOD_FAILED, message, .. } => Self::Failed(message),
            EngineError::Bug { detail, .. } => Self::Panicked(detail),
            _ if has_not_run(&error) => Self::NotRun(error),
            _ => Self::Unknown(error),
        }
    }
}

impl Display for LiveError {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(text) | Self::Panicked(text) => f.write_str(text),
            Self::NotRun(error) => write!(f, "the call did not run: {error}"),
            Self::Unknown(error) => write!(f, "the call may or may not have run: {error}"),
        }
    }
}

impl std::error::Error for LiveError {}
