//! Shows the last messages of a mailbox, and the node that owns it.
//!
//! Finished messages are not indexed by mailbox. So the card searches two bounded windows of all finished
//! executions: the newest ones, and those that finished just before the actor's state last changed.

use super::{address, history};
use crate::prelude::*;
use leasehold_contract::{FoundExecution, MailboxAddress, MailboxView, ReadStats, SearchExecutions, SearchPage};
use leasehold_core::envelope::readable;
use leasehold_core::ids::FlowId;
use leasehold_core::mailbox::ADDRESS_TAG;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::Rfc3339;
use std::cmp::Reverse;
use std::sync::Arc;

/// The size of the newest window. Its result is cached for all actors.
const NEWEST: u32 = 500;

/// The size of the window that ends when the state last changed.
const AT_CHANGE: u32 = 100;

/// The maximum number of messages that are shown.
const ROWS: usize = 8;

/// Returns the last `limit` executions that finished before `until`, of all mailboxes and tasks.
async fn window(cx: &Cx, until: Option<Rfc3339>, limit: u32) -> EngineResult<Arc<SearchPage>> {
    let args =
        SearchExecutions { state: Some("ended".to_owned()), until, limit: Some(limit), ..SearchExecutions::default() };
    cx.cached(&format!("ended {until:?}"), SHARED_MS, async { cx.engine.search_executions(args).await }).await
}

/// Returns the mailbox's messages within the two windows, newest first.
async fn read(cx: &Cx, mailbox: &MailboxView) -> EngineResult<Vec<FoundExecution>> {
    let mut windows = vec![window(cx, None, NEWEST).await?];
    if let Some(at) = mailbox.changed_at {
        windows.push(window(cx, Some(Rfc3339(at.0.plus(1))), AT_CHANGE).await?);
    }
    let address = address(mailbox);
    let is_own =
        |one: &&FoundExecution| one.namespace == mailbox.namespace && one.tags.get(ADDRESS_TAG) == Some(&address);
    let mut own: Vec<_> = windows.iter().flat_map(|page| &page.items).filter(is_own).cloned().collect();
    own.sort_by_key(|one| Reverse((one.ended_at.map(|at| at.0), one.created_at.0, one.execution_id)));
    own.dedup_by_key(|one| one.execution_id);
    own.truncate(ROWS);
    Ok(own)
}

pub(super) async fn messages(cx: &Cx, mailbox: &MailboxView) -> Html {
    let body = match read(cx, mailbox).await {
        Err(error) => failed(&error),
        Ok(all) if all.is_empty() => empty("No recent message was found.", html! {}),
        Ok(all) => {
            table("Last messages", &["Message", "~>Took", ">Ended"], html! { @for one in &all { (row(cx, one)) } })
        }
    };
    card("Last messages", more("All messages", &history(cx, mailbox)), body)
}

fn row(cx: &Cx, message: &FoundExecution) -> Html {
    let id = message.execution_id;
    let took = message.started_at.zip(message.ended_at).map(|(start, end)| end.0.since(start.0));
    html! {
        tr id={ "ended-" (message.id) } {
            th.clip.two scope="row" {
                (state_mark(message.state))
                a href=(cx.links.execution(id)) { (message.kind) } " " (short_id(id))
                @if let Some(error) = &message.error { small.cause.bad { (readable(error)) } }
            }
            td.num.extra.soft { (or_dash(took.map(duration))) }
            td.num.soft { (cx.ago(message.ended_at.unwrap_or(message.created_at).0)) }
        }
    }
}

/// Says which node owns a mailbox. A viewer who is confined to one namespace may not see anything about nodes.
pub(super) async fn owner(cx: &Cx, mailbox: &MailboxView) -> Html {
    if cx.is_confined() {
        return html! {};
    }
    place(cx, mailbox).await.unwrap_or_else(|error| html! { "Its node is unknown. " (sentence(&error)) })
}

/// Renders the sentence that names the mailbox's partition and node.
async fn place(cx: &Cx, mailbox: &MailboxView) -> EngineResult<Html> {
    let cluster = cx.cluster().await?;
    if !cluster.is_cluster {
        return Ok(html! { "It is stored on " a.link href=(cx.links.system()) { "the only node" } "." });
    }

    // Compute the partition as the engine does. `place` returns an execution id in the mailbox's partition, and any
    // uuid gives the same partition.
    let stats = async { cx.engine.read_stats(ReadStats { limit: Some(1), ..ReadStats::default() }).await };
    let count = *cx.cached("partitions", SHARED_MS, async { Ok(stats.await?.partitions) }).await?;
    let config = PartitionConfig { num_flow_partitions: count, ..PartitionConfig::default() };
    let address = MailboxAddress::new(mailbox.namespace.clone(), &mailbox.name, &mailbox.key)?;
    let partition = address.place(FlowId::new().as_uuid(), &config).partition();
    Ok(html! {
        "It is stored in partition " (partition)
        @if let Some(node) = cluster.items.iter().find(|node| node.flow_partitions.contains(&partition)) {
            " on the node " a.link href=(cx.links.system()) { (node.label) }
        }
        "."
    })
}
