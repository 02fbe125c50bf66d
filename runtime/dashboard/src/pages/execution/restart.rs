//! Restarts a hung handler by revoking its lease.

use super::{Subject, reason_field};
use crate::prelude::*;
use leasehold_contract::{ReadExecutionPolicy, RevokeLease};
use leasehold_core::ids::ExecutionId;

pub(super) fn question(cx: &Cx, subject: &Subject, name: &str) -> Answer {
    let Some(lease) = &subject.snapshot.current_lease else {
        return Err(EngineError::invalid_input(
            "the execution is not running; Restart only interrupts a running handler and runs it again",
        ));
    };
    let body = html! {
        p {
            "The handler on " (lease.worker_instance_id.as_str()) " is cancelled, and the next free worker runs it again. "
            "Finished steps are kept, no undo runs, and no retry is used."
        }
        p.soft {
            "Code that ignores the cancellation keeps running alongside the new attempt, but cannot store a result."
        }
        (reason_field())
        // A form that is sent late or twice must not interrupt the next attempt.
        input type="hidden" name="lease" value=(lease.lease_id);
    };
    Confirm::new(format!("Restart {name}?"), "Restart", cx.links.execution(subject.id), body)
        .command(command(&["restart", &subject.id.plain()]))
        .reply(cx, Section::Executions)
}

pub(super) async fn restart(cx: &Cx, execution_id: ExecutionId, reason: Option<String>) -> EngineResult<()> {
    cx.engine.read_execution_policy(ReadExecutionPolicy::new(execution_id)).await?.check_restart()?;

    let revoke = RevokeLease {
        execution_id,
        expected_lease_id: Some(cx.form.need("lease")?),
        worker_instance_id: None,
        reason: reason.unwrap_or_else(|| "restarted by an operator".to_owned()),
    };
    cx.engine.revoke_lease(revoke).await.map(drop)
}
