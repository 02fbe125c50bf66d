//! Runs typed tasks in tests.

use super::skip::Skip;
use super::{KIND, TestNode};
use crate::{TaskDef, TaskError, TaskHandle, TaskHandler};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Runs one task on its own node, and returns its output or its failure. Sleeps and retries take no real time.
///
/// Undos do not run, because they have no handler here. For undos, children or shared data, use a [`TestNode`].
/// No time is skipped while a step's body runs, so a body that hangs takes its whole timeout.
///
/// ```
/// use leasehold::{TaskDef, testing};
///
/// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
///
/// async fn double(number: u64) -> u64 {
///     number * 2
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// assert_eq!(testing::run_task(DOUBLE, double, &21).await, Ok(42));
/// # }
/// ```
pub async fn run_task<I: Serialize, O: DeserializeOwned + 'static, Args>(
    task: TaskDef<I, O>,
    handler: impl TaskHandler<I, O, Args>,
    input: &I,
) -> Result<O, TaskError> {
    let node = TestNode::start().await;
    let worker = node.worker(KIND).task(task, handler);
    worker.start().await.unwrap_or_else(|error| panic!("could not start the worker: {error}"));

    let submitted = node.client().submit_task(task, input).await;
    let handle = submitted.unwrap_or_else(|error| panic!("the submission was rejected: {error}"));
    let output = node.output(&handle).await;
    node.shutdown().await;
    output
}

impl TestNode {
    /// Skips time as [`Self::outcome`] does, and returns the task's output or its failure.
    pub async fn output<O: DeserializeOwned>(&self, task: &TaskHandle<O>) -> Result<O, TaskError> {
        self.insist(Skip { until: Some(task.id()), ..Skip::default() }).await;
        task.result(self.patience).await
    }
}
