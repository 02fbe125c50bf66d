//! Confines the ids of waitpoints, which callers choose and a whole partition shares.

use super::Checked;
use super::creates::taken;
use leasehold_contract::{EngineResult, FenceTriple, Handle, SuspendArgs, SuspendOutcome, WaitpointTokenRead};
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::suspension::WaitpointBinding;
use leasehold_platform::Entropy;

impl Checked {
    pub(super) async fn read_waitpoint_token(
        &self,
        partition: Partition,
        id: WaitpointId,
    ) -> EngineResult<Option<WaitpointTokenRead>> {
        let read = self.engine().read_waitpoint_token(partition, id).await?;
        match &read {
            Some(read) if self.caller.is_restricted() && self.sees(read.execution_id, false).await? != Some(true) => {
                Ok(None)
            }
            _ => Ok(read),
        }
    }

    /// Refuses a new waitpoint whose id is foreign, and gives a pending one that is not the caller's a stand-in.
    async fn confine_waitpoints(&self, execution_id: ExecutionId, args: &mut SuspendArgs) -> EngineResult<()> {
        // The engine's own check bounds the reads, and sees the ids as they were given.
        leasehold_core::suspension::validate(&args.waitpoints, &args.resume_condition, args.timeout_at, args.now)?;
        for binding in &mut args.waitpoints {
            let id = binding.waitpoint_id();
            let is_own = match self.engine().read_waitpoint_token(execution_id.home(), id).await? {
                Some(read) if read.execution_id == execution_id => Some(true),
                Some(read) => self.sees(read.execution_id, true).await?,
                None => None,
            };
            match binding {
                WaitpointBinding::Fresh { .. } if is_own == Some(false) => return Err(taken("waitpoint_id", &id)),
                WaitpointBinding::UsePending { waitpoint_id, .. } if is_own != Some(true) => {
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
