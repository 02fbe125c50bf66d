//! Finds and explains executions, and changes many at once.

use super::overload::retrying;
use leasehold_contract::{
    ApprovalPage, BULK_WAIT_MS_MAX, Bulk, BulkReport, DescribeBulk, EngineError, EngineResult, ExplainExecution,
    Explanation, FindExecution, FoundExecution, ListApprovals, Looking, SearchExecutions, SearchPage, StartBulk,
};
use leasehold_core::ids::ExecutionId;

both_clients!(
    impl Clients {
        /// Returns a page of the executions that match, newest first. Only an absent `next` marks the end.
        pub async fn search(&self, search: SearchExecutions) -> EngineResult<SearchPage> {
            retrying(&*self.target, || self.engine().search_executions(search.clone())).await
        }

        /// Returns the execution that holds a key. It does not find the key of a message or of an ordered execution.
        pub async fn find(&self, key: FindExecution) -> EngineResult<Option<FoundExecution>> {
            match self.engine().find_execution(key).await {
                Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => Ok(None),
                found => found.map(Some),
            }
        }

        /// Returns all that keeps an execution from running.
        pub async fn explain(&self, id: ExecutionId) -> EngineResult<Explanation> {
            self.engine().explain_execution(ExplainExecution::new(id)).await
        }

        /// Returns a page of the executions that wait for people, most urgent first.
        pub async fn approvals(&self, list: ListApprovals) -> EngineResult<ApprovalPage> {
            self.engine().list_approvals(list).await
        }

        /// Starts a bulk job and waits for its report. The job goes on if the future is dropped.
        pub async fn bulk(&self, job: StartBulk) -> EngineResult<BulkReport> {
            let mut report = self.engine().start_bulk(job).await?;
            while report.state.is_open() {
                let wait = DescribeBulk { bulk_id: report.bulk_id, wait_ms: Some(BULK_WAIT_MS_MAX) };
                report = self.engine().describe_bulk(wait).await?;
            }
            Ok(report)
        }
    }
);
