//! Restricts a [confined caller](crate#terms) to its own bulk jobs.
//!
//! A bulk job applies one action to all executions that match a filter, and belongs to the namespace in that filter. A
//! [foreign](crate#terms) job must look like one that does not exist.

use super::Checked;
use super::creates::taken;
use super::subject::Ownership;
use leasehold_contract::{BulkReport, BulkReports, CancelBulk, DescribeBulk, EngineResult, ListBulks, StartBulk};
use leasehold_core::bulk::{self, Order};
use leasehold_core::ids::BulkId;

impl Checked {
    fn owns_job(&self, report: &BulkReport) -> bool {
        self.is_own(report.filter.namespace.as_ref())
    }

    /// Reads a job to find out whether it is the caller's.
    async fn job_ownership(&self, bulk_id: BulkId) -> EngineResult<Ownership> {
        match self.engine().describe_bulk(DescribeBulk::new(bulk_id)).await {
            Err(error) if error == bulk::unknown(bulk_id) => Ok(Ownership::Unknown),
            report => Ok(Ownership::of_existing(self.owns_job(&report?))),
        }
    }

    /// Reports a foreign job as unknown.
    async fn check_job(&self, bulk_id: BulkId) -> EngineResult<()> {
        if self.caller.confinement().is_some() && !self.job_ownership(bulk_id).await?.is_own() {
            return Err(bulk::unknown(bulk_id));
        }
        Ok(())
    }

    /// Restricts the filter to the caller's namespace, and rejects a chosen id that a foreign job has.
    pub(super) async fn start_bulk(&self, mut args: StartBulk) -> EngineResult<BulkReport> {
        if self.caller.confinement().is_some() {
            // Validate before the namespace is filled in, which would make an empty filter look valid.
            let StartBulk { action, filter, priority, reason, .. } = args.clone();
            Order { action, filter: filter.filter()?, limit: filter.limit, priority, reason }.checked()?;

            self.force_namespace(&mut args.filter.namespace)?;
            if let Some(bulk_id) = args.bulk_id
                && self.job_ownership(bulk_id).await?.is_foreign()
            {
                return Err(taken("bulk_id", &bulk_id));
            }
        }
        self.engine().start_bulk(args).await
    }

    /// Checks the job before and after the call. The call can wait, and another job may have the id by the time it
    /// ends.
    pub(super) async fn describe_bulk(&self, args: DescribeBulk) -> EngineResult<BulkReport> {
        let bulk_id = args.bulk_id;
        self.check_job(bulk_id).await?;
        let report = self.watched(self.engine().describe_bulk(args)).await?;
        Some(report).filter(|report| self.owns_job(report)).ok_or_else(|| bulk::unknown(bulk_id))
    }

    pub(super) async fn cancel_bulk(&self, args: CancelBulk) -> EngineResult<BulkReport> {
        self.check_job(args.bulk_id).await?;
        self.engine().cancel_bulk(args).await
    }

    pub(super) async fn list_bulks(&self, args: ListBulks) -> EngineResult<BulkReports> {
        let mut reports = self.engine().list_bulks(args).await?;
        reports.items.retain(|report| self.owns_job(report));
        Ok(reports)
    }
}
