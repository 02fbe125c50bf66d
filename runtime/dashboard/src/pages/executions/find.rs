//! Finds out what a typed text means: an id, an idempotency key, a lane, a kind, a tag or a part of an error.

use super::filter::split;
use crate::prelude::*;
use leasehold_contract::{FindExecution, ListErrors, ReadStats};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::search::IGNORE_CASE;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The names that a filter may take. Nothing lists kinds, so they come from workers and errors.
#[derive(Default)]
pub(super) struct Names {
    pub lanes: BTreeSet<String>,
    pub kinds: BTreeSet<String>,
}

/// Names only improve suggestions, so a failed read leaves its own out.
pub(super) async fn names(cx: &Cx) -> Arc<Names> {
    let read = async {
        let mut names = Names::default();
        if let Ok(stats) = cx.engine.read_stats(ReadStats::default()).await {
            names.lanes.extend(stats.items.iter().filter_map(|lane| lane.lane_id.as_ref().map(ToString::to_string)));
        }
        if let Ok(workers) = cx.workers().await {
            names.kinds.extend(workers.items.iter().flat_map(|worker| worker.kinds.iter().cloned()));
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

/// Leads to the one thing that the text names, or else adds its terms to the list's filter.
pub(super) async fn go(cx: &Cx) -> Answer {
    let typed = split(cx.query.get("q").unwrap_or_default());
    let mut list = cx.links.executions().with_all(cx.query.pairs()).without("q").without("cursor");
    for (name, value) in &typed.terms {
        list = list.with(name, value);
    }
    let text = typed.rest.as_str();
    if text.is_empty() {
        return Reply::go(list);
    }
    if let Some(page) = named(cx, text).await? {
        return Reply::go(page);
    }
    let names = names(cx).await;
    let is_hex = text.len() >= 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    let is_tag = text.split_once('=').is_some_and(|(key, _)| leasehold_core::tags::validate_tag_key(key).is_ok());
    Reply::go(match text {
        _ if names.lanes.contains(text) => list.with("lane", text),
        _ if names.kinds.contains(text) => list.with("kind", text),
        _ if is_hex => list.with("id", text),
        _ if is_tag => list.with("tag", text),
        _ => list.with("error", format!("{IGNORE_CASE}{text}")),
    })
}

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
        // The text is no key, or cannot be one.
        Err(_) => Ok(None),
    }
}
