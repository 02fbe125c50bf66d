//! `leasehold actor state`, `watch` and `edit`: print, follow and replace an actor's stored state.

use super::{Target, at, json};
use crate::error::{CliError, invalid};
use crate::server::Server;
use crate::{output, render, tasks};
use clap::Args;
use leasehold_contract::{ActorSnapshot, ActorStored, JsonText, Streams};
use leasehold_core::ids::Namespace;
use leasehold_core::mailbox::STATE_BYTES_MAX;
use serde::de::DeserializeOwned;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub(super) struct Edit {
    #[command(flatten)]
    pub target: Target,
    /// The new state: a JSON object, or the output of `actor state --json`, which includes the schema version.
    #[arg(required_unless_present = "state_file")]
    state: Option<String>,
    /// Read the new state from this file, or from stdin with `-`.
    #[arg(long, conflicts_with = "state")]
    state_file: Option<PathBuf>,
    /// Edit only if the state still has this version, as shown by `actor state`. Use `none` if no state is stored.
    #[arg(long, value_name = "VERSION")]
    if_version: String,
    /// The schema version of the new state, if it changes. Required for a new actor if the workers use a schema version
    /// above 1.
    #[arg(long)]
    schema: Option<u32>,
    /// Edit even if the first message is running or has finished steps. That message continues with the new state.
    ///
    /// An edit stops a live actor first. With this option, it also overwrites what the actor stores while it stops.
    #[arg(long)]
    force: bool,
}

/// Reads the value of `--if-version`.
pub(super) fn version<T: DeserializeOwned>(text: &str) -> Result<Option<T>, CliError> {
    serde_json::from_value(Some(text.trim()).filter(|text| *text != "none").into())
        .map_err(|_| invalid("--if-version", "expected the version that `leasehold actor state` shows, or `none`"))
}

/// Prints the state to stdout and its version to stderr, so that a pipe gets plain JSON.
fn show(stored: &ActorStored, target: &Target) {
    if target.connection.json {
        return render::line(stored, true);
    }
    let state = stored.state.as_ref().map_or("null".into(), |state| String::from_utf8_lossy(state.bytes()));
    output::data(&output::printable(&state.replace(['\n', '\r', '\t'], " ")));
    output::note(&match stored.version.zip(stored.schema) {
        Some((version, schema)) => format!("version {version}, schema {schema}"),
        None => "version none: no state is stored".to_owned(),
    });
    for warning in &stored.warnings {
        output::warn(warning);
    }
}

pub(super) async fn read(server: &Server, target: &Target) -> Result<(), CliError> {
    show(&server.ask(server.engine.read_actor(at!(ReadActor, target))).await?.into(), target);
    Ok(())
}

pub(super) async fn watch(server: &Server, target: &Target) -> Result<(), CliError> {
    let mut feed = server.for_feeds().watch_actor(at!(WatchActor, target)).await?;
    while !output::is_closed() {
        let Some(stored) = feed.next().await else { break };
        show(&stored?.into(), target);
    }
    Ok(())
}

/// Returns the state and the schema if a text is the output of `actor state --json`.
fn unwrapped(json: &JsonText) -> Option<(JsonText, u32)> {
    let shown: ActorSnapshot = leasehold_input::from_json(json.bytes()).ok()?;
    shown.version?;
    shown.state.zip(shown.schema)
}

impl Edit {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let most = self.target.connection.bytes_max(STATE_BYTES_MAX);
        let given = json("state", self.state.as_deref(), self.state_file.as_deref(), most)?;
        let given = given.ok_or_else(|| invalid("state", "expected a JSON object"))?;
        let (state, schema) = unwrapped(&given).map_or((given, None), |(state, schema)| (state, Some(schema)));

        let mut args = at!(PutActor, self.target, state);
        args.if_version = version(&self.if_version)?;
        args.schema = self.schema.or(schema);
        args.force = self.force;

        // A new state without a schema would be stored as schema 1. Refuse that if the workers use a later one.
        let name = &self.target.address.0;
        let namespace = self.target.namespace.as_ref().map_or(tasks::DEFAULT_NAMESPACE, Namespace::as_str);
        let declared = if args.schema.is_none() { tasks::schema_of(server, name, namespace).await? } else { None };
        if let (Some(declared @ 2..), None) = (declared, args.if_version) {
            let remedy = format!(
                "pass --schema {declared} if your state uses that schema, or a lower number to have it migrated"
            );
            return Err(invalid("--schema", format!("the workers of {name} write schema {declared}; {remedy}")));
        }

        // An existing state keeps its schema, so warn if that is older than the workers' schema.
        let mut stored = server.ask(server.engine.put_actor(args)).await?;
        if let Some((kept, declared)) = stored.schema.zip(declared).filter(|(kept, declared)| kept < declared) {
            stored.warnings.push(format!(
                "the state keeps schema {kept}, and the workers will migrate it to {declared}; \
                 if it already uses the new schema, edit it again with --schema {declared}"
            ));
        }
        show(&stored, &self.target);
        Ok(())
    }
}
