//! The low-level subcommands of `leasehold flow`, which build or advance a flow one operation at a time.
//!
//! A `Step` here is one such operation, and has nothing to do with the steps of a workflow. Each subcommand sends one
//! request and prints the server's answer.

use super::flow_id;
use crate::connection::{Connection, execution_id};
use crate::error::{CliError, invalid};
use crate::help::sentence;
use crate::output;
use clap::{Args, Subcommand};
use futures::TryFutureExt;
use futures::future::BoxFuture;
use leasehold_client::{Routes, wire};
use leasehold_contract::EngineResult;
use serde_json::{Value, json};

/// The arguments of an operation on a flow.
#[derive(Args, Debug)]
pub struct OfFlow {
    /// The flow id.
    pub flow: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments of an operation on a member of a flow.
#[derive(Args, Debug)]
pub struct OfMember {
    /// The flow id.
    pub flow: String,
    /// The member's execution id.
    pub execution: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments of an operation on an execution.
#[derive(Args, Debug)]
pub struct OfExecution {
    /// The execution id.
    pub execution: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that create a flow without members.
#[derive(Args, Debug)]
pub struct Create {
    /// The kind of flow, a label chosen by its creator.
    pub kind: String,
    /// The flow's namespace. Defaults to your API key's namespace, or `default`.
    #[arg(long)]
    pub namespace: Option<String>,
    /// The id for the new flow.
    #[arg(long)]
    pub flow_id: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that name the two members of a dependency.
#[derive(Args, Debug)]
pub struct Ends {
    /// The flow id.
    pub flow: String,
    /// The execution id of the member that must succeed first.
    pub upstream: String,
    /// The execution id of the member that waits for the upstream member.
    pub downstream: String,
    /// Set to any non-empty text to use the upstream member's result as the downstream member's payload.
    #[arg(long)]
    pub data_passing_ref: Option<String>,
    /// The dependency id. `flow stage` generates one by default, and `flow apply` requires it.
    #[arg(long)]
    pub edge_id: Option<String>,
    /// The revision of the flow's graph that you last saw. `flow stage` fails if the graph has changed since then.
    #[arg(long)]
    pub revision: u64,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Arguments that resolve a dependency with the outcome of its upstream.
#[derive(Args, Debug)]
pub struct Resolve {
    /// The flow id.
    pub flow: String,
    /// The dependency id.
    pub edge: String,
    /// The execution id of the member that must succeed first.
    pub upstream: String,
    /// The execution id of the member that waits for the upstream member.
    pub downstream: String,
    /// The upstream member's outcome: `success`, `failed`, `cancelled`, `expired` or `skipped`.
    pub outcome: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that set how many of a member's upstreams must succeed.
#[derive(Args, Debug)]
pub struct Policy {
    /// The flow id.
    pub flow: String,
    /// The execution id of the member that waits.
    pub execution: String,
    /// The join policy: `all_of`, `any_of`, `quorum` or `always`.
    pub kind: String,
    /// With `quorum`, the number of upstream members that must succeed.
    #[arg(long)]
    pub k: Option<u64>,
    /// The action for unfinished upstream members once the join is satisfied: `cancel_remaining` or `let_run`.
    #[arg(long)]
    pub on_satisfied: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that name one dependency.
#[derive(Args, Debug)]
pub struct OfEdge {
    /// The flow id.
    pub flow: String,
    /// The dependency id.
    pub edge: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that list the dependencies of a member.
#[derive(Args, Debug)]
pub struct Edges {
    /// The flow id.
    pub flow: String,
    /// The member's execution id.
    pub execution: String,
    /// List the member's outgoing dependencies instead of its incoming ones.
    #[arg(long)]
    pub outgoing: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that start the cancellation of a flow.
#[derive(Args, Debug)]
pub struct CancelHeader {
    /// The flow id.
    pub flow: String,
    /// The reason to record for the cancellation.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Which members to cancel: `cancel_all`, `cancel_pending` (those that have not started) or `flow_only` (none).
    #[arg(long, default_value = "cancel_all")]
    pub policy: String,
    /// The time that the engine waits before it cancels the members itself, in milliseconds.
    #[arg(long)]
    pub grace_ms: Option<u64>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The arguments that read or set a tag of a flow.
#[derive(Args, Debug)]
pub struct Tag {
    /// The flow id.
    pub flow: String,
    /// The tag name, in the form `namespace.name`.
    pub key: String,
    /// The new value; omit it to read the tag.
    pub value: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// One step of building or driving a flow by hand.
#[derive(Debug, Subcommand)]
pub enum Step {
    #[command(about = sentence("create_flow"))]
    Create(Create),
    #[command(about = sentence("add_execution_to_flow"))]
    Add(OfMember),
    #[command(about = sentence("stage_dependency_edge"))]
    Stage(Ends),
    #[command(about = sentence("apply_dependency_to_child"))]
    Apply(Ends),
    #[command(about = sentence("set_edge_group_policy"))]
    Policy(Policy),
    #[command(about = sentence("describe_edge"))]
    Edge(OfEdge),
    #[command(about = sentence("list_edges"))]
    Edges(Edges),
    #[command(about = sentence("resolve_dependency"))]
    Resolve(Resolve),
    #[command(about = sentence("cascade_completion"))]
    Cascade(OfExecution),
    #[command(about = sentence("evaluate_flow_eligibility"))]
    Eligibility(OfExecution),
    #[command(about = sentence("resolve_execution_flow_id"))]
    Of(OfExecution),
    #[command(about = sentence("cancel_flow_header"))]
    CancelHeader(CancelHeader),
    #[command(about = sentence("ack_cancel_member"))]
    AckCancel(OfMember),
    #[command(about = sentence("drain_sibling_cancel_group"))]
    DrainSiblings(OfMember),
    #[command(about = sentence("reconcile_sibling_cancel_group"))]
    ReconcileSiblings(OfMember),
    #[command(about = sentence("project_flow_summary"))]
    Project(OfFlow),
    /// Show or set one tag of a flow.
    Tag(Tag),
}

/// Validates an execution id before it is put into a request body.
fn execution(text: &str) -> Result<String, CliError> {
    execution_id(text).map(|id| id.to_string())
}

impl Step {
    pub(super) const fn connection(&mut self) -> &mut Connection {
        match self {
            Self::Create(args) => &mut args.connection,
            Self::Add(args) | Self::AckCancel(args) | Self::DrainSiblings(args) | Self::ReconcileSiblings(args) => {
                &mut args.connection
            }
            Self::Stage(args) | Self::Apply(args) => &mut args.connection,
            Self::Policy(args) => &mut args.connection,
            Self::Edge(args) => &mut args.connection,
            Self::Edges(args) => &mut args.connection,
            Self::Resolve(args) => &mut args.connection,
            Self::Cascade(args) | Self::Eligibility(args) | Self::Of(args) => &mut args.connection,
            Self::CancelHeader(args) => &mut args.connection,
            Self::Project(args) => &mut args.connection,
            Self::Tag(args) => &mut args.connection,
        }
    }

    fn call<'a>(&self, routes: Routes<'a>) -> Result<BoxFuture<'a, EngineResult<Value>>, CliError> {
        Ok(match self {
            Self::Create(args) => {
                let request = wire::CreateFlowRequest {
                    flow_id: args.flow_id.clone(),
                    flow_kind: args.kind.clone(),
                    namespace: args.namespace.clone(),
                    ..wire::CreateFlowRequest::default()
                };
                Box::pin(routes.create_flow(&request).map_ok(|answer| json!(answer)))
            }
            Self::Add(args) => routes.add_execution_to_flow(
                &flow_id(&args.flow)?,
                &wire::AddExecutionToFlowRequest { execution_id: execution(&args.execution)?, flow_id: None },
            ),
            Self::Stage(args) => {
                let request = wire::StageDependencyEdgeRequest {
                    edge_id: args.edge_id.clone(),
                    upstream_execution_id: execution(&args.upstream)?,
                    downstream_execution_id: execution(&args.downstream)?,
                    data_passing_ref: args.data_passing_ref.clone(),
                    expected_graph_revision: args.revision,
                    ..wire::StageDependencyEdgeRequest::default()
                };
                routes.stage_dependency_edge(&flow_id(&args.flow)?, &request)
            }
            Self::Apply(args) => {
                let missing = || invalid("edge_id", "pass --edge-id with the id that `flow stage` printed");
                let request = wire::ApplyDependencyToChildRequest {
                    edge_id: args.edge_id.clone().ok_or_else(missing)?,
                    upstream_execution_id: execution(&args.upstream)?,
                    downstream_execution_id: execution(&args.downstream)?,
                    data_passing_ref: args.data_passing_ref.clone(),
                    graph_revision: args.revision,
                    ..wire::ApplyDependencyToChildRequest::default()
                };
                routes.apply_dependency_to_child(&flow_id(&args.flow)?, &request)
            }
            Self::Policy(args) => {
                let (kind, on_satisfied) = (args.kind.clone(), args.on_satisfied.clone());
                let request = wire::SetEdgeGroupPolicyRequest { kind, on_satisfied, k: args.k };
                routes.set_edge_group_policy(&flow_id(&args.flow)?, &execution(&args.execution)?, &request)
            }
            Self::Edge(args) => routes.describe_edge(&flow_id(&args.flow)?, &args.edge),
            Self::Edges(args) => {
                let member = Some(execution(&args.execution)?);
                let (outgoing, incoming) = if args.outgoing { (member, None) } else { (None, member) };
                routes.list_edges(&flow_id(&args.flow)?, &wire::ListEdgesQuery { outgoing, incoming })
            }
            Self::Resolve(args) => {
                let request = wire::ResolveDependencyRequest {
                    upstream_execution_id: execution(&args.upstream)?,
                    downstream_execution_id: execution(&args.downstream)?,
                    upstream_outcome: args.outcome.clone(),
                    flow_id: None,
                };
                routes.resolve_dependency(&flow_id(&args.flow)?, &args.edge, &request)
            }
            Self::Cascade(args) => {
                routes.cascade_completion(&execution(&args.execution)?, &wire::CascadeCompletionRequest::default())
            }
            Self::Eligibility(args) => routes.evaluate_flow_eligibility(&execution(&args.execution)?),
            Self::Of(args) => routes.resolve_execution_flow_id(&execution(&args.execution)?),
            Self::CancelHeader(args) => {
                let request = wire::CancelFlowHeaderRequest {
                    reason: args.reason.clone(),
                    cancellation_policy: Some(args.policy.clone()),
                    grace_ms: args.grace_ms,
                    flow_id: None,
                };
                routes.cancel_flow_header(&flow_id(&args.flow)?, &request)
            }
            Self::AckCancel(args) => routes.ack_cancel_member(&flow_id(&args.flow)?, &execution(&args.execution)?),
            Self::DrainSiblings(args) => {
                routes.drain_sibling_cancel_group(&flow_id(&args.flow)?, &execution(&args.execution)?)
            }
            Self::ReconcileSiblings(args) => {
                routes.reconcile_sibling_cancel_group(&flow_id(&args.flow)?, &execution(&args.execution)?)
            }
            Self::Project(args) => routes.project_flow_summary(&flow_id(&args.flow)?),
            Self::Tag(Tag { flow, key, value: None, .. }) => routes.get_flow_tag(&flow_id(flow)?, key),
            Self::Tag(Tag { flow, key, value: Some(value), .. }) => {
                let request = wire::SetFlowTagRequest { value: value.clone(), flow_id: None };
                routes.set_flow_tag(&flow_id(flow)?, key, &request)
            }
        })
    }

    pub(super) async fn run(&mut self) -> Result<(), CliError> {
        let server = self.connection().server()?;
        let answer = server.ask(self.call(server.routes())?).await?;
        output::step(&if answer.is_null() { json!("ok") } else { answer }, self.connection().json);
        Ok(())
    }
}
