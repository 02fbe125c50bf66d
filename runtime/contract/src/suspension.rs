//! Operations on suspensions, signals and the keys that sign waitpoint tokens.
//!
//! In a *suspension*, an execution waits without a lease until signals satisfy its condition. A signal is sent to a
//! *waitpoint*, and must present that waitpoint's token.

mod approval;
mod args;
mod views;

pub use approval::{DeliverApproval, WaitpointName};
pub use args::{DEFAULT_HMAC_GRACE_MS, ListPendingWaitpoints, RotateHmacSecret, SeedHmacSecret, SuspendArgs};
pub use views::{
    ClosedView, KeyedSignal, PartitionRotation, PendingWaitpointPage, ResumeSignal, SuspendOutcome, SuspendedPage,
    SuspensionView, WaitpointTokenRead,
};

use crate::EngineResult;
use async_trait::async_trait;
use leasehold_core::command::{
    CloseWaitpoint, CloseWaitpointOutcome, DeliverSignal, ExpireSuspensionOutcome, FenceTriple, PendingWaitpoint,
    ResumeExecution, Resumed, SignalOutcome,
};
use leasehold_core::handle::Handle;
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::token::{Kids, Seeded};
use leasehold_core::wait_lists::SuspendedCursor;

/// Operations on suspensions, waitpoints, signals and the key ring.
///
/// Times are Unix milliseconds. Only [`Suspension::suspend`], [`Suspension::create_waitpoint`] and
/// [`Suspension::read_waitpoint_token`] return whole tokens, and no operation returns a signing secret.
#[async_trait]
pub trait Suspension: Send + Sync {
    /// Makes a waitpoint before suspending, so that its token can be handed
    /// out first. It stays pending for `expires_in_ms`. Calling again makes
    /// another one. Refused as [`leasehold_core::command::CreateWaitpoint`]
    /// says.
    async fn create_waitpoint(
        &self,
        handle: &Handle,
        waitpoint_key: String,
        expires_in_ms: u64,
    ) -> EngineResult<PendingWaitpoint>;

    /// Releases the lease until a condition is met. If earlier signals already meet it, the caller keeps the lease.
    ///
    /// [`leasehold_core::command::Suspend`] lists the errors. A repeat with the same idempotency key gets the same
    /// response.
    async fn suspend(&self, handle: &Handle, args: SuspendArgs) -> EngineResult<SuspendOutcome>;

    /// As [`Suspension::suspend`], for a caller who knows the fence and has
    /// no handle.
    async fn suspend_by_triple(
        &self,
        execution_id: ExecutionId,
        fence: FenceTriple,
        args: SuspendArgs,
    ) -> EngineResult<SuspendOutcome>;

    /// Returns the signals that resumed the handle's attempt: those that counted toward the condition, in order, and
    /// then the timeout's signal. The list is empty unless the last suspension was of this attempt and ended with a
    /// resume.
    async fn observe_signals(&self, handle: &Handle) -> EngineResult<Vec<ResumeSignal>>;

    /// Returns the open suspension, or else the last one with the signals that resumed it.
    ///
    /// Returns `None` if the execution never waited or does not exist, or if the wait [no longer
    /// applies](SuspensionView::still_applies) after a retry or a replay. A retry keeps the wait of a workflow.
    async fn read_suspension(&self, execution_id: ExecutionId) -> EngineResult<Option<SuspensionView>>;

    /// Sends a signal. Refused as [`DeliverSignal`] says; nothing is revealed
    /// before the token is verified.
    async fn deliver_signal(&self, args: DeliverSignal) -> EngineResult<SignalOutcome>;

    /// Sends a signal on behalf of somebody whom the caller has
    /// authenticated; the token is read inside. Refused as
    /// [`leasehold_core::command::DeliverApprovalSignal`] says.
    async fn deliver_approval_signal(&self, args: DeliverApproval) -> EngineResult<SignalOutcome>;

    /// Resumes a suspended execution, whatever its condition says. Fails with `execution_not_found`, or with
    /// `execution_not_suspended`, which a repeat also gets.
    async fn resume_execution(&self, args: ResumeExecution) -> EngineResult<Resumed>;

    /// The token of a waitpoint, for a trusted caller; none when there is no
    /// such waitpoint or it has none. `invalid_input` for a partition that
    /// holds no executions.
    async fn read_waitpoint_token(
        &self,
        partition: Partition,
        waitpoint_id: WaitpointId,
    ) -> EngineResult<Option<WaitpointTokenRead>>;

    /// Waitpoints of an execution that are pending or active, by id, without
    /// their tokens; `execution_not_found`.
    async fn list_pending_waitpoints(&self, args: ListPendingWaitpoints) -> EngineResult<PendingWaitpointPage>;

    /// Suspended executions of one partition, the longest suspended first,
    /// then by id; a limit of 0 gives an empty page, 1000 is the most. The
    /// cursor stays good when what it names is suspended no more.
    async fn list_suspended(
        &self,
        partition: Partition,
        cursor: Option<SuspendedCursor>,
        limit: usize,
    ) -> EngineResult<SuspendedPage>;

    /// Gives up a pending waitpoint. Refused as [`CloseWaitpoint`] says.
    async fn close_waitpoint(&self, args: CloseWaitpoint) -> EngineResult<CloseWaitpointOutcome>;

    /// Lets the deadline of a suspension act, if it is reached. Never refused:
    /// what does not apply is an outcome.
    async fn expire_suspension(&self, execution_id: ExecutionId) -> EngineResult<ExpireSuspensionOutcome>;

    /// Installs the first signing key in every partition.
    ///
    /// Returns `Seeded` if any partition had none. `same_secret` is true if all partitions use the given secret. If a
    /// partition rejects the key, the call returns the first such error, but still seeds the others.
    async fn seed_waitpoint_hmac_secret(&self, args: SeedHmacSecret) -> EngineResult<Seeded>;

    /// Makes another signing key current in every partition. The previous key still verifies tokens for `grace_ms`.
    ///
    /// Returns an outcome for each partition, since one that fails does not stop the others. The call is safe to
    /// repeat.
    async fn rotate_waitpoint_hmac_secret_all(&self, args: RotateHmacSecret) -> EngineResult<Vec<PartitionRotation>>;

    /// Which keys mint and verify in one partition; never their secrets.
    async fn list_waitpoint_hmac_kids(&self, partition: Partition) -> EngineResult<Kids>;
}
