//! Finds out what a typed text means: an id, an idempotency key, a lane, a kind, a tag or a part of an error.

use super::filter::{repeated, split};
use crate::prelude::*;
use leasehold_contract::{FindExecution, ListErrors, ListKinds, ReadStats, SearchExecutions};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::search::{ANY_KEY, IGNORE_CASE};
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
    let mut list = cx.links.executions().with_all(cx.query.pairs()).without("q").without("cursor");
    // A typed state replaces the selected tab.
    if typed.terms.iter().any(|(word, _)| *word == "state") {
        list = list.without("state");
    }
    for (word, value) in &typed.terms {
        list = narrowed(list, word, value)?;
    }

    let text = typed.rest.as_str();
    if text.is_empty() {
        return Reply::go(list);
    }
    if let Some(page) = named(cx, text).await? {
        return Reply::go(page);
    }

    let names = names(cx).await;
    // Guess which filter the text is meant for, from the most specific to the least. Eight or more hex digits are
    // taken as part of an id.
    let is_hex = text.len() >= 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    let is_tag = text.split_once('=').is_some_and(|(key, _)| leasehold_core::tags::validate_tag_key(key).is_ok());
    let as_value = format!("{ANY_KEY}={text}");
    let (word, value) = match text {
        _ if names.lanes.contains(text) => ("lane", text.to_owned()),
        _ if names.kinds.contains(text) => ("kind", text.to_owned()),
        _ if is_tag => ("tag", text.to_owned()),
        _ if has_tag(cx, &as_value).await? => ("tag", as_value),
        _ if is_hex => ("id", text.to_owned()),
        _ => ("error", format!("{IGNORE_CASE}{text}")),
    };
    Reply::go(narrowed(list, word, &value)?)
}

/// Adds a term to a list that does not have it yet.
fn narrowed(list: Link, word: &str, value: &str) -> EngineResult<Link> {
    match list.query().iter().find(|(given, old)| given == word && old != value && !old.is_empty()) {
        Some((_, old)) => Err(repeated(word, old, value)),
        None => Ok(list.with(word, value)),
    }
}

/// Returns true if the first page of a search finds the tag. If not, the empty list offers a longer search of the tags.
async fn has_tag(cx: &Cx, tag: &str) -> EngineResult<bool> {
    let args = SearchExecutions {
        namespace: cx.namespace.clone(),
        tag: Some(tag.to_owned()),
        limit: Some(1),
        ..SearchExecutions::default()
    };
    match cx.engine.search_executions(args).await {
        // The text cannot be a tag's value.
        Err(error) if matches!(error.root(), EngineError::Validation { .. }) => Ok(false),
        found => Ok(!found?.items.is_empty()),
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
