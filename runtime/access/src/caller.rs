//! Describes who calls, and answers what that caller may do without asking the store.

use crate::denial::Denial;
use leasehold_contract::{EngineError, EngineResult, ExecutionInfo};
use leasehold_core::access::{ApiKey, ApiKeyId, Role, Scopes, lane_owner};
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::time::TimestampMs;
use leasehold_operations::{OF_READ_TOKEN, Operation, Scope, Subject};
use std::net::IpAddr;
use std::sync::Arc;

const ROOT: &str = "root";
const ANYBODY: &str = "anonymous";

/// The way in which a caller became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallerKind {
    /// It has the server's token.
    Root,
    /// It has no credentials, and the server asks for none.
    Anybody,
    /// It has an API key.
    Key,
    /// A proxy or an application has named it.
    Person,
    /// It has a read token.
    ReadToken,
    /// The engine is the client of a server, which confines and audits it.
    Remote,
}

/// All that decides the answers to a caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Terms {
    pub scopes: Vec<Scope>,
    pub namespace: Option<Namespace>,
    pub lanes: Vec<LaneId>,
    pub budget_ids: Vec<BudgetId>,
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The execution of a read token, with the time of its creation.
    pub execution: Option<(ExecutionId, TimestampMs)>,
}

/// A value that is equal for callers with equal access. It is the key of caches that callers share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rights {
    terms: Terms,
    is_read_only: bool,
}

/// An API key, and the generation of its secret that a caller has shown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Credential {
    pub id: ApiKeyId,
    pub generation: u32,
}

#[derive(Clone, Debug)]
struct Identity {
    kind: CallerKind,
    name: String,
    groups: Vec<String>,
    key: Option<(Credential, String)>,
    expires_at: Option<TimestampMs>,
    terms: Terms,
}

/// The sender of a request. It holds no secret, and clones are cheap.
#[derive(Clone, Debug)]
pub struct Caller {
    identity: Arc<Identity>,
    address: Option<IpAddr>,
    is_read_only: bool,
}

/// Reads the name of a role.
pub(crate) fn role(name: &str) -> EngineResult<Role> {
    Role::ALL.iter().copied().find(|role| role.name().eq_ignore_ascii_case(name.trim())).ok_or_else(|| {
        let known: Vec<_> = Role::ALL.iter().map(|role| role.name()).collect();
        EngineError::invalid_input(format!("role: {name:?} is none of {}", known.join(", ")))
    })
}

/// Reads a namespace to which a caller can be confined.
pub(crate) fn confinable(name: &str) -> EngineResult<Namespace> {
    if LaneId::try_new(format!("{name}:")).is_ok_and(|lane| lane_owner(&lane) == Some(name)) {
        return Ok(name.parse()?);
    }
    Err(EngineError::invalid_input(format!("namespace: {name:?} must have 1 to 32 of a-z, 0-9, _ and -")))
}

impl Caller {
    fn new(kind: CallerKind, name: &str, scopes: Scopes, namespace: Option<Namespace>) -> Self {
        let terms = Terms { scopes: scopes.iter().collect(), namespace, ..Terms::default() };
        let identity = Identity { kind, name: name.to_owned(), groups: Vec::new(), key: None, expires_at: None, terms };
        Self { identity: Arc::new(identity), address: None, is_read_only: false }
    }

    fn with(mut self, change: impl FnOnce(&mut Identity)) -> Self {
        change(Arc::make_mut(&mut self.identity));
        self
    }

    /// Returns the holder of the server's token, who may do everything.
    pub fn root() -> Self {
        Self::new(CallerKind::Root, ROOT, Scopes::all(), None)
    }

    /// Returns the caller of a server without a token. It may do everything, and is not audited.
    pub fn anybody() -> Self {
        Self::new(CallerKind::Anybody, ANYBODY, Scopes::all(), None)
    }

    /// Returns a person whom the application has authenticated, with a role such as `operator`.
    pub fn person(name: &str, groups: Vec<String>, role: &str, namespace: Option<&str>) -> EngineResult<Self> {
        Self::named(name, groups, self::role(role)?.scopes(), namespace.map(confinable).transpose()?)
    }

    pub(crate) fn named(
        name: &str,
        groups: Vec<String>,
        scopes: Scopes,
        namespace: Option<Namespace>,
    ) -> EngineResult<Self> {
        let is_reserved = [ROOT, ANYBODY].iter().any(|taken| taken.eq_ignore_ascii_case(name));
        if is_reserved || !(1..=256).contains(&name.len()) || name.contains(char::is_control) {
            let detail = "a person's name has 1 to 256 bytes on one line, and is neither root nor anonymous";
            return Err(EngineError::invalid_input(detail));
        }
        Ok(Self::new(CallerKind::Person, name, scopes, namespace).with(|person| person.groups = groups))
    }

    /// Returns the caller that a remote server has described. Scopes of a newer server are left out.
    pub fn remote(name: &str, scopes: &[String], namespace: Option<&str>) -> EngineResult<Self> {
        let scopes = scopes.iter().filter_map(|name| Scope::named(name)).collect();
        Ok(Self::new(CallerKind::Remote, name, scopes, namespace.map(confinable).transpose()?))
    }

    pub(crate) fn of_key(key: &ApiKey, generation: u32) -> Self {
        Self::new(CallerKind::Key, &key.name, key.scopes, key.namespace.clone()).with(|own| {
            own.key = Some((Credential { id: key.id, generation }, key.id.to_string()));
            own.expires_at = key.expires_at;
            own.terms.lanes.clone_from(&key.lanes);
            own.terms.budget_ids.clone_from(&key.budget_ids);
            own.terms.quota_policy_id = key.quota_policy_id;
        })
    }

    /// Returns the holder of a cookie or, with an execution, of a read token that was issued to this caller.
    pub(crate) fn narrowed(self, until: TimestampMs, execution: Option<(ExecutionId, TimestampMs)>) -> Self {
        self.with(|own| {
            own.expires_at = Some(own.expires_at.map_or(until, |end| end.min(until)));
            if execution.is_some() {
                own.kind = CallerKind::ReadToken;
                own.terms.scopes = vec![Scope::Read, Scope::Payloads];
                own.terms.execution = execution;
            }
        })
    }

    /// Returns the same caller, who may change nothing.
    pub fn read_only(self) -> Self {
        Self { is_read_only: true, ..self }
    }

    /// Returns the same caller at a network address.
    pub fn at(self, address: Option<IpAddr>) -> Self {
        Self { address: address.map(|address| address.to_canonical()), ..self }
    }

    /// Returns the way in which it became known.
    pub fn kind(&self) -> CallerKind {
        self.identity.kind
    }

    /// Returns the name of the key or the person, `root` or `anonymous`.
    pub fn name(&self) -> &str {
        &self.identity.name
    }

    /// Returns the groups of a person.
    pub fn groups(&self) -> &[String] {
        &self.identity.groups
    }

    /// Returns the id of its API key.
    pub fn key_id(&self) -> Option<&str> {
        self.identity.key.as_ref().map(|(_, id)| id.as_str())
    }

    /// Returns the time at which its key, cookie or token expires.
    pub fn expires_at(&self) -> Option<TimestampMs> {
        self.identity.expires_at
    }

    /// Returns its network address.
    pub const fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// Returns true if it may change nothing.
    pub const fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// Returns its scopes.
    pub fn scopes(&self) -> Vec<Scope> {
        self.terms().scopes.clone()
    }

    /// Returns true if it has the scope.
    pub fn has(&self, scope: Scope) -> bool {
        scope == Scope::Any || self.terms().scopes.contains(&scope)
    }

    /// Returns the namespace to which it is confined.
    pub fn namespace(&self) -> Option<&Namespace> {
        self.terms().namespace.as_ref()
    }

    /// Returns the shared lanes to which a confined caller may submit.
    pub fn lanes(&self) -> &[LaneId] {
        &self.terms().lanes
    }

    /// Returns the ids of the budgets and the quota policy that its work gets.
    pub fn limits(&self) -> Vec<String> {
        let Terms { budget_ids, quota_policy_id, .. } = self.terms();
        budget_ids.iter().map(ToString::to_string).chain(quota_policy_id.map(|id| id.to_string())).collect()
    }

    /// Returns a value that is equal for callers with equal access.
    pub fn rights(&self) -> Rights {
        Rights { terms: self.terms().clone(), is_read_only: self.is_read_only }
    }

    /// Returns true if it may call the operation with some arguments.
    pub fn may(&self, row: &Operation) -> bool {
        [row.scope].into_iter().chain(row.or_scope).any(|scope| self.check(row, scope).is_ok())
    }

    /// Returns true if it may count, pause and serve the lane, given the scopes.
    pub fn owns_lane(&self, lane: &LaneId) -> bool {
        self.namespace().is_none_or(|own| lane_owner(lane) == Some(own.as_str()))
    }

    /// Returns true if it may submit to the lane, given the scope.
    pub fn may_use_lane(&self, lane: &LaneId) -> bool {
        self.owns_lane(lane) || self.lanes().contains(lane)
    }

    /// Returns true if a page lets it vote at a waitpoint. `is_only` says that the wait has no other, open or not.
    pub fn may_vote_at(&self, waitpoint_key: &str, is_only: bool) -> bool {
        let is_own = waitpoint_key == self.name() || self.groups().iter().any(|group| group == waitpoint_key);
        self.has(Scope::Approve) && !self.is_read_only && (is_only || is_own || [ROOT, ANYBODY].contains(&self.name()))
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        self.name() == ANYBODY
    }

    pub(crate) fn terms(&self) -> &Terms {
        &self.identity.terms
    }

    pub(crate) fn credential(&self) -> Option<Credential> {
        self.identity.key.as_ref().map(|(credential, _)| *credential)
    }

    /// Returns the namespace to which this process must confine it.
    pub(crate) fn confinement(&self) -> Option<&Namespace> {
        self.namespace().filter(|_| self.kind() != CallerKind::Remote)
    }

    /// Returns true if some executions are foreign to it.
    pub(crate) fn is_restricted(&self) -> bool {
        self.confinement().is_some() || self.terms().execution.is_some()
    }

    /// Returns true unless the execution is foreign. An id may return, so a read token also names its creation.
    pub(crate) fn sees(&self, execution: &ExecutionInfo) -> bool {
        let is_named =
            |(id, at): (_, TimestampMs)| id == execution.execution_id && execution.created_at.parse() == Ok(at.0);
        self.confinement().is_none_or(|own| *own == execution.namespace) && self.terms().execution.is_none_or(is_named)
    }

    /// Refuses a caller who lacks the scope.
    pub(crate) fn require(&self, scope: Scope, what: &str) -> EngineResult<()> {
        if self.has(scope) {
            return Ok(());
        }
        Err(Denial::ScopeMissing.error(format!("{what} needs the scope {scope}, which {} lacks", self.name())))
    }

    /// Refuses a confined caller.
    pub(crate) fn require_all_namespaces(&self, what: &str) -> EngineResult<()> {
        self.namespace().map_or(Ok(()), |own| {
            let detail = format!("{what} concerns all namespaces, and {} is confined to {own}", self.name());
            Err(Denial::NamespaceRefused.error(detail))
        })
    }

    /// Makes the checks of a row that need no subject. `scope` is the one that the arguments ask for.
    pub(crate) fn check(&self, row: &Operation, scope: Scope) -> EngineResult<()> {
        if self.kind() == CallerKind::ReadToken && !OF_READ_TOKEN.contains(&row.name) {
            return Err(beyond_token());
        }
        self.require(scope, row.name)?;
        self.require(row.and_scope.unwrap_or(Scope::Any), row.name)?;
        if row.subject == Subject::Server {
            self.require_all_namespaces(row.name)?;
        }
        if self.is_read_only && !row.reads {
            return Err(Denial::ReadOnly.error(format!("{} is a change, and this server is read-only", row.name)));
        }
        // Such a key would outlast the setting of a token, and let its maker in.
        if self.kind() == CallerKind::Anybody && matches!(row.name, "create_api_key" | "rotate_api_key") {
            return Err(EngineError::invalid_input("a server without a token issues no key; set http.token first"));
        }
        Ok(())
    }
}

/// Returns the refusal of all that a read token does not open.
pub(crate) fn beyond_token() -> EngineError {
    Denial::ScopeMissing.error("a read token opens only the output, the state and the result of its own execution")
}
