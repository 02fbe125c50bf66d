//! Confirms and performs the cancellation of an execution's group.
//!
//! A *group* is a name that executions share through the policy option `group`, so that they can be cancelled together.

use super::{Subject, reason_field};
use crate::prelude::*;
use leasehold_contract::CancelGroup;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::group::GROUP_TAG;

/// Returns the name of the execution's group.
pub(super) fn of(subject: &Subject) -> EngineResult<&str> {
    let name = subject.snapshot.tags.get(GROUP_TAG).map(String::as_str);
    name.ok_or_else(|| EngineError::invalid_input("this execution is not in a group; cancel it individually"))
}

pub(super) fn question(cx: &Cx, subject: &Subject) -> Answer {
    let name = of(subject)?;
    let namespace = subject.status.info.namespace.as_str();
    let body = html! {
        p {
            "All unfinished work of this group in the namespace " code { (namespace) }
            " is cancelled, including all descendants. "
            "The undos of finished steps run. Work that is submitted later is not affected."
        }
        (reason_field())
    };
    let back = cx.links.execution(subject.id);
    let mut confirm = Confirm::new(format!("Cancel the group {name}?"), "Cancel the group", back, body);
    confirm.destroys = true;
    let line = command(&["cancel-all", &format!("--group={name}"), &format!("--namespace={namespace}")]);
    confirm.command(line).reply(cx, Section::Executions)
}

pub(super) async fn cancel(cx: &Cx, id: ExecutionId, reason: Option<String>) -> EngineResult<()> {
    let subject = Subject::read(cx, id).await?.ok_or_else(EngineError::execution_not_found)?;
    let mut first = CancelGroup::new(of(&subject)?);
    first.namespace = Some(subject.status.info.namespace);
    first.reason = reason;

    // A large group takes several calls. `following` returns the next one, until no member is open.
    let mut next = Some(first);
    while let Some(args) = next {
        let answer = cx.engine.cancel_group(args.clone()).await?;
        next = args.following(answer);
    }
    Ok(())
}
