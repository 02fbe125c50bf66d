//! Reads the task catalogue, which lists the tasks that workers have declared.
//!
//! Pages also use it to find an actor's methods, and other namespaces that declare the same kind.

use crate::prelude::*;
use leasehold_contract::{ListTasks, MailboxView, TaskEntry, TaskPage};
use leasehold_core::access::lane_owner;
use std::cmp::Reverse;
use std::sync::Arc;

/// The maximum number of pages of the catalogue that are read.
const PAGES_MAX: usize = 8;

async fn read(cx: &Cx) -> EngineResult<TaskPage> {
    let mut all = TaskPage::default();
    for _ in 0..PAGES_MAX {
        let mut args = ListTasks::default();
        args.cursor = all.next;
        let page = cx.engine.list_tasks(args).await?;
        all.next = page.next;
        all.items.extend(page.items);
        if all.next.is_none() {
            break;
        }
    }
    Ok(all)
}

/// Returns the first tasks that the viewer may see, as of the last ten seconds.
pub(super) async fn catalogue(cx: &Cx) -> EngineResult<Arc<TaskPage>> {
    cx.cached("", SHARED_MS, read(cx)).await
}

/// Returns one declaration for each method of an actor, by name.
pub(crate) async fn methods(cx: &Cx, mailbox: &MailboxView) -> EngineResult<Vec<TaskEntry>> {
    let all = catalogue(cx).await?;
    let owner = mailbox.name.split_once(':').map(|(tenant, _)| tenant);
    // Ignore declarations in the private lanes of other tenants.
    let counts = |task: &&TaskEntry| lane_owner(&task.lane_id).is_none_or(|tenant| Some(tenant) == owner);
    let is_method = |task: &&TaskEntry| task.actor.as_ref().is_some_and(|actor| actor.name == mailbox.name);

    let mut found: Vec<_> = all.items.iter().filter(counts).filter(is_method).collect();
    // If a method is declared several times, prefer the mailbox's namespace, and then the most workers.
    found.sort_by_key(|task| (&task.execution_kind, task.namespace != mailbox.namespace, Reverse(task.workers)));
    found.dedup_by(|later, first| later.execution_kind == first.execution_kind);
    Ok(found.into_iter().cloned().collect())
}

/// Warns above the form of a task that other namespaces declare its kind too, and links to their forms.
pub(crate) async fn other_declarations(cx: &Cx, task: &TaskEntry) -> Html {
    const SHOWN_MAX: usize = 5;
    let all = match catalogue(cx).await {
        Ok(all) => all,
        Err(error) => return failed(&error),
    };
    let is_rival =
        |other: &&TaskEntry| other.execution_kind == task.execution_kind && other.namespace != task.namespace;
    let mut others: Vec<_> = all.items.iter().filter(is_rival).collect();
    if others.is_empty() {
        return html! {};
    }
    // List the shared lanes before the private ones.
    others.sort_by_key(|other| lane_owner(&other.lane_id).is_some());
    let text = html! {
        "This form has the lane and the options that the namespace " b { (task.namespace) } " declares. "
        "The kind is also declared "
        @for (index, other) in others.iter().take(SHOWN_MAX).enumerate() {
            @let form = cx.links.submit().with("task", &other.execution_kind).with("of", &other.namespace);
            @if index > 0 { ", " }
            a.link href=(form.with("lane", &other.lane_id)) { "by " (other.namespace) " in the lane " (other.lane_id) }
        }
        @if others.len() > SHOWN_MAX { ", and " (others.len() - SHOWN_MAX) " more times" }
        "."
    };
    notice(Tone::Late, text)
}
