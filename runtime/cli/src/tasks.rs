//! `leasehold tasks`, and the comparison of a submit with the declared task.
//!
//! When a worker starts, it *declares* each of its tasks: the kind, the lane and the default options. `leasehold
//! submit` warns if it differs from that declaration, and copies it with `--as-declared`.

use crate::error::{CliError, invalid};
use crate::fields::typed;
use crate::render;
use crate::server::Server;
use crate::table::Table;
use leasehold_client::wire::CreateExecutionRequest;
use leasehold_contract::{ListTasks, TaskEntry, Workers};
use leasehold_core::full_policy::Policy;
use leasehold_core::ids::LaneId;
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::record::Extras;
use serde_json::{Map, Value, json};

pub(crate) const DEFAULT_NAMESPACE: &str = "default";

pub(crate) async fn list(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let page = server.ask(server.engine.list_tasks(typed(&fields)?)).await?;
    if as_json {
        render::show(&page, true);
        return Ok(());
    }
    let mut table = Table::new(["KIND", "LANE", "NAMESPACE", "WORKERS", "RETRIES", "DESCRIPTION"]);
    for task in &page.items {
        let policy = task.policy.as_ref().map(|json| ExecutionPolicy::from_json(json.bytes())).transpose()?;
        let retries = policy.map(|policy| policy.retry_policy.map_or(0, |retry| retry.max_retries).to_string());
        table.row([
            &*task.execution_kind,
            task.lane_id.as_str(),
            task.namespace.as_str(),
            &task.workers.to_string(),
            &retries.unwrap_or_default(),
            task.description.as_deref().unwrap_or_default(),
        ]);
    }
    table.show_or("no task is declared; a worker declares its tasks when it starts");
    render::more("cursor", page.next.as_deref());
    Ok(())
}

/// Lists all declarations. If the API key is restricted to another namespace, lists those of that namespace instead.
async fn listed(server: &Server, kind: Option<&str>, namespace: Option<&str>) -> Result<Vec<TaskEntry>, CliError> {
    let mut args: ListTasks = typed(&json!({"execution_kind": kind, "namespace": namespace}))?;
    let mut tasks = Vec::new();
    loop {
        match server.ask(server.engine.list_tasks(args.clone())).await {
            Err(error)
                if args.namespace.is_some() && error.refusal().is_some_and(|it| it.code() == "namespace_refused") =>
            {
                args.namespace = None;
            }
            page => {
                let page = page?;
                tasks.extend(page.items);
                args.cursor = page.next;
                if args.cursor.is_none() {
                    return Ok(tasks);
                }
            }
        }
    }
}

/// Returns the highest schema version that workers declare for an actor, in `namespace` or else in the default one.
/// Returns `None` if there is none, or if the API key may not list tasks.
pub(crate) async fn schema_of(server: &Server, name: &str, namespace: &str) -> Result<Option<u32>, CliError> {
    for namespace in [namespace].into_iter().chain((namespace != DEFAULT_NAMESPACE).then_some(DEFAULT_NAMESPACE)) {
        let tasks = match listed(server, None, Some(namespace)).await {
            Err(error) if error.is_forbidden() => return Ok(None),
            tasks => tasks?,
        };
        let own = tasks.into_iter().filter_map(|task| task.actor).filter(|actor| actor.name == name);
        if let Some(schema) = own.map(|actor| actor.schema).max() {
            return Ok(Some(schema));
        }
    }
    Ok(None)
}

/// The declarations of one kind.
pub(crate) struct Declared(Vec<TaskEntry>);

impl Declared {
    /// Reads the declarations of a namespace. If it has none, reads those of the default namespace, whose workers often
    /// serve all namespaces.
    pub async fn read(server: &Server, kind: &str, namespace: &str) -> Result<Self, CliError> {
        let mut tasks = listed(server, Some(kind), Some(namespace)).await?;
        if tasks.is_empty() && namespace != DEFAULT_NAMESPACE {
            tasks = listed(server, Some(kind), Some(DEFAULT_NAMESPACE)).await?;
        }
        Ok(Self(tasks))
    }

    /// Reads the declarations that `--as-declared` may copy. `lane` is the value of `--lane`.
    ///
    /// A tenant's declaration must not hide the one in the default namespace. So if the two have different lanes, the
    /// user must choose one with `--lane`.
    pub async fn to_take(server: &Server, kind: &str, namespace: &str, lane: Option<&str>) -> Result<Self, CliError> {
        let mut tasks = listed(server, Some(kind), Some(namespace)).await?;
        if namespace == DEFAULT_NAMESPACE {
            return Ok(Self(tasks));
        }
        // List all visible namespaces and filter here. Asking for the default namespace would count as a denied call if
        // the API key is restricted to another one.
        let mut shared = listed(server, Some(kind), None).await?;
        shared.retain(|task| {
            task.namespace.as_str() == DEFAULT_NAMESPACE && tasks.iter().all(|own| own.lane_id != task.lane_id)
        });
        let is_contested = !tasks.is_empty() && !shared.is_empty();
        tasks.extend(shared);
        if is_contested && tasks.iter().all(|task| Some(task.lane_id.as_str()) != lane) {
            let lanes: Vec<_> = tasks.iter().map(|task| format!("{} (by {})", task.lane_id, task.namespace)).collect();
            let fault =
                format!("two namespaces declare {kind}, in the lanes {}; choose one with --lane", lanes.join(", "));
            return Err(invalid("--lane", fault));
        }
        Ok(Self(tasks))
    }

    /// Returns the declaration of this lane, or the only one.
    pub fn of(&self, lane: &str) -> Option<&TaskEntry> {
        self.0.iter().find(|task| task.lane_id.as_str() == lane).or(self.0.first().filter(|_| self.0.len() == 1))
    }

    fn lanes(&self) -> String {
        self.0.iter().map(|task| task.lane_id.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// Returns the declaration that `--as-declared` takes.
    pub fn chosen(&self, lane: &str) -> Result<&TaskEntry, CliError> {
        self.of(lane).ok_or_else(|| match self.0.len() {
            0 => invalid("--as-declared", "no worker has declared this kind; `leasehold tasks` lists the known ones"),
            _ => invalid(
                "--as-declared",
                format!("the task is declared in several lanes: {}; choose one with --lane", self.lanes()),
            ),
        })
    }

    /// Returns a warning if the lane or the options of a request are not the declared ones.
    pub fn difference(&self, request: &CreateExecutionRequest) -> Result<Option<String>, CliError> {
        let (lane, mut parts) = (request.lane_id.as_deref().unwrap_or_default(), Vec::new());
        if !self.0.is_empty() && self.0.iter().all(|task| task.lane_id.as_str() != lane) {
            parts.push(format!("lane (declared: {})", self.lanes()));
        }
        if let Some(declared) = self.of(lane).and_then(|task| task.policy.as_ref()) {
            let given = Policy::parse(request.policy.as_deref().map_or("{}", |json| json.get()).as_bytes())?;
            let differing = given.differences_from_declared(Policy::parse(declared.bytes())?)?;
            parts.extend(differing.into_iter().map(|member| label(member).to_owned()));
        }
        let (kind, parts) = (&request.execution_kind, parts.join(", "));
        let warning = format!(
            "this submission differs from the declared task {kind} in {parts}; \
             add --as-declared to use the declared options"
        );
        Ok((!parts.is_empty()).then_some(warning))
    }
}

/// Parses a policy into its JSON fields.
pub(crate) fn members(policy: &[u8]) -> Result<Map<String, Value>, CliError> {
    serde_json::from_slice(policy).map_err(|error| invalid("policy", error))
}

/// Returns the name by which users know a member of a policy.
fn label(member: &str) -> &str {
    match member {
        "retry_policy" => "retries",
        "timeout_policy" => "time limits",
        "budget_ids" => "budgets",
        "quota_policy_id" => "quota",
        "routing_requirements" => "requires",
        other => other.trim_end_matches("_ms"),
    }
}

/// Returns a warning if an accepted submit differs from the declared task.
pub(crate) async fn warning(server: &Server, request: &CreateExecutionRequest, namespace: &str) -> Option<String> {
    compared(Declared::read(server, &request.execution_kind, namespace).await.and_then(|all| all.difference(request)))
}

/// Warns of an `after_failure` that no worker would run. Otherwise the mistake would show only at a failure.
pub(crate) async fn hook_warning(server: &Server, request: &CreateExecutionRequest, namespace: &str) -> Option<String> {
    let read = async {
        let policy = request.policy.as_deref().map_or("{}", |json| json.get());
        let Some(hook) = Extras::from_policy(policy.as_bytes())?.hook()? else { return Ok(None) };
        let (kind, lane) = (&hook.execution_kind, hook.lane_id.as_ref().map_or("default", LaneId::as_str));
        let Declared(tasks) = Declared::read(server, kind, namespace).await?;
        let warning = format!("no worker has declared the after_failure task {kind:?} in the lane {lane}");
        Ok::<_, CliError>(tasks.iter().all(|task| task.lane_id.as_str() != lane).then_some(warning))
    };
    compared(read.await)
}

/// Turns a failed comparison into a warning, unless it failed because the API key may not list tasks.
fn compared(outcome: Result<Option<String>, CliError>) -> Option<String> {
    match outcome {
        Ok(warning) => warning,
        Err(error) if error.is_forbidden() => None,
        Err(error) => Some(format!("the submission could not be compared with the declared task: {error}")),
    }
}
