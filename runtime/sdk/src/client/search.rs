//! Finds and explains executions, and changes many at once.

use super::Client;
use super::overload::retrying;
use leasehold_contract::{
    ApprovalPage, BULK_WAIT_MS_MAX, BulkReport, DescribeBulk, EngineError, EngineResult, ExplainExecution, Explanation,
    FindExecution, FoundExecution, ListApprovals, SearchExecutions, SearchPage, StartBulk,
};
use leasehold_core::ids::ExecutionId;

impl Client {
    /// Returns a page of matching executions, newest first. A page can be empty, so continue until `next` is
    /// `None`.
    ///
    /// `lane` and `kind` accept comma-separated lists. To find a name that contains a comma, pass it alone. A list
    /// of lanes is limited to 64 bytes.
    ///
    /// The `error` filter stops matching a failure once the execution succeeds, is cancelled or is replayed. After
    /// a retry has started, the filter matches only the error's message, not its category.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::contract::SearchExecutions;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let search = SearchExecutions { tag: Some("shop.order=A-1".into()), ..SearchExecutions::default() };
    /// for found in client.search(search).await?.items {
    ///     println!("{} is {}", found.execution_id, found.state);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn search(&self, search: SearchExecutions) -> EngineResult<SearchPage> {
        retrying(&*self.target, || self.engine().search_executions(search.clone())).await
    }

    /// Returns the execution that holds a key. It does not find the key of a message or of an ordered execution.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, FindExecution};
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// if let Some(order) = client.find(FindExecution::new("order:A-1")).await? {
    ///     client.send(order.execution_id, "paid", &4900).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn find(&self, key: FindExecution) -> EngineResult<Option<FoundExecution>> {
        match self.engine().find_execution(key).await {
            Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns everything that keeps an execution from running, and warnings about what you may need to clean up.
    ///
    /// If a blocker is a quota, its `changes_at` is the earliest time at which the execution could start. The
    /// response lists at most ten dependencies, ten waiting steps and ten failed undos. It knows the tasks and
    /// slots of a worker only if that worker has registered.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// for blocker in client.explain(id).await?.blockers {
    ///     println!("{}", blocker.cause);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn explain(&self, id: ExecutionId) -> EngineResult<Explanation> {
        self.engine().explain_execution(ExplainExecution::new(id)).await
    }

    /// Returns a page of the executions that are waiting for an approval or an operator's review.
    ///
    /// Reviews come first, including waits that timed out with the action `escalate`. Approvals follow in order of
    /// their deadline, and those without a deadline come last. Each call reads all suspended executions, up to
    /// 100,000.
    ///
    /// `waiting_for` names the approvers who can still vote, by the keys of their waitpoints. Use one of those
    /// names as the `approver` filter. The waitpoints' secret tokens are never included.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::contract::ListApprovals;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let for_ann = ListApprovals { approver: Some("ann".into()), ..ListApprovals::default() };
    /// let first_page = client.approvals(for_ann).await?.items;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn approvals(&self, list: ListApprovals) -> EngineResult<ApprovalPage> {
        self.engine().list_approvals(list).await
    }

    /// Starts a bulk job and waits for its report. The job continues if you drop the future.
    ///
    /// With `dry_run`, the call only counts the matches, and scans at most 10,000 executions. To count more, pass
    /// the response's `next` as the filter's `cursor`, and add up the counts.
    ///
    /// Up to 16 bulk jobs can run at once. If the server crashes while two of them match the same execution, one
    /// may report its change to that execution as skipped, or set the priority twice. If the server crashes during
    /// the job, a rejected change to a flow member may be counted twice.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::contract::{BulkAction, BulkFilter, StartBulk};
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let failed = BulkFilter { state: Some("failed".into()), kind: Some("mail".into()), ..BulkFilter::default() };
    /// let report = client.bulk(StartBulk::new(BulkAction::Replay, failed)).await?;
    /// println!("replayed {} of {}", report.changed, report.matched);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn bulk(&self, job: StartBulk) -> EngineResult<BulkReport> {
        let mut report = self.engine().start_bulk(job).await?;
        while report.state.is_open() {
            let wait = DescribeBulk { bulk_id: report.bulk_id, wait_ms: Some(BULK_WAIT_MS_MAX) };
            report = self.engine().describe_bulk(wait).await?;
        }
        Ok(report)
    }
}
