//! Runs a `TaskDef` as a child. These methods wrap `spawn`, `call` and `all`, so that the compiler checks the types of
//! the child's input and output.

use super::{Branch, Child, Spawned, StepFailed, StepFuture, StepName, Steps};
use crate::TaskDef;
use futures::FutureExt;
use leasehold_core::ids::ExecutionId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

impl Steps {
    /// Runs a task as a child, exactly once, and returns its output. The worker's slot is free during the wait.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let words = steps.call_task("count", COUNT_WORDS, &"chapter-1.txt".into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn call_task<I: Serialize, O: DeserializeOwned + 'static>(
        &self,
        name: impl Into<StepName>,
        task: TaskDef<I, O>,
        input: &I,
    ) -> StepFuture<O> {
        self.call(name, task.child(input))
    }

    /// Starts a task as a child, as [`Self::spawn`] does, without waiting for its output.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # use std::time::Duration;
    /// # const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let child = steps.spawn_task("count", COUNT_WORDS, &"chapter-1.txt".into());
    /// steps.sleep("pause", Duration::from_mins(1)).await?; // the child runs meanwhile
    /// let words = child.result().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn spawn_task<I: Serialize, O>(
        &self,
        name: impl Into<StepName>,
        task: TaskDef<I, O>,
        input: &I,
    ) -> SpawnedTask<O> {
        self.spawn_task_with(name, task, input, |child| child)
    }

    /// Acts as [`Self::spawn_task`], with further options for this child, as in `|child| child.fair_key(tenant)`.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// steps.spawn_task_with("receipt", MAIL, &"ann@example.com".into(), |child| child.detached()).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn spawn_task_with<I: Serialize, O>(
        &self,
        name: impl Into<StepName>,
        task: TaskDef<I, O>,
        input: &I,
        options: impl FnOnce(Child) -> Child,
    ) -> SpawnedTask<O> {
        SpawnedTask { child: self.spawn(name, options(task.child(input))), output: PhantomData }
    }

    /// Waits for every child, and returns their outputs in order. It reports failures as [`Self::all`] does.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
    /// # async fn example(steps: Steps, files: Vec<String>) -> anyhow::Result<()> {
    /// let children = files.iter().map(|file| steps.spawn_task(("count", file), COUNT_WORDS, file));
    /// let words: u64 = steps.all_tasks(children).await?.iter().sum();
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn all_tasks<O: DeserializeOwned + Send + 'static>(
        &self,
        children: impl IntoIterator<Item = SpawnedTask<O>>,
    ) -> StepFuture<Vec<O>> {
        self.all(children.into_iter().map(|task| task.child))
    }
}

/// A child whose output is `O`. Awaiting it waits until the child exists, and [`Self::result`] until it ends.
///
/// ```
/// # use leasehold_sdk::{HandlerError, Steps, TaskDef};
/// const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
///
/// async fn count_all(urls: Vec<String>, steps: Steps) -> Result<u64, HandlerError> {
///     let mut children = Vec::new();
///     for (index, url) in urls.iter().enumerate() {
///         children.push(steps.spawn_task(format!("page-{index}"), COUNT_WORDS, url));
///     }
///     Ok(steps.all_tasks(children).await?.iter().sum())
/// }
/// ```
pub struct SpawnedTask<O> {
    child: Spawned,
    output: PhantomData<fn() -> O>,
}

impl<O> SpawnedTask<O> {
    /// Returns the child's id, once the child exists.
    pub fn id(&self) -> StepFuture<ExecutionId> {
        self.child.id()
    }

    /// Waits for the child's output.
    pub fn result(&self) -> StepFuture<O>
    where
        O: DeserializeOwned + 'static,
    {
        self.child.result()
    }
}

impl<O: 'static> IntoFuture for SpawnedTask<O> {
    type Output = Result<Self, StepFailed>;
    type IntoFuture = StepFuture<Self>;

    fn into_future(self) -> Self::IntoFuture {
        self.id().map(|id| id.map(|_| self)).boxed()
    }
}

impl<O> From<&SpawnedTask<O>> for Branch {
    fn from(task: &SpawnedTask<O>) -> Self {
        Self::from(&task.child)
    }
}

impl<O> From<SpawnedTask<O>> for Branch {
    fn from(task: SpawnedTask<O>) -> Self {
        Self::from(task.child)
    }
}

impl<O> Clone for SpawnedTask<O> {
    fn clone(&self) -> Self {
        Self { child: self.child.clone(), output: PhantomData }
    }
}

impl<O> std::fmt::Debug for SpawnedTask<O> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.child.fmt(f)
    }
}
