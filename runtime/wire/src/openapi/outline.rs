//! Makes the OpenAPI document readable: adds a summary, a description and tags to each route, and orders the routes.
//!
//! The texts come from the route's row in the table of operations. The row's [`Tier`] puts everyday routes first.

use super::Endpoint;
use leasehold_operations::{OF_READ_TOKEN, Operation, Scope, Subject, Tier, scopes_of_route};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

const EVERYDAY: &str = "everyday";
const MANUAL: &str = "manual_steps";

/// The routes without a row in the table of operations, as name, scope and summary. The health probes have no scope,
/// because they need no API key.
const OTHERS: [(&str, Option<Scope>, &str); 14] = [
    ("batch", Some(Scope::Work), "Complete, fail, renew and poll in one request."),
    ("exchange", Some(Scope::Work), "Run a batch in compact form: a JSON header followed by raw results or payloads."),
    ("placement", Some(Scope::Any), "List the partitions in which this node would create executions."),
    ("claim_or_poll", Some(Scope::Work), "Poll for tasks with `credits`, or ask for a grant with `grant_ttl_ms`."),
    ("read_waitpoint_token_of_execution", Some(Scope::Operate), "Show the token of an execution's waitpoint."),
    ("whoami", Some(Scope::Any), "Show the caller's name, scopes and namespace."),
    ("issue_read_token", Some(Scope::Payloads), "Issue a token with which a browser follows one execution."),
    ("issue_actor_token", Some(Scope::Payloads), "Issue a token with which a browser watches one actor."),
    ("backup", Some(Scope::Admin), "Return a copy of a SQLite store."),
    ("openapi", Some(Scope::Any), "Return this document."),
    ("health", None, "Check that the node and its store work."),
    ("liveness", None, "Check that the process is alive (liveness probe)."),
    ("readiness", None, "Check that the node accepts requests (readiness probe)."),
    ("metrics", Some(Scope::Read), "Return the metrics for Prometheus."),
];

/// The routes in [`OTHERS`] that span all namespaces.
const OTHERS_OF_SERVER: [&str; 2] = ["backup", "metrics"];

/// The routes that reject only some requests of a namespace-scoped API key, with what such a key cannot do.
const PARTLY_OF_SERVER: [(&str, &str); 3] = [
    ("list_flows", "set `partition`"),
    ("claim_or_poll", "set `grant_ttl_ms`"),
    ("subscribe_events", "subscribe to the audit log"),
];

impl Endpoint {
    /// Returns the row that describes the route. If several rows share the route, it is the first of the lowest tier.
    pub(super) fn row(&self) -> Option<&'static Operation> {
        let rows = leasehold_operations::all().filter(|row| (row.method, row.path) == (self.method, self.path));
        rows.min_by_key(|row| row.tier)
    }

    /// Returns the scope and the summary of a route without a row.
    fn other(&self) -> Option<(Option<Scope>, &'static str)> {
        OTHERS.iter().find(|(name, ..)| *name == self.name).map(|&(_, scope, summary)| (scope, summary))
    }

    /// Returns the scopes of which a request needs one.
    pub fn scopes(&self) -> Vec<Scope> {
        self.other().map_or_else(|| scopes_of_route(self.method, self.path), |(scope, _)| Vec::from_iter(scope))
    }

    /// Returns true if a caller may send the request again after an unknown outcome, whichever row it selects.
    fn is_repeatable(&self) -> bool {
        let mut rows = leasehold_operations::all().filter(|row| (row.method, row.path) == (self.method, self.path));
        self.row().is_some() && rows.all(|row| row.repeatable)
    }

    /// Returns the sentences that name the scopes.
    fn needs(&self) -> Option<String> {
        let scopes = self.scopes();
        if *scopes.first()? == Scope::Any {
            return Some("Any API key may call it.".to_owned());
        }
        let names: Vec<_> = scopes.iter().map(|scope| format!("`{scope}`")).collect();
        let rest = match self.row() {
            _ if names.len() > 1 => ", depending on the request.".to_owned(),
            Some(Operation { and_scope: Some(other), .. }) => format!(", and also `{other}`."),
            Some(Operation { redacts: true, .. }) => {
                ". Without the scope `payloads`, user data is left out of the response.".to_owned()
            }
            _ => ".".to_owned(),
        };
        Some(format!("Needs the scope {}{rest}", names.join(" or ")))
    }

    /// Returns the sentence that says what a namespace-scoped API key cannot do on this route, if anything.
    fn namespace_restriction(&self) -> Option<String> {
        if let Some((_, action)) = PARTLY_OF_SERVER.iter().find(|(name, _)| *name == self.name) {
            return Some(format!("A namespace-scoped API key cannot {action}."));
        }

        let spans_namespaces = match self.row() {
            Some(row) => row.subject == Subject::Server,
            None => OTHERS_OF_SERVER.contains(&self.name),
        };
        spans_namespaces.then(|| "A namespace-scoped API key cannot call it.".to_owned())
    }

    /// Returns the groups under which the route is listed: its concern, and then its row's topic if that differs.
    fn headings(&self) -> impl Iterator<Item = &'static str> {
        let topic = self.row().filter(|row| row.topic_name() != row.concern).map(Operation::topic_name);
        [self.concern].into_iter().chain(topic)
    }

    fn tier(&self) -> Tier {
        self.row().map_or(Tier::Advanced, |row| row.tier)
    }
}

/// Adds the summary, the description, the scopes, the tags, and whether a request other than `GET` is safe to retry.
///
/// Client generators name a route's module after its first tag, so the concern comes before a topic and `everyday`.
pub(super) fn describe(endpoint: &Endpoint, operation: &mut Value) {
    let other = || endpoint.other().map(|(_, summary)| summary);
    if let Some(summary) = endpoint.row().map(|row| row.summary).or_else(other) {
        operation["summary"] = summary.into();
    }
    if let Some(needs) = endpoint.needs() {
        // The details of a row describe its Rust types, which need not be its JSON.
        let row = endpoint.row().filter(|row| !row.has_own_json);
        let details = row.map_or_default(|row| row.details.replace('\n', ""));
        let restriction = endpoint.namespace_restriction().unwrap_or_default();
        operation["description"] = format!("{details} {needs} {restriction}").trim().into();
        operation["x-scopes"] = endpoint.scopes().into_iter().map(Scope::name).collect();
    }
    if endpoint.method != "GET" && endpoint.is_repeatable() {
        operation["x-repeatable"] = true.into();
    }
    if OF_READ_TOKEN.contains(&endpoint.name) {
        operation["security"] = json!([{"token": []}, {"read_token": []}, {}]);
    }
    operation["tags"] = match endpoint.tier() {
        Tier::Everyday => endpoint.headings().chain([EVERYDAY]).collect(),
        Tier::Manual => json!([MANUAL]),
        Tier::Advanced => endpoint.headings().collect(),
    };
}

/// Returns the tags in the order in which a viewer shows them.
pub(super) fn tags(endpoints: &[Endpoint]) -> Vec<Value> {
    let mut tags =
        vec![json!({"name": EVERYDAY, "description": "The operations that most applications and workers need."})];
    for name in endpoints.iter().flat_map(Endpoint::headings) {
        let tag = json!({"name": name});
        if !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    let manual = "Low-level operations on claims, flows and timers. The engine normally performs them automatically.";
    tags.push(json!({"name": MANUAL, "description": manual}));
    tags
}

/// An object that keeps the order of its members. A `Value` sorts them by name.
enum Ordered<'a> {
    Members(Vec<(&'a str, Ordered<'a>)>),
    Whole(&'a Value),
}

impl Serialize for Ordered<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Members(members) => serializer.collect_map(members.iter().map(|(name, value)| (name, value))),
            Self::Whole(value) => value.serialize(serializer),
        }
    }
}

/// Writes the document with its paths by tier, and the schemas last.
pub(super) fn text(document: &Value, endpoints: &[Endpoint]) -> serde_json::Result<String> {
    let mut sorted: Vec<_> = endpoints.iter().collect();
    sorted.sort_by_cached_key(|endpoint| endpoint.tier());
    let mut paths = Vec::new();
    for Endpoint { path, .. } in sorted {
        if paths.iter().all(|(known, _)| known != path) {
            paths.push((*path, Ordered::Whole(&document["paths"][path])));
        }
    }
    let whole = |name| (name, Ordered::Whole(&document[name]));
    let mut members = Vec::from(["openapi", "info", "security", "tags"].map(whole));
    members.extend([("paths", Ordered::Members(paths)), whole("components")]);
    serde_json::to_string_pretty(&Ordered::Members(members)).map(|text| text + "\n")
}
