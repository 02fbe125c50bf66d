//! `leasehold api-key`, which manages API keys, and `leasehold audit`, which lists the changes that callers have made.

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::fields::typed;
use crate::modes::{List, Modes, Output};
use crate::server::Server;
use crate::table::Table;
use crate::{output, render, time};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum};
use leasehold_client::wire::millis;
use leasehold_contract::{
    ApiKeyIssued, ApiKeyView, Budgets, CreateApiKey, GetApiKey, GetBudgetStatus, KeyTerm, ListApiKeys, ListAudit,
    Quotas, ReadQuotaPolicyLimits, RevokeApiKey, Role, RotateApiKey, UpdateApiKey, Upkeep,
};
use leasehold_core::explain::quoted;
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::time::Rfc3339;
use leasehold_operations::Scope;
use serde_json::{Value, json};
use std::time::Duration;

const EXAMPLES: &str = "Examples:
  leasehold api-key create prometheus --role viewer
  leasehold api-key create ann --role approver --personal --group finance
  leasehold api-key create checkout --role producer --namespace shop --lane mail --expires 90d";

/// Create, list, update, rotate and revoke API keys.
#[derive(Args, Debug)]
pub struct ApiKeyArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create an API key and print its secret. The secret is shown only once.
    #[command(after_help = EXAMPLES)]
    Create(Create),
    /// List API keys, sorted by name.
    List {
        /// Only API keys that are scoped to this namespace.
        #[arg(long, value_parser = |text: &str| Namespace::try_new(text.trim()))]
        namespace: Option<Namespace>,
        #[command(flatten)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show an API key, without its secret.
    Show(Named),
    /// Change an API key's lanes, limits, groups or expiry. The secret stays the same.
    ///
    /// The command replaces only the restrictions that you name.
    Update {
        #[command(flatten)]
        terms: Terms,
        /// Remove a setting from the API key. Name the setting by its flag, such as max-priority. May be repeated.
        #[arg(long, value_delimiter = ',', value_name = "FLAG")]
        unset: Vec<Term>,
        #[command(flatten)]
        named: Named,
    },
    /// Replace an API key's secret and print the new one. The secret is shown only once.
    Rotate {
        #[command(flatten)]
        named: Named,
        /// The time for which the old secret keeps working, up to 30d. Use 0s if it has leaked [default: 1d].
        #[arg(long, value_name = "DURATION", value_parser = leasehold_input::duration)]
        grace: Option<Duration>,
        /// Make the API key expire this long from now. By default the expiry does not change.
        #[arg(long, alias = "expires-in", value_name = "DURATION", value_parser = leasehold_input::duration)]
        expires: Option<Duration>,
    },
    /// Delete an API key. It stops working on every node within five seconds.
    Revoke(Named),
}

#[derive(Args, Debug)]
struct Named {
    /// The name or id of the API key.
    key: String,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
struct Create {
    /// The API key's name: up to 64 letters, digits and `._@-`. It appears in the audit log and in approval votes.
    name: String,
    /// The role, which grants a predefined set of scopes.
    #[arg(long, ignore_case = true, value_parser = roles(), required_unless_present = "scope")]
    role: Option<Role>,
    /// A scope to grant, instead of a role or in addition to it. May be repeated.
    #[arg(long, alias = "scopes", ignore_case = true, value_delimiter = ',', value_parser = scopes())]
    scope: Vec<Scope>,
    /// Restrict the API key to this namespace, and to lanes whose names start with `NAMESPACE:`.
    #[arg(long, value_parser = |text: &str| Namespace::try_new(text.trim()))]
    namespace: Option<Namespace>,
    #[command(flatten)]
    terms: Terms,
    #[command(flatten)]
    connection: Connection,
}

/// The terms that `create` gives and `update` replaces.
#[derive(Args, Debug)]
struct Terms {
    /// Also let a namespace-scoped API key submit to this shared lane. May be repeated.
    #[arg(long, value_delimiter = ',', value_parser = |text: &str| LaneId::try_new(text.trim()))]
    lane: Vec<LaneId>,
    /// A budget or quota policy to attach to everything that a namespace-scoped API key submits. May be repeated.
    #[arg(long, value_delimiter = ',', value_name = "NAME|ID", aliases = ["budget", "quota"])]
    limit: Vec<String>,
    /// The highest priority that a namespace-scoped API key may set.
    #[arg(long, value_name = "PRIORITY")]
    max_priority: Option<i32>,
    /// The longest retention that a namespace-scoped API key may set, such as 30d.
    #[arg(long, value_name = "DURATION", value_parser = leasehold_input::duration)]
    max_retention: Option<Duration>,
    /// Make this a personal API key, which can vote on approvals only under its own name and counts as one voter.
    #[arg(long)]
    personal: bool,
    /// An approver group that the key's owner may vote for. Implies --personal. May be repeated.
    #[arg(long, value_delimiter = ',')]
    group: Vec<String>,
    /// Make the API key expire this long from now, such as 90d. By default a new key never expires.
    #[arg(long, alias = "expires-in", value_name = "DURATION", value_parser = leasehold_input::duration)]
    expires: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Term {
    Lane,
    Limit,
    MaxPriority,
    MaxRetention,
    Personal,
    Group,
}

fn roles() -> impl TypedValueParser<Value = Role> {
    let named = |name: String| Role::ALL.iter().copied().find(|role| role.name().eq_ignore_ascii_case(&name));
    PossibleValuesParser::new(Role::ALL.iter().map(|role| role.name()))
        .try_map(move |name| named(name).ok_or("unknown role"))
}

fn scopes() -> impl TypedValueParser<Value = Scope> {
    PossibleValuesParser::new(Scope::ALL.map(Scope::name)).try_map(|name| Scope::named(&name).ok_or("unknown scope"))
}

impl ApiKeyArgs {
    pub(crate) const fn connection(&mut self) -> &mut Connection {
        match &mut self.verb {
            Verb::Create(Create { connection, .. }) | Verb::List { connection, .. } => connection,
            Verb::Show(named) | Verb::Revoke(named) | Verb::Rotate { named, .. } | Verb::Update { named, .. } => {
                &mut named.connection
            }
        }
    }

    pub(crate) fn modes(&self) -> Modes {
        let Verb::List { output, .. } = &self.verb else { return Modes::default() };
        Modes { pace: None, listing: output.of(List::by("name")) }
    }

    pub(crate) async fn run(&mut self) -> Result<(), CliError> {
        let (server, as_json) = (self.connection().server()?, self.connection().json);
        let engine = &server.engine;
        match &self.verb {
            Verb::Create(create) => {
                let mut args = create.terms.args(&server).await?;
                (args.name, args.role) = (create.name.trim().to_owned(), create.role);
                (args.scopes, args.namespace) = (create.scope.iter().copied().collect(), create.namespace.clone());
                show_issued(&server.ask(engine.create_api_key(args)).await?, as_json);
            }
            Verb::Update { named, terms, unset } => {
                let args = terms.changes(&server, &named.key, unset).await?;
                render::show(&server.ask(engine.update_api_key(args)).await?, as_json);
            }
            Verb::List { namespace, .. } => list(&all(&server, namespace.clone()).await?, as_json),
            Verb::Show(named) => {
                render::show(&server.ask(engine.get_api_key(GetApiKey::new(named.key.trim()))).await?, as_json);
            }
            Verb::Rotate { named, grace, expires } => {
                let mut args = RotateApiKey::new(named.key.trim());
                (args.grace_ms, args.expires_in_ms) = (grace.map(millis), expires.map(millis));
                show_issued(&server.ask(engine.rotate_api_key(args)).await?, as_json);
            }
            Verb::Revoke(named) => {
                let key = server.ask(engine.revoke_api_key(RevokeApiKey::new(named.key.trim()))).await?;
                output::outcome(&json!(key), &[&key.name, &"revoked"], as_json);
            }
        }
        Ok(())
    }
}

impl Terms {
    /// Builds the request of `update`. It changes only the settings that are given as options or named in `unset`.
    async fn changes(&self, server: &Server, key: &str, unset: &[Term]) -> Result<UpdateApiKey, CliError> {
        let (given, mut args) = (self.args(server).await?, UpdateApiKey::new(key.trim()));
        let changes = |term, is_given: bool| is_given || unset.contains(&term);
        args.lanes = changes(Term::Lane, !self.lane.is_empty()).then_some(given.lanes);
        args.groups = changes(Term::Group, !self.group.is_empty()).then_some(given.groups);
        args.personal = changes(Term::Personal, given.personal).then_some(given.personal);
        // `--limit` names both budgets and quota policies. Giving only one kind must leave the other kind unchanged.
        args.budget_ids = changes(Term::Limit, !given.budget_ids.is_empty()).then_some(given.budget_ids);
        (args.quota_policy_id, args.expires_in_ms) = (given.quota_policy_id, given.expires_in_ms);
        (args.max_priority, args.max_retention_ms) = (given.max_priority, given.max_retention_ms);
        args.unset.extend(unset.iter().filter_map(|term| match term {
            Term::Limit => Some(KeyTerm::QuotaPolicyId),
            Term::MaxPriority => Some(KeyTerm::MaxPriority),
            Term::MaxRetention => Some(KeyTerm::MaxRetentionMs),
            Term::Lane | Term::Personal | Term::Group => None,
        }));
        Ok(args)
    }

    /// Converts the options to the fields of a request.
    async fn args(&self, server: &Server) -> Result<CreateApiKey, CliError> {
        let mut args = CreateApiKey::default();
        (args.lanes, args.expires_in_ms) = (self.lane.clone(), self.expires.map(millis));
        (args.max_priority, args.max_retention_ms) = (self.max_priority, self.max_retention.map(millis));
        args.groups = self.group.iter().map(|group| group.trim().to_owned()).collect();
        args.personal = self.personal || !self.group.is_empty();

        // A `--limit` can name a budget, a quota policy or both, so ask the server which of them exist.
        for id in self.limit.iter().map(|id| id.trim()) {
            let budget_id = BudgetId::resolve(id)?;
            let quota_policy_id = QuotaPolicyId::named(id);
            let quota = server.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id });
            let is_quota = server.ask(quota).await?.policy.is_some();
            if is_quota && args.quota_policy_id.replace(quota_policy_id).is_some_and(|other| other != quota_policy_id) {
                return Err(invalid("limit", "an API key can have only one quota policy"));
            }
            match server.ask(server.engine.get_budget_status(GetBudgetStatus { budget_id })).await {
                Ok(_) => args.budget_ids.push(budget_id),
                Err(error) if error.refusal().is_none_or(|refusal| refusal.status != 404) => return Err(error),
                Err(_) if is_quota => {}
                Err(_) => {
                    return Err(invalid("limit", format!("there is no budget or quota policy {id}; create it first")));
                }
            }
        }
        Ok(args)
    }
}

/// Prints the secret to stdout and everything else to stderr, so that a script can capture the secret.
fn show_issued(issued: &ApiKeyIssued, as_json: bool) {
    let ApiKeyIssued { secret, key, private_lanes, warnings, .. } = issued;
    if as_json {
        return render::show(issued, true);
    }

    output::data(secret.reveal());
    let note = |line: String| output::note(&output::printable(&line));
    if output::is_closed() {
        return note(format!(
            "the secret could not be printed; get a new one with `leasehold api-key rotate {}`",
            quoted(&key.name)
        ));
    }

    let place = key.namespace.as_ref().map_or_else(|| "all namespaces".to_owned(), |name| format!("namespace {name}"));
    let end = key.expires_at.map_or_default(|at| format!(", until {at}"));
    note(format!("{} has {} in {place}{end}", key.name, key.scopes));
    note("save the secret now; it is not shown again".to_owned());

    if key.scopes.contains(Scope::Approve) && !key.personal {
        note("this API key may vote under any name; use --personal for a key that belongs to one person".to_owned());
    }
    if let Some(at) = key.old_secret_expires_at {
        note(format!("the old secret works until {at}"));
    }
    if !private_lanes.is_empty() {
        note(format!("this API key can access all work in these lanes: {}", private_lanes.join(", ")));
    }
    for warning in warnings {
        note(format!("warning: {warning}"));
    }
}

/// Returns all keys, page by page.
pub(crate) async fn all(server: &Server, namespace: Option<Namespace>) -> Result<Vec<ApiKeyView>, CliError> {
    let read = |cursor| {
        let mut args = ListApiKeys::default();
        (args.namespace, args.cursor, args.limit) = (namespace.clone(), cursor, Some(1000));
        server.engine.list_api_keys(args)
    };
    server.pages(read, |page| (page.items, page.next)).await
}

fn list(keys: &[ApiKeyView], as_json: bool) {
    if as_json {
        return output::json(&json!({"items": keys, "next": null}));
    }
    if keys.is_empty() {
        return output::note("no API keys; create one with `leasehold api-key create NAME --role ROLE`");
    }
    let minute = |at: Option<Rfc3339>| at.map_or_else(|| "never".to_owned(), |at| time::minute(at.0));
    let mut table = Table::new(["NAME", "ID", "ROLE OR SCOPES", "NAMESPACE", "EXPIRES", "HOUR OF LAST USE"]);
    for key in keys {
        table.row([
            key.name.as_str(),
            &key.key_id.to_string(),
            &key.role.map_or_else(|| key.scopes.to_string(), |role| role.name().to_owned()),
            key.namespace.as_ref().map_or("(all)", Namespace::as_str),
            &format!("{}{}", minute(key.expires_at), if key.is_expired { " (expired)" } else { "" }),
            &minute(key.last_used_at),
        ]);
    }
    output::data(&table.to_string());
}

/// Runs `leasehold audit`. `fields` has the command's options as JSON.
pub(crate) async fn audit(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let mut args: ListAudit = typed(&fields)?;
    // An execution id has several spellings, and the audit log stores the plain one.
    args.target = args.target.map(|target| target.trim().parse::<ExecutionId>().map_or(target, |id| id.plain()));
    let names_operation = args.operation.is_some();
    let page = server.ask(server.engine.list_audit(args)).await?;

    if as_json {
        render::show(&page, true);
        return Ok(());
    }

    let mut table = Table::new(["AT", "CALLER", "FROM", "OPERATION", "TARGET", "OUTCOME", "CHANGE"]);
    for entry in &page.items {
        table.row([
            time::utc(entry.began_at.0).as_str(),
            &entry.call.caller,
            entry.call.address.as_deref().unwrap_or("-"),
            &entry.call.operation,
            entry.call.target.as_deref().unwrap_or("-"),
            entry.outcome.as_deref().unwrap_or("unknown"),
            entry.detail.as_deref().unwrap_or_default(),
        ]);
    }

    let names = "; --operation expects the name of an operation, such as cancel_execution";
    table.show_or(&format!("no entry matches{}", if names_operation { names } else { "" }));
    render::more("cursor", page.next.as_deref());
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_examples_parse() {
        for line in super::EXAMPLES.lines().skip(1) {
            <crate::Cli as clap::CommandFactory>::command().try_get_matches_from(line.split_whitespace()).unwrap();
        }
    }
}
