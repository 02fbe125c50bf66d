//! Erases the types of a live actor's methods, so that the engine can call them all alike, and defines [`Later`] for a
//! method that replies after it has returned.

use super::{Live, LiveValue};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use leasehold_actors::apps::live::{HookError, LateReply, Payload, Reply};
use std::fmt::{self, Debug, Formatter};

/// A result that a live actor's method produces after it has returned, so that the actor can run other methods meanwhile.
///
/// Return it in place of the method's result `O`. The future runs in its own task, and cannot borrow the actor. To
/// change the state afterwards, let it `tell` the actor.
///
/// ```
/// # use leasehold_sdk::live::{Later, Live};
/// # use leasehold_sdk::Method;
/// # struct Cache { page: Option<String> }
/// # async fn download(_: &str) -> anyhow::Result<String> { Ok(String::new()) }
/// const GET: Method<Cache, String, String> = Method::new("get");
///
/// async fn get(me: &mut Live<Cache>, url: String) -> anyhow::Result<Later<String>> {
///     Ok(match me.page.clone() {
///         Some(page) => Later::ready(page),
///         None => Later::new(async move { Ok(download(&url).await?) }),
///     })
/// }
/// ```
///
/// The future starts once the actor's stored state is durable, and runs to its end even if its asker leaves. For a long
/// poll, use [`Later::cancellable`]. An actor can have 4,096 unfinished calls of methods that return a `Later`.
///
/// It keeps the actor from becoming idle, unless a periodic timer has made the call. It outlives a stop or a move of the
/// actor, and a graceful shutdown waits for it after the stop hooks. If it waits on a channel whose sender is in the
/// actor's state, a move drops that sender, so the caller must ask again.
#[must_use = "return it from the method"]
pub struct Later<O>(Pending<O>);

enum Pending<O> {
    Ready(O),
    Future { result: BoxFuture<'static, Result<O, HookError>>, is_cancellable: bool },
}

impl<O> Later<O> {
    /// Replies with the output of this future.
    pub fn new(result: impl Future<Output = Result<O, HookError>> + Send + 'static) -> Self {
        Self(Pending::Future { result: result.boxed(), is_cancellable: false })
    }

    /// Like [`Self::new`], but drops the future if its asker stops waiting. Use it for a future that only waits.
    pub fn cancellable(result: impl Future<Output = Result<O, HookError>> + Send + 'static) -> Self {
        Self(Pending::Future { result: result.boxed(), is_cancellable: true })
    }

    /// Replies at once, for a method that only sometimes has to wait.
    pub const fn ready(result: O) -> Self {
        Self(Pending::Ready(result))
    }
}

impl<O> Debug for Later<O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Later").finish_non_exhaustive()
    }
}

/// The value that a method with the result `O` returns inside `Ok`.
#[diagnostic::on_unimplemented(
    message = "the function returns `{Self}`, but the result of its `Method` is `{O}`",
    label = "expected a function that returns `Ok` with `{O}` or `Later<{O}>`"
)]
pub trait IntoReply<O> {
    const MAY_BE_LATE: bool;

    fn into_reply(self) -> Reply;
}

impl<O: LiveValue> IntoReply<O> for O {
    const MAY_BE_LATE: bool = false;

    fn into_reply(self) -> Reply {
        Reply::Now(Ok(Box::new(self)))
    }
}

impl<O: LiveValue> IntoReply<O> for Later<O> {
    const MAY_BE_LATE: bool = true;

    fn into_reply(self) -> Reply {
        match self.0 {
            Pending::Ready(result) => Reply::Now(Ok(Box::new(result))),
            Pending::Future { result, is_cancellable } => {
                let result = result.map_ok(|result| Box::new(result) as Payload).boxed();
                Reply::Later(Box::new(LateReply { result, is_cancellable }))
            }
        }
    }
}

/// An `async fn(me: &mut Live<A>, argument: I) -> Result<O, E>`, or the same with [`Later<O>`] in place of `O`.
///
/// `E` is `anyhow::Error`, [`HookError`], `String` or any other error. An error reaches the asker as text, and does not
/// stop the actor. If callers must tell refusals apart, make `O` a `Result` with your own serialisable enum.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be registered as this method",
    note = "write `async fn(me: &mut Live<{A}>, argument: {I}) -> anyhow::Result<{O}>`",
    note = "for a method without an argument, write `(): ()`; for a shared value, call `me.data()`"
)]
pub trait LiveMethodFn<'a, A: 'a, I, O>: Send + Sync + 'static {
    /// Calls the function.
    #[doc(hidden)]
    fn begin(&self, me: &'a mut Live<A>, argument: I) -> BoxFuture<'a, Reply>;

    /// Returns true if the function returns a [`Later`].
    #[doc(hidden)]
    fn may_reply_late(&self) -> bool;
}

#[diagnostic::do_not_recommend]
impl<'a, A: 'a, I, O: 'static, R, E, F, Fut> LiveMethodFn<'a, A, I, O> for F
where
    F: Fn(&'a mut Live<A>, I) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<R, E>> + Send + 'a,
    R: IntoReply<O>,
    E: Into<HookError>,
{
    fn begin(&self, me: &'a mut Live<A>, argument: I) -> BoxFuture<'a, Reply> {
        let reply = |result: Result<R, E>| result.map_or_else(|error| Reply::Now(Err(error.into())), R::into_reply);
        self(me, argument).map(reply).boxed()
    }

    fn may_reply_late(&self) -> bool {
        R::MAY_BE_LATE
    }
}
