//! Accepts the people whom a trusted proxy names, and gives them the roles of their groups.
//!
//! The proxy sets two headers, with the person's name and groups. Any client could send those too, so they count only
//! on a connection from one of the addresses in `from`. A grant gives a role to the members of a group.
//!
//! `from` is compared with the connection's address, never with `X-Forwarded-For`. A request with a duplicate header is
//! rejected.
//!
//! The dashboard opens in the namespace of the person's first matching grant. They can switch to the namespaces of
//! their other grants.

use crate::caller::{self, Caller, Permissions};
use crate::denial::Denial;
use ipnet::IpNet;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::access::{CreateApiKey, Role, Scopes};
use leasehold_core::ids::{BudgetId, LaneId, Namespace, QuotaPolicyId};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A proxy that authenticates people, and names them in two headers.
#[derive(Clone, Debug)]
pub struct Proxy {
    from: Vec<IpNet>,
    user_header: String,
    groups_header: String,
}

/// Gives the members of a group a role, in one namespace or in all.
#[derive(Clone, Debug)]
pub struct Grant {
    group: String,
    role: Role,
    namespace: Option<Namespace>,
    terms: GrantTerms,
}

/// The lanes, limits and ceilings of a grant for one namespace. They work as those of a confined key.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct GrantTerms {
    /// The shared lanes to which its people may submit.
    pub lanes: Vec<LaneId>,
    /// The budgets that all their work draws on.
    pub budget_ids: Vec<BudgetId>,
    /// The quota policy that admits all their work.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The highest priority that they may give.
    pub max_priority: Option<i32>,
    /// The longest `retention_ms` that they may give.
    pub max_retention_ms: Option<u64>,
}

impl Grant {
    /// Checks and returns a grant. The group must equal one that the proxy names, also in its letter case.
    pub fn new(group: &str, role: &str, namespace: Option<&str>) -> EngineResult<Self> {
        let group = group.trim().to_owned();
        if group.is_empty() || group.contains(',') {
            return Err(EngineError::invalid_input(
                "group: expected exactly one group name; add a separate grant for each group",
            ));
        }
        Ok(Self {
            group,
            role: caller::role(role)?,
            namespace: namespace.map(caller::confinable).transpose()?,
            terms: GrantTerms::default(),
        })
    }

    /// Checks and sets its lanes, limits and ceilings.
    pub fn with_terms(self, terms: GrantTerms) -> EngineResult<Self> {
        let mut key = CreateApiKey::default();
        key.namespace.clone_from(&self.namespace);
        key.lanes.clone_from(&terms.lanes);
        key.budget_ids.clone_from(&terms.budget_ids);
        key.quota_policy_id = terms.quota_policy_id;
        key.max_priority = terms.max_priority;
        key.max_retention_ms = terms.max_retention_ms;
        key.check_confinement().map(|()| Self { terms, ..self })
    }
}

/// Combines the grants that cover a namespace. All their scopes, lanes and budgets apply, with the first quota policy
/// and the lowest ceilings.
fn permissions_in(namespace: Option<&Namespace>, grants: &[&Grant]) -> Permissions {
    let covering = grants.iter().filter(|grant| grant.namespace.is_none() || grant.namespace.as_ref() == namespace);
    let all: Vec<_> = covering.clone().map(|grant| &grant.terms).collect();
    let mut permissions = Permissions {
        scopes: covering.flat_map(|grant| grant.role.scopes().iter()).collect::<Scopes>().iter().collect(),
        namespace: namespace.cloned(),
        lanes: all.iter().flat_map(|one| &one.lanes).collect::<BTreeSet<_>>().into_iter().cloned().collect(),
        budget_ids: all.iter().flat_map(|one| &one.budget_ids).collect::<BTreeSet<_>>().into_iter().copied().collect(),
        quota_policy_id: all.iter().find_map(|one| one.quota_policy_id),
        ..Permissions::default()
    };
    permissions.ceilings.priority = all.iter().filter_map(|one| one.max_priority).min();
    permissions.ceilings.retention_ms = all.iter().filter_map(|one| one.max_retention_ms).min();
    permissions
}

/// Parses a CIDR range or a single address.
fn range(text: &str) -> EngineResult<IpNet> {
    let range = text.trim().parse().or_else(|_| text.trim().parse::<IpAddr>().map(|one| one.to_canonical().into()));
    range.map_err(|_| {
        EngineError::invalid_input(format!("from: {text:?} is not an IP address or a CIDR range such as 10.0.0.0/8"))
    })
}

/// Checks the name of a header, and returns it in lower case. `field` is the option's name, for the error.
fn header(field: &str, name: &str) -> EngineResult<String> {
    let name = name.trim().to_ascii_lowercase();
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Err(EngineError::invalid_input(format!("{field}: {name:?} is not a valid HTTP header name")));
    }
    Ok(name)
}

/// Returns the value of a header. A repeated header is rejected, because one of its values may come from the client.
fn single_value<'a>(name: &str, values: &[&'a [u8]]) -> EngineResult<&'a str> {
    let refuse = |fault| Denial::Unauthorized.error(format!("the header {name} {fault}"));
    match values {
        [] => Ok(""),
        [value] => str::from_utf8(value).map(str::trim).map_err(|_| refuse("is not UTF-8")),
        _ => Err(refuse("is repeated; the proxy must replace the one that a client sends")),
    }
}

impl Proxy {
    /// Checks and returns a proxy. `from` holds its addresses, or ranges such as `10.0.0.0/8`.
    pub fn new(from: &[String], user_header: &str, groups_header: &str) -> EngineResult<Self> {
        if from.is_empty() {
            return Err(EngineError::invalid_input("from: give the addresses from which the proxy connects"));
        }
        Ok(Self {
            from: from.iter().map(|text| range(text)).collect::<Result<_, _>>()?,
            user_header: header("user_header", user_header)?,
            groups_header: header("groups_header", groups_header)?,
        })
    }

    /// Returns the header with the person's name, in lower case.
    pub fn user_header(&self) -> &str {
        &self.user_header
    }

    /// Returns the header with the person's groups, in lower case. Commas separate them.
    pub fn groups_header(&self) -> &str {
        &self.groups_header
    }

    /// Returns the person of a request that came through this proxy.
    ///
    /// The first grant that fits decides the namespace, until [`Caller::within`] chooses another.
    pub(crate) fn person(
        &self,
        grants: &[Grant],
        peer: Option<IpAddr>,
        users: &[&[u8]],
        groups: &[&[u8]],
    ) -> EngineResult<Option<Caller>> {
        if !peer.is_some_and(|peer| self.from.iter().any(|range| range.contains(&peer.to_canonical()))) {
            return Ok(None);
        }

        let name = single_value(&self.user_header, users)?;
        let groups = single_value(&self.groups_header, groups)?;
        if name.is_empty() {
            return Ok(None);
        }

        let groups: Vec<_> = groups.split(',').map(str::trim).filter(|one| !one.is_empty()).map(String::from).collect();
        let own: Vec<_> = grants.iter().filter(|grant| groups.contains(&grant.group)).collect();
        if own.is_empty() {
            return Err(Denial::NoGrant
                .error("none of your groups has been granted access; ask an administrator to add a grant"));
        }

        let granted = own.iter().map(|grant| permissions_in(grant.namespace.as_ref(), &own)).collect();
        let person = Caller::named(name, groups, Scopes::default(), None).map(|person| person.granted(granted));
        person.map(Some).map_err(|error| Denial::Unauthorized.error(error.to_string()))
    }
}
