//! Stops a fleet's claims while the actor that handles one of its task kinds is not running.

use crate::Host;
use crate::context::HandlerContext;
use crate::pool::Pool;
use futures::future::BoxFuture;
use std::convert::Infallible;
use std::sync::Arc;

impl<H: Host + ?Sized> HandlerContext<H> {
    /// Returns this task to its queue without using a retry. The fleet is unhealthy until `restarted` completes.
    #[doc(hidden)]
    pub async fn requeue_until(&self, restarted: BoxFuture<'static, ()>) -> Infallible {
        halt_until(self.pool.clone(), self.lease.kind.to_string(), restarted);
        self.lease.pausing.leave().await
    }
}

fn halt_until(pool: Arc<Pool>, kind: String, restarted: BoxFuture<'static, ()>) {
    if !pool.lock().awaited_actors.insert(kind.clone()) {
        return;
    }
    pool.halt(|halts| halts.missing_actors += 1);

    let worker = pool.options.worker_instance_id.clone();
    tracing::error!(
        %worker,
        kind,
        "the actor for this task kind is not running, so the worker has stopped claiming tasks; restart the actor, \
         and register it with ActorHandler::resolving"
    );
    pool.host.fleet_failed(&pool.options, &format!("the actor for the task kind {kind:?} is not running"));

    // `restarted` calls the application's code.
    pool.application.clone().spawn(async move {
        if pool.over.run_until_cancelled(restarted).await.is_some() {
            tracing::info!(%worker, kind, "the actor for this task kind is running again");
            pool.lock().awaited_actors.remove(&kind);
            pool.halt(|halts| halts.missing_actors -= 1);
        }
    });
}
