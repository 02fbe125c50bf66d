//! Runs typed tasks in tests.

use super::skip::Skip;
use super::{KIND, TestNode};
use crate::worker::TaskHandler;
use crate::{TaskDef, TaskError, TaskHandle};
use leasehold_contract::{EngineResult, Reads, SearchExecutions};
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
    /// Returns the inputs of all submitted tasks of this kind, including finished ones. It needs no worker.
    ///
    /// The inputs are sorted by their JSON text, because tasks that are submitted together have no defined order.
    ///
    /// ```
    /// # use leasehold::{TaskDef, testing::TestNode};
    /// const WELCOME: TaskDef<String> = TaskDef::new("welcome");
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> anyhow::Result<()> {
    /// let node = TestNode::start().await;
    /// node.client().submit_task(WELCOME, &"Ann".into()).await?;
    /// assert_eq!(node.enqueued(WELCOME).await, ["Ann"]);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn enqueued<I: DeserializeOwned, O>(&self, task: TaskDef<I, O>) -> Vec<I> {
        let kind = task.kind();
        let payloads = tokio::time::timeout(self.patience, self.payloads(kind)).await;
        let payloads = payloads.unwrap_or_else(|_| panic!("timed out while reading the tasks of {kind:?}"));
        let payloads = payloads.unwrap_or_else(|error| panic!("could not read the tasks of {kind:?}: {error}"));

        let decode = |json: Vec<u8>| {
            let input = serde_json::from_slice(if json.is_empty() { b"null" } else { &json });
            input.unwrap_or_else(|error| panic!("a task of {kind:?} does not have the expected input: {error}"))
        };
        payloads.into_iter().map(decode).collect()
    }

    async fn payloads(&self, kind: &str) -> EngineResult<Vec<Vec<u8>>> {
        self.skipper.empty_inbox().await?;

        let mut search = SearchExecutions { kind: Some(kind.to_owned()), ..SearchExecutions::default() };
        let mut payloads = Vec::new();
        loop {
            let page = self.client().search(search.clone()).await?;
            for found in page.items {
                let stored = self.engine().read_execution_context(found.execution_id).await?;
                payloads.push(self.codec.decode(stored.input_payload).await?.to_vec());
            }
            search.cursor = page.next;
            if search.cursor.is_none() {
                payloads.sort();
                return Ok(payloads);
            }
        }
    }

    /// Skips time as [`Self::outcome`] does, and returns the task's output or its failure.
    ///
    /// ```
    /// # use leasehold::TaskDef;
    /// # use leasehold::testing::TestNode;
    /// # const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
    /// # async fn example(node: TestNode) -> anyhow::Result<()> {
    /// let task = node.client().submit_task(COUNT_WORDS, &"chapter-1.txt".into()).await?;
    /// assert_eq!(node.output(&task).await?, 1200);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn output<O: DeserializeOwned>(&self, task: &TaskHandle<O>) -> Result<O, TaskError> {
        self.skip_or_panic(Skip { until: Some(task.id()), ..Skip::default() }).await;
        task.result(self.patience).await
    }
}
