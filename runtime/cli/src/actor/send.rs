//! `leasehold actor ask` and `tell`: call a method of an actor, with or without waiting for its result.
//!
//! The call goes to a live actor if `--live` is given, or if only live actors have the name. Otherwise it is stored as
//! a message to a durable actor.

use super::{Target, at, json, live};
use crate::error::{CliError, invalid};
use crate::reconnect::Reconnect;
use crate::server::Server;
use crate::tasks::Declared;
use crate::{output, wait};
use clap::Args;
use leasehold_contract::{ActorMessage, CallLiveActor, ListWorkers, MailboxAddress, Streams, Workers};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::mailbox::MESSAGE_BYTES_MAX;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The largest request that calls a live actor.
const LIVE_BYTES_MAX: usize = leasehold_operations::named("call_live_actor").body_bytes;

#[derive(Args, Debug)]
pub(super) struct Message {
    #[command(flatten)]
    pub target: Target,
    /// The name of the method to call.
    method: String,
    /// The method's argument, as JSON.
    #[arg(allow_negative_numbers = true)]
    argument: Option<String>,
    /// Read the JSON argument from this file, or from stdin with `-`.
    #[arg(long, conflicts_with = "argument")]
    argument_file: Option<PathBuf>,
    /// The lane (queue) to send to. Defaults to the lane, priority and policy that the actor's workers declare.
    #[arg(long)]
    lane: Option<LaneId>,
    /// Prevent duplicates: if a message with this key already exists, use it instead of sending another.
    #[arg(long)]
    idempotency_key: Option<String>,
    /// Send the message even if no running worker serves this method or lane. Later messages will wait behind it.
    #[arg(long)]
    force: bool,
    /// Call the live actor, even if a durable actor has the same name, or your API key lacks the scope `read`.
    #[arg(long, conflicts_with_all = ["lane", "idempotency_key", "force"])]
    live: bool,
}

#[derive(Args, Debug)]
pub(super) struct Ask {
    #[command(flatten)]
    pub message: Message,
    #[command(flatten)]
    reconnect: Reconnect,
    /// The longest wait for the result of a live actor. Defaults to 30s.
    #[arg(long, value_name = "DURATION", value_parser = leasehold_input::duration)]
    timeout: Option<Duration>,
}

impl Ask {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        if let Some(call) = self.message.live_call(server).await? {
            let timeout = self.timeout.unwrap_or_else(|| call.timeout());
            return live::call(server, call.asking(timeout), self.message.target.connection.json).await;
        }
        if self.timeout.is_some() {
            return Err(invalid(
                "--timeout",
                "only the ask of a live actor has a timeout; leave it out, or add --live",
            ));
        }

        let (id, shown) = self.message.send(server, true).await?;
        wait::finish(&self.message.target.connection, &self.reconnect, id, shown).await
    }
}

impl Message {
    pub async fn tell(&self, server: &Server) -> Result<(), CliError> {
        if let Some(call) = self.live_call(server).await? {
            return live::call(server, call, self.target.connection.json).await;
        }

        let (id, shown) = self.send(server, false).await?;
        output::outcome(&shown, &[&id.plain()], self.target.connection.json);
        output::rescue(&id.plain());
        Ok(())
    }

    /// Returns the message as a tell to a live actor, unless it is for a durable one.
    async fn live_call(&self, server: &Server) -> Result<Option<CallLiveActor>, CliError> {
        if !self.live && (self.force || !live::is_only_live(server, &self.target).await?) {
            return Ok(None);
        }

        let (name, key) = live::address(&self.target)?;
        let durable_options = [("--lane", self.lane.is_some()), ("--idempotency-key", self.idempotency_key.is_some())];
        if let Some((option, _)) = durable_options.into_iter().find(|(_, is_given)| *is_given) {
            let cause = format!("{name} is a live actor, whose messages are not stored; leave the option out");
            return Err(invalid(option, cause));
        }

        let mut call = CallLiveActor::new(name, key, &self.method);
        call.argument = json("argument", self.argument.as_deref(), self.argument_file.as_deref(), LIVE_BYTES_MAX)?;
        Ok(Some(call))
    }

    /// Sends the message to a durable actor. Returns its execution id, and the output for `--json`.
    async fn send(&self, server: &Server, ask: bool) -> Result<(ExecutionId, Value), CliError> {
        let (mut args, mut item) = (at!(SendToActor, self.target), ActorMessage::new(&self.method));
        let most = self.target.connection.bytes_max(MESSAGE_BYTES_MAX);
        item.payload = json("argument", self.argument.as_deref(), self.argument_file.as_deref(), most)?;
        (item.ask, item.lane_id, item.idempotency_key) = (ask, self.lane.clone(), self.idempotency_key.clone());

        let mut warnings = Vec::from_iter(self.take_declared(server, &mut item).await?);
        warnings.extend(if self.force { None } else { self.check(server, item.lane_id.clone()).await? });

        args.items.push(item);
        let sent = server.ask(server.engine.send_to_actor(args)).await?.items.pop();
        let sent =
            sent.ok_or_else(|| CliError::Failed("the server's response contains no message id".to_owned()))??;

        for warning in warnings.iter().filter(|_| !self.target.connection.json) {
            output::warn(warning);
        }
        let (id, outcome) = (sent.execution_id, if sent.duplicate { "duplicate" } else { "created" });
        Ok((id, serde_json::json!({"execution_id": id, "id": id.plain(), "outcome": outcome, "warnings": warnings})))
    }

    /// Gives a message the lane, priority and policy that workers have declared for its method, as an SDK's client
    /// would. Returns a warning if they cannot be read.
    async fn take_declared(&self, server: &Server, item: &mut ActorMessage) -> Result<Option<&'static str>, CliError> {
        let kind = format!("{}.{}", self.target.address.0, self.method);
        let namespace = self.target.namespace.as_ref().map_or("default", Namespace::as_str);
        let declared = match Declared::to_take(server, &kind, namespace, self.lane.as_ref().map(LaneId::as_str)).await {
            Err(error) if error.is_forbidden() => {
                return Ok(Some(
                    "the method's declared options were not applied, because your API key may not list tasks",
                ));
            }
            declared => declared?,
        };
        if let Some(task) = declared.of(self.lane.as_ref().map_or("", LaneId::as_str)) {
            item.lane_id.get_or_insert_with(|| task.lane_id.clone());
            (item.priority, item.policy) = (task.priority, task.policy.clone());
        }
        Ok(None)
    }

    /// Refuses a method or a lane that the actor's running workers do not serve. Returns a warning instead if the actor
    /// has no running worker, or the workers cannot be listed.
    async fn check(&self, server: &Server, lane: Option<LaneId>) -> Result<Option<&'static str>, CliError> {
        let name = &self.target.address.0;
        let read = |cursor| server.engine.list_workers(ListWorkers { cursor, ..ListWorkers::default() });
        let workers = match server.pages(read, |page| (page.items, page.next)).await {
            Err(error) if error.is_forbidden() => {
                return Ok(Some(
                    "the method name was not checked, because your API key may not list workers; \
                     to call a live actor, add --live",
                ));
            }
            workers => workers?,
        };

        let (prefix, kind) = (format!("{name}."), format!("{name}.{}", self.method));
        let kinds = workers.iter().flat_map(|worker| &worker.kinds);
        let methods: BTreeSet<_> = kinds.filter_map(|kind| kind.strip_prefix(&prefix)).collect();
        if methods.is_empty() {
            return Ok(Some("no running worker serves this actor, so the message will wait until one starts"));
        }

        let serving = workers.iter().filter(|worker| worker.kinds.contains(&kind));
        let lanes: BTreeSet<_> = serving.flat_map(|worker| &worker.lanes).map(LaneId::as_str).collect();
        let lane = lane.map_or_else(|| MailboxAddress::lane_of(name), Ok)?;
        for (field, given, known) in [("method", self.method.as_str(), methods), ("lane", lane.as_str(), lanes)] {
            if !known.contains(given) {
                let known = Vec::from_iter(known).join(", ");
                let effect = "add --force to send the message anyway, but later messages will wait behind it";
                return Err(invalid(
                    field,
                    format!("the running workers of {name} do not serve {given} (available: {known}); {effect}"),
                ));
            }
        }
        Ok(None)
    }
}
