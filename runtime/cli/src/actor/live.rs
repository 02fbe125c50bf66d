//! The parts of `leasehold actor` that concern live actors: `stop`, and the live forms of `list`, `show`, `ask` and
//! `tell`.

use super::{Target, at};
use crate::error::{CliError, invalid};
use crate::server::Server;
use crate::table::Table;
use crate::{output, render};
use leasehold_contract::{
    ActorSnapshot, CallLiveActor, DescribeLiveActor, JsonText, ListLiveActors, ListWorkers, LiveActorPage,
    LiveActorStopped, LiveActorView, LiveCallOutcome, StopLiveActor, Streams, Workers,
};
use leasehold_core::ids::Namespace;
use serde::Serialize;

/// Stands for the label of a node that is in no cluster.
const ONLY_NODE: &str = "the only node";

/// Lists the kinds of live actors. The list is empty if the API key may not read it. It is also empty for any namespace
/// but the default one, because live actors store their states there.
pub(super) async fn kinds(
    server: &Server,
    name: Option<&String>,
    namespace: Option<&Namespace>,
) -> Result<LiveActorPage, CliError> {
    if !is_default(namespace) {
        return Ok(LiveActorPage::default());
    }
    let mut args = ListLiveActors::default();
    args.name = name.cloned();
    match server.ask(server.engine.list_live_actors(args)).await {
        Err(error) if error.is_forbidden() => Ok(LiveActorPage::default()),
        page => page,
    }
}

fn is_default(namespace: Option<&Namespace>) -> bool {
    namespace.is_none_or(|namespace| namespace.as_str() == crate::tasks::DEFAULT_NAMESPACE)
}

/// Returns true if a node has a live actor of the target's name, and no worker serves a durable one.
pub(super) async fn is_only_live(server: &Server, target: &Target) -> Result<bool, CliError> {
    let name = &target.address.0;
    if kinds(server, Some(name), target.namespace.as_ref()).await?.items.is_empty() {
        return Ok(false);
    }
    let read = |cursor| server.engine.list_workers(ListWorkers { cursor, ..ListWorkers::default() });
    let workers = server.pages(read, |page| (page.items, page.next)).await?;
    let prefix = format!("{name}.");
    Ok(!workers.iter().flat_map(|worker| &worker.kinds).any(|kind| kind.starts_with(&prefix)))
}

/// Returns the name and the key of a target, which must not name a namespace.
pub(super) fn address(target: &Target) -> Result<(&str, &str), CliError> {
    if !is_default(target.namespace.as_ref()) {
        return Err(invalid("--namespace", "live actors have no namespace; leave the option out"));
    }
    Ok((&target.address.0, &target.address.1))
}

pub(super) fn show_kinds(page: &LiveActorPage) {
    let mut table = Table::new(["LIVE ACTOR", "NODE", "INSTANCES"]);
    for one in &page.items {
        table.row([&one.name, one.node.as_deref().unwrap_or(ONLY_NODE), &one.instances.to_string()]);
    }
    if table.has_rows() {
        output::data(&table.to_string());
    }
    if !page.missing_nodes.is_empty() {
        let nodes = page.missing_nodes.join(", ");
        output::warn(&output::printable(&format!("the live actors of these nodes are missing from the list: {nodes}")));
    }
}

/// The JSON of `actor show` for a live actor.
#[derive(Serialize)]
struct Shown<'a> {
    name: &'a str,
    key: &'a str,
    is_live: bool,
    #[serde(flatten)]
    view: &'a LiveActorView,
    /// Absent if the API key may not read states.
    #[serde(skip_serializing_if = "Option::is_none")]
    stored: Option<&'a ActorSnapshot>,
}

pub(super) async fn show(server: &Server, target: &Target) -> Result<(), CliError> {
    let (name, key) = address(target)?;
    let view = server.ask(server.engine.describe_live_actor(DescribeLiveActor::new(name, key))).await?;
    let stored = match server.ask(server.engine.read_actor(at!(ReadActor, target))).await {
        Err(error) if error.is_forbidden() => None,
        // A durable actor of the same name may own the record.
        stored => Some(Some(stored?).filter(|stored| stored.is_live).unwrap_or_default()),
    };
    if target.connection.json {
        render::show(&Shown { name, key, is_live: true, view: &view, stored: stored.as_ref() }, true);
        return Ok(());
    }

    let mut table = Table::of_pairs();
    table.row(["live actor", &format!("{name}/{key}")]);
    table.row(["node", view.node.as_deref().unwrap_or(ONLY_NODE)]);
    if let Some(error) = &view.start_error {
        table.row(["cannot start", error]);
    }
    match &view.instance {
        Some(instance) => {
            table.row(["age", &render::span(instance.age_ms)]);
            table.row(["running", instance.running.as_deref().unwrap_or("no method")]);
            table.row(["queued", &instance.queued.to_string()]);
        }
        None if view.is_registered => table.row(["instance", "none; the next message starts one"]),
        None => table.row(["instance", "none; this node has not registered the actor, so it cannot start"]),
    }
    match &stored {
        Some(ActorSnapshot { state: Some(state), schema: Some(schema), version: Some(version), .. }) => {
            table.row(["state", &one_line(state)]);
            table.row(["version", &format!("{version}, schema {schema}")]);
        }
        Some(_) => table.row(["state", "none"]),
        None => table.row(["state", "hidden, because your API key lacks the scope payloads"]),
    }
    output::data(&table.to_string());
    Ok(())
}

fn one_line(json: &JsonText) -> String {
    String::from_utf8_lossy(json.bytes()).replace(['\n', '\r', '\t'], " ")
}

pub(super) async fn stop(server: &Server, target: &Target) -> Result<(), CliError> {
    let (name, key) = address(target)?;
    let stopped = server.ask(server.engine.stop_live_actor(StopLiveActor::new(name, key))).await?;
    let word = if stopped == LiveActorStopped::Stopped { "stopped" } else { "not_running" };
    output::outcome(&serde_json::json!(stopped), &[&word], target.connection.json);
    Ok(())
}

/// Makes a call, and prints the result of an ask.
pub(super) async fn call(server: &Server, args: CallLiveActor, as_json: bool) -> Result<(), CliError> {
    let called = server.ask(server.engine.call_live_actor(args)).await.inspect_err(|error| {
        if !as_json && error.may_have_taken_effect() {
            output::warn("the method may have run, or may still run; check that before you repeat the call");
        }
    })?;
    if as_json {
        render::show(&called, true);
    }

    let reason = called.reason.as_deref().unwrap_or_default();
    match called.outcome {
        LiveCallOutcome::Accepted | LiveCallOutcome::Replied if as_json => {}
        LiveCallOutcome::Accepted => output::data("accepted"),
        LiveCallOutcome::Replied => {
            output::data(&output::printable(&called.result.as_ref().map_or_else(|| "null".to_owned(), one_line)));
        }
        LiveCallOutcome::Panicked => return Err(CliError::Failed(reason.to_owned())),
        _ => return Err(CliError::Failed(format!("the method failed: {reason}"))),
    }
    Ok(())
}
