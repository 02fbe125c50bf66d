//! Keeps a [confined caller](crate#terms) from erasing work in a lane that it may not use.
//!
//! The engine already limits the call to the caller's namespace, but an operator may have put work there in lanes that
//! the caller was not granted.

use super::Checked;
use crate::denial::Denial;
use leasehold_contract::{ERASE_IDS_MAX, EngineResult, EraseExecutions, ExecutionsErased};

impl Checked {
    /// If any execution is in such a lane, the whole call is rejected, even in a dry run.
    pub(super) async fn erase_executions(&self, args: EraseExecutions) -> EngineResult<ExecutionsErased> {
        if self.caller.confinement().is_some() {
            // The engine rejects a longer list.
            for id in args.execution_ids.iter().take(ERASE_IDS_MAX) {
                // An execution of another namespace must look like an unknown one.
                let found = self.engine().read_execution_info(*id).await?.filter(|found| self.caller.sees(found));
                if let Some(found) = found.filter(|found| !self.caller.may_use_lane(&found.lane_id)) {
                    return Err(Denial::LaneRefused.error(format!(
                        "{} cannot erase {id}, because it may not use the lane {}; select only executions in its lanes",
                        self.caller.name(),
                        found.lane_id
                    )));
                }
            }
        }
        self.engine().erase_executions(args).await
    }
}
