//! Starts a worker in the background, on an embedded node or for a server.

use super::builder::Source;
use super::{Worker, WorkerBuilder};
use leasehold_contract::EngineResult;
#[cfg(feature = "engine")]
use {super::extract::Origin, super::handler::Handlers, std::sync::Arc};

impl WorkerBuilder {
    /// Starts the worker, which claims at once. The worker of a server first waits until that server is reachable.
    ///
    /// If the server later rejects the worker, as for a wrong token, the worker logs that and stops. `run`
    /// returns that error instead.
    ///
    /// ```
    /// # use leasehold_sdk::{TaskDef, WorkerBuilder};
    /// # use std::time::Duration;
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn mail(_: String) {}
    /// # async fn example(builder: WorkerBuilder) -> anyhow::Result<()> {
    /// let worker = builder.task(MAIL, mail).start().await?;
    /// worker.drain(Duration::from_secs(15)).await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` or `invalid_capabilities` for an invalid option, `unavailable` if the node is not running, and
    /// `server_too_old` if the server is of an earlier release than this SDK.
    pub async fn start(self) -> EngineResult<Worker> {
        match self.source.clone() {
            #[cfg(feature = "engine")]
            Source::Node(engine) => {
                let handler = |handlers: Arc<Handlers>| {
                    Arc::new(move |task, context| handlers.run(task, Origin::Local(context))) as _
                };
                let plan = self.plan(&engine)?;
                // A live actor on this node then refuses to store its state unless it was given a codec too.
                if plan.handlers.codec.is_set() {
                    engine.note_worker_codec();
                }
                let (worker, declaring) = plan.start(&engine, handler).await?;
                // Keep declaring the worker's schedules in the background until the fleet ends.
                declaring.spawn(engine, worker.fleet().clone());
                Ok(worker)
            }
            #[cfg(feature = "remote")]
            Source::Server(addresses) => crate::remote::start(self, addresses).await,
        }
    }
}
