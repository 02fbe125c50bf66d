//! Finds out what a typed text means: an id, an idempotency key, a lane, a kind, a tag or else free text.

use super::filter::{repeated, split};
use crate::parts::paging::Pages;
use crate::prelude::*;
use leasehold_contract::{FindExecution, ListErrors, ListKinds, ReadStats};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::search::{IGNORE_CASE, IN_GROUP};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The lanes and kinds to suggest in a filter. The kinds come from workers, recent work and errors.
#[derive(Default)]
pub(super) struct Names {
    pub lanes: BTreeSet<String>,
    pub kinds: BTreeSet<String>,
}

/// The names are only suggestions, so a failed read is ignored.
pub(super) async fn names(cx: &Cx) -> Arc<Names> {
    let read = async {
        let mut names = Names::default();
        if let Ok(stats) = cx.engine.read_stats(ReadStats::default()).await {
            names.lanes.extend(stats.items.iter().filter_map(|lane| lane.lane_id.as_ref().map(ToString::to_string)));
        }
        if let Ok(workers) = cx.workers().await {
            names.kinds.extend(workers.items.iter().flat_map(|worker| worker.kinds.iter().cloned()));
        }
        let mut recent = ListKinds::default();
        recent.namespace.clone_from(&cx.namespace);
        if let Ok(recent) = cx.engine.list_kinds(recent).await {
            names.kinds.extend(recent.items.into_iter().map(|stats| stats.kind));
        }
        let mut errors = ListErrors::default();
        errors.namespace.clone_from(&cx.namespace);
        if let Ok(errors) = cx.engine.list_errors(errors).await {
            names.kinds.extend(errors.items.into_iter().map(|group| group.kind));
        }
        Ok(names)
    };
    cx.cached("", SHARED_MS, read).await.unwrap_or_default()
}

/// Redirects to the execution or flow that the text identifies, or else adds the text to the list's filter.
pub(super) async fn go(cx: &Cx) -> Answer {
    let typed = split(cx.query.get("q").unwrap_or_default());
    let mut list = cx.links.executions().with_all(Pages::new(cx, "cursor").first().query()).without("q");
    // A typed state replaces the selected tab.
    if typed.terms.iter().any(|(word, _)| *word == "state") {
        list = list.without("state");
    }
    for (word, value) in &typed.terms {
        // Everything that people type ignores case.
        let needs_prefix = *word == "error" && !value.starts_with(IGNORE_CASE) && !value.starts_with(IN_GROUP);
        let prefix = if needs_prefix { IGNORE_CASE } else { "" };
        list = narrowed(list, word, &format!("{prefix}{value}"))?;
    }

    let text = typed.rest.as_str();
    if text.is_empty() {
        return Reply::go(list);
    }
    if let Some(page) = named(cx, text).await? {
        return Reply::go(page);
    }

    let names = names(cx).await;
    let is_tag = text.split_once('=').is_some_and(|(key, _)| leasehold_core::tags::validate_tag_key(key).is_ok());
    Reply::go(match cx.query.get("text") {
        _ if names.lanes.contains(text) => narrowed(list, "lane", text)?,
        _ if names.kinds.contains(text) => narrowed(list, "kind", text)?,
        _ if is_tag => narrowed(list, "tag", text)?,
        // Each word must match, so further words narrow the search.
        Some(earlier) => list.with("text", format!("{earlier} {text}")),
        None => list.with("text", text),
    })
}

/// Adds a term to a list that does not have it yet.
fn narrowed(list: Link, word: &str, value: &str) -> EngineResult<Link> {
    match list.query().iter().find(|(given, old)| given == word && old != value && !old.is_empty()) {
        Some((_, old)) => Err(repeated(word, old, value)),
        None => Ok(list.with(word, value)),
    }
}

/// Returns the page that the text identifies as an execution's id, a flow's id or an idempotency key.
async fn named(cx: &Cx, text: &str) -> EngineResult<Option<Link>> {
    if let Ok(id) = text.to_lowercase().parse::<ExecutionId>() {
        return Ok(Some(cx.links.execution(id)));
    }
    if let Ok(id) = text.parse::<FlowId>()
        && cx.engine.get_flow_namespace(id).await?.is_some()
    {
        return Ok(Some(cx.links.flow(id)));
    }
    let mut by_key = FindExecution::new(text);
    by_key.namespace = cx.query.parse("in")?.or_else(|| cx.namespace.clone());
    match cx.engine.find_execution(by_key).await {
        Ok(found) => Ok(Some(cx.links.execution(found.execution_id))),
        Err(error) if error.is_retryable() => Err(error),
        // No execution has this idempotency key, or the text is not a valid key.
        Err(_) => Ok(None),
    }
}
