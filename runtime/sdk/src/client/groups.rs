//! Cancels all work of a group, a name that submissions can carry and that their children inherit.

use super::Client;
use super::overload::ClockTimer;
use super::target::Target;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::retry::cancel_all;
use leasehold_contract::{CancelGroup, EngineResult};
use leasehold_core::ids::Namespace;
use std::sync::Arc;

/// The cancellation of a group, which is not sent yet. Awaiting it returns the number of members that it has cancelled
/// directly.
#[must_use = "nothing is cancelled until it is awaited"]
#[derive(Clone, Debug)]
pub struct CancelAll {
    target: Arc<dyn Target>,
    args: CancelGroup,
    namespace: Option<String>,
}

impl Client {
    /// Cancels all open work of a [group](super::Submission::group), and returns once no member is open.
    ///
    /// Work that you submit or replay after the call has started is not cancelled. Neither are undos and failure
    /// hooks. The returned count leaves out executions that were cancelled indirectly, for example through their
    /// parent.
    ///
    /// A child inherits its group even with `detached`, `spread` or `ordered_by`. A child that sets a different
    /// group counts as a new submit to that group.
    ///
    /// This call writes to every partition, so `cancel` is cheaper if you want to cancel just one execution.
    ///
    /// If the server is down, the call waits up to 90 s and then continues. After an error, call it again.
    ///
    /// A group is a name within a namespace. Call this from outside the group, or the calling task is cancelled
    /// too. Running handlers may need a moment to stop, and undos run afterwards. Undos, `after_failure` tasks and
    /// messages to actors do not inherit the group, and `without_group` keeps a child out. A replayed execution
    /// keeps its group.
    ///
    /// To list the members, search for the tag `leasehold.group`. The search can miss a member that finishes while
    /// you page through the results, so for a complete list, search again after all members have finished.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// client.cancel_all("org-1").reason("the customer has left").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn cancel_all(&self, group: impl Into<String>) -> CancelAll {
        CancelAll { target: self.target.clone(), args: CancelGroup::new(group), namespace: None }
    }
}

impl CancelAll {
    /// Sets the namespace. The default is the namespace to which the API key is confined, or else `default`.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Sets the reason that the members get, in at most 256 bytes.
    pub fn reason(mut self, reason: impl Into<String>) -> Self {
        self.args.reason = Some(reason.into());
        self
    }

    async fn send(mut self) -> EngineResult<u64> {
        self.args.namespace = self.namespace.map(Namespace::try_new).transpose()?;
        cancel_all(self.target.engine(), &ClockTimer(self.target.clock()), self.args, |_| ()).await
    }
}

impl IntoFuture for CancelAll {
    type Output = EngineResult<u64>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.send().boxed()
    }
}
