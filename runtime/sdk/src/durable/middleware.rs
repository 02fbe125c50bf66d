//! Runs an actor method inside a worker's middleware, which sees the method's result but not its other changes.

use super::me::{Changes, unstorable};
use crate::worker::{Call, Middleware, Next};
use futures::future::{BoxFuture, FutureExt};
use leasehold_core::steps::JsonText;
use leasehold_fleet::HandlerOutcome;
use std::sync::Arc;

/// Returns the method's changes only if both the method and the middleware succeed.
pub(super) async fn wrap(
    middleware: Middleware,
    call: Call,
    method: impl FnOnce(Arc<Call>) -> BoxFuture<'static, Result<Changes, HandlerOutcome>> + Send + 'static,
) -> Result<Changes, HandlerOutcome> {
    let id = call.task.claimed.execution_id;
    // The changes bypass the middleware through this channel.
    let (sender, mut receiver) = tokio::sync::oneshot::channel();
    let into_outcome = |ended: Result<Changes, HandlerOutcome>| match ended {
        Ok(changes) => {
            let result = changes.message.result.as_ref().map(|json| json.bytes().clone());
            // The receiver is gone only if the middleware has already returned without this result.
            drop(sender.send(changes));
            HandlerOutcome::Complete(result)
        }
        Err(outcome) => outcome,
    };

    let inner = Next::new(|call| method(Arc::new(call)).map(into_outcome).boxed());
    let result = match middleware.around(call, inner).await {
        HandlerOutcome::Complete(result) => result,
        outcome => return Err(outcome),
    };

    // A middleware may complete a message whose method has failed or has not run.
    let mut changes = receiver.try_recv().unwrap_or_else(|_| Changes::none(id));
    let not_json = || unstorable("a middleware returned a result that is not JSON; wrap it in Json".to_owned());
    changes.message.result = result.map(|bytes| JsonText::new(bytes).ok_or_else(not_json)).transpose()?;
    Ok(changes)
}
