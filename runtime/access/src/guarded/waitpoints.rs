//! Protects the ids of waitpoints. Callers choose them, and all namespaces in a partition share one space of ids.
//!
//! A [confined caller](crate#terms) must not read the token of a foreign waitpoint, because the token lets its holder
//! send signals into that waitpoint's namespace.

use super::Checked;
use super::creates::taken;
use super::subject::Ownership;
use leasehold_contract::{EngineResult, FenceTriple, Handle, SuspendArgs, SuspendOutcome, WaitpointTokenRead};
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::suspension::WaitpointBinding;
use leasehold_platform::Entropy;

impl Checked {
    /// Reads a waitpoint's token. A foreign waitpoint looks like one that does not exist.
    pub(super) async fn read_waitpoint_token(
        &self,
        partition: Partition,
        id: WaitpointId,
    ) -> EngineResult<Option<WaitpointTokenRead>> {
        let read = self.engine().read_waitpoint_token(partition, id).await?;
        match &read {
            Some(read) if self.caller.is_restricted() && !self.ownership(read.execution_id).await?.is_own() => Ok(None),
            _ => Ok(read),
        }
    }

    /// Rejects a new waitpoint whose id is foreign. The id of an existing waitpoint that is not the caller's is
    /// replaced by a random [stand-in](super::subject), so that the engine reports it as unknown.
    async fn confine_waitpoints(&self, execution_id: ExecutionId, args: &mut SuspendArgs) -> EngineResult<()> {
        // Validate first. That limits the number of reads below, and its errors quote the ids without stand-ins.
        leasehold_core::suspension::validate(&args.waitpoints, &args.resume_condition, args.timeout_at, args.now)?;

        for binding in &mut args.waitpoints {
            let id = binding.waitpoint_id();
            let ownership = match self.engine().read_waitpoint_token(execution_id.home(), id).await? {
                Some(read) if read.execution_id == execution_id => Ownership::Own,
                Some(read) => self.task_ownership(read.execution_id).await?,
                None => Ownership::Unknown,
            };
            match binding {
                WaitpointBinding::Fresh { .. } if ownership.is_foreign() => return Err(taken("waitpoint_id", &id)),
                WaitpointBinding::UsePending { waitpoint_id, .. } if !ownership.is_own() => {
                    *waitpoint_id = self.access.0.entropy.uuid().into();
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) async fn suspend(&self, handle: &Handle, mut args: SuspendArgs) -> EngineResult<SuspendOutcome> {
        if self.caller.confinement().is_some() {
            self.confine_waitpoints(self.decode_handle(handle)?.execution_id, &mut args).await?;
        }
        self.engine().suspend(handle, args).await
    }

    pub(super) async fn suspend_by_triple(
        &self,
        id: ExecutionId,
        fence: FenceTriple,
        mut args: SuspendArgs,
    ) -> EngineResult<SuspendOutcome> {
        if self.caller.confinement().is_some() {
            self.confine_waitpoints(id, &mut args).await?;
        }
        self.engine().suspend_by_triple(id, fence, args).await
    }
}
