//! Checks the caller again during long calls and *feeds*, which are streamed responses such as event subscriptions.
//!
//! Two things can change while a call waits. The caller's credentials can expire or be revoked, which a [`Watch`]
//! detects. The execution can also be deleted and its id reused in another namespace. So before any data is returned,
//! the execution is read again to see that it is still the caller's.

use super::Checked;
use crate::watch::Watch;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use leasehold_contract::{
    CancelFlow, CancelFlowOutcome, CancelWait, DescribeLane, Ending, EngineError, EngineResult, EventFeed, Feed,
    FollowExecution, FollowFeed, LaneDescription, StreamFrames, Subscribe, SubscribeCompletion, SubscribeInstanceTags,
    SubscribeLeaseHistory, SubscribeSignalDelivery, TailStream,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use std::time::Duration;

/// The maximum number of feed items that share one check of the execution's namespace.
const ITEMS_AT_ONCE: usize = 64;

/// Implements subscriptions whose feed ends when the caller's credentials expire or are revoked.
macro_rules! subscriptions {
    ($($name:ident($args:ty);)*) => {$(
        pub(super) async fn $name(&self, args: $args) -> EngineResult<EventFeed> {
            Ok(self.watch().over(self.engine().$name(args).await?))
        }
    )*};
}

impl Checked {
    /// Returns a watch that notices when the caller's credentials expire or are revoked.
    pub(super) fn watch(&self) -> Watch {
        Watch::new(&self.access, &self.caller)
    }

    /// Awaits a call, but drops it and fails if the caller's credentials expire or are revoked first.
    pub(super) async fn watched<T>(&self, call: BoxFuture<'_, EngineResult<T>>) -> EngineResult<T> {
        // Without an API key or an expiry, the credentials cannot become invalid.
        if self.caller.credential().is_none() && self.caller.expires_at().is_none() {
            return call.await;
        }
        self.watch().during(call).await?
    }

    /// Fails if the id now belongs to another namespace's execution, from which the data just read may have come.
    async fn check_still_own(&self, id: ExecutionId) -> EngineResult<()> {
        if self.caller.is_restricted() && self.ownership(id).await?.is_foreign() {
            return Err(EngineError::execution_not_found());
        }
        Ok(())
    }

    subscriptions! {
        subscribe_events(Subscribe);
        subscribe_lease_history(SubscribeLeaseHistory);
        subscribe_completion(SubscribeCompletion);
        subscribe_signal_delivery(SubscribeSignalDelivery);
        subscribe_instance_tags(SubscribeInstanceTags);
    }

    /// Checks the execution's namespace after each batch of items. The engine reads an item only when the caller asks
    /// for it, and by then the id may have been reused.
    pub(super) async fn follow_execution(&self, args: FollowExecution) -> EngineResult<FollowFeed> {
        let id = args.execution_id;
        let mut feed = self.engine().follow_execution(args).await?;
        if self.caller.is_restricted() {
            let batches =
                stream::unfold(Some((self.clone(), feed.ready_chunks(ITEMS_AT_ONCE))), move |open| async move {
                    let (checked, mut batches) = open?;
                    let items = batches.next().await?;
                    Some(match checked.check_still_own(id).await {
                        Ok(()) => (items, Some((checked, batches))),
                        Err(error) => (vec![Err(error)], None),
                    })
                });
            feed = Feed::new(batches.flat_map(stream::iter));
        }
        Ok(self.watch().over(feed))
    }

    pub(super) async fn tail_stream(&self, args: TailStream) -> EngineResult<StreamFrames> {
        let id = args.execution_id;
        let frames = self.watched(self.engine().tail_stream(args)).await?;
        self.check_still_own(id).await.map(|()| frames)
    }

    pub(super) async fn wait_terminal(&self, id: ExecutionId, max_wait: Duration) -> EngineResult<Option<PublicState>> {
        self.watched(self.engine().wait_terminal(id, max_wait)).await
    }

    pub(super) async fn wait_result(&self, id: ExecutionId, max_wait: Duration) -> EngineResult<Option<Ending>> {
        let ending = self.watched(self.engine().wait_result(id, max_wait)).await?;
        self.check_still_own(id).await.map(|()| ending)
    }

    pub(super) async fn describe_lane(&self, args: DescribeLane) -> EngineResult<LaneDescription> {
        self.watched(self.engine().describe_lane(args)).await
    }

    pub(super) async fn cancel_flow(&self, args: CancelFlow, wait: CancelWait) -> EngineResult<CancelFlowOutcome> {
        self.watched(self.engine().cancel_flow(args, wait)).await
    }
}
