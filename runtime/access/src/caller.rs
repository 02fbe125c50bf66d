//! Describes the sender of a request, and answers what it may do without reading the store.
//!
//! `caller/checks.rs` checks a [`Caller`] against an operation's [row](crate#terms). The checks that depend on the
//! arguments are in [`crate::guarded`].
//!
//! A [confined caller](crate#terms) may use its private lanes, and those shared lanes that it was given.

mod checks;

pub(crate) use checks::beyond_token;

use leasehold_contract::{EngineError, EngineResult, ExecutionInfo, MailboxAddress};
use leasehold_core::access::{ApiKey, ApiKeyId, Ceilings, Role, Scopes, lane_owner};
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::time::TimestampMs;
use leasehold_operations::{Operation, Scope};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

const ROOT: &str = "root";
const ANYBODY: &str = "anonymous";

/// The way in which a caller was authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallerKind {
    /// It has the server's token.
    Root,
    /// It has no credentials, and the server asks for none.
    Anybody,
    /// It has an API key.
    Key,
    /// It is a person whom a reverse proxy or the application has authenticated.
    Person,
    /// It has a read token.
    ReadToken,
    /// A remote server has described it. That server confines and audits its calls, so this process does not.
    Remote,
}

/// The permissions of a caller in one namespace, or in all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Permissions {
    pub scopes: Vec<Scope>,
    pub namespace: Option<Namespace>,
    /// The shared lanes to which a confined caller may submit.
    pub lanes: Vec<LaneId>,
    /// The budgets that all work of a confined caller gets.
    pub budget_ids: Vec<BudgetId>,
    /// The quota policy that all work of a confined caller gets.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The highest priority and the longest retention that the caller may set.
    pub ceilings: Ceilings,
    /// Set if the caller has a read token.
    pub token_target: Option<TokenTarget>,
}

/// The one execution or actor that a read token can read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TokenTarget {
    /// An execution and its creation time, which tells it apart from a later execution that reuses the id.
    Execution(ExecutionId, TimestampMs),
    /// An actor and the readable fields of its state, or `*` for all fields.
    Actor(MailboxAddress, Vec<String>),
}

/// A value that is equal for callers with equal access. It is the key of caches that callers share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rights {
    permissions: Permissions,
    is_read_only: bool,
}

/// An API key, and the *generation* of the secret that the caller presented. Each rotation starts a new generation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Credential {
    pub id: ApiKeyId,
    pub generation: u32,
}

/// The part of a caller that its clones share.
#[derive(Clone, Debug)]
struct Identity {
    kind: CallerKind,
    name: String,
    groups: Vec<String>,
    /// The API key, with its id as text.
    key: Option<(Credential, String)>,
    expires_at: Option<TimestampMs>,
    /// The signed expiry of its cookie, which identifies the login among those of the same key.
    login: Option<TimestampMs>,
    /// True if the caller stands for one person, and so answers requests for approval (*votes*) only under its own
    /// name.
    is_personal: bool,
    permissions: Permissions,
    /// A person's permissions in the namespace of each of their grants. A grant gives a role to one of the proxy's
    /// groups.
    granted: Vec<Permissions>,
}

/// The sender of a request. It holds no secret, and clones are cheap.
#[derive(Clone, Debug)]
pub struct Caller {
    identity: Arc<Identity>,
    address: Option<IpAddr>,
    is_read_only: bool,
}

/// Parses the name of a role.
pub(crate) fn role(name: &str) -> EngineResult<Role> {
    Role::ALL.iter().copied().find(|role| role.name().eq_ignore_ascii_case(name.trim())).ok_or_else(|| {
        let known: Vec<_> = Role::ALL.iter().map(|role| role.name()).collect();
        EngineError::invalid_input(format!("role: {name:?} is not a known role; use one of {}", known.join(", ")))
    })
}

/// Parses a namespace, which must be valid as the prefix of a private lane.
pub(crate) fn confinable(name: &str) -> EngineResult<Namespace> {
    if LaneId::try_new(format!("{name}:")).is_ok_and(|lane| lane_owner(&lane) == Some(name)) {
        return Ok(name.parse()?);
    }
    Err(EngineError::invalid_input(format!("namespace: {name:?} must have 1 to 32 characters from a-z, 0-9, _ and -")))
}

impl Caller {
    fn new(kind: CallerKind, name: &str, scopes: Scopes, namespace: Option<Namespace>) -> Self {
        let permissions = Permissions { scopes: scopes.iter().collect(), namespace, ..Permissions::default() };
        let identity = Identity {
            kind,
            name: name.to_owned(),
            groups: Vec::new(),
            key: None,
            expires_at: None,
            login: None,
            is_personal: kind == CallerKind::Person,
            permissions,
            granted: Vec::new(),
        };
        Self { identity: Arc::new(identity), address: None, is_read_only: false }
    }

    /// Changes the identity, which is copied first if other clones share it.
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

    /// Returns a person with these scopes. The names `root` and `anonymous` are reserved, because callers with those
    /// names may vote anywhere.
    pub(crate) fn named(
        name: &str,
        groups: Vec<String>,
        scopes: Scopes,
        namespace: Option<Namespace>,
    ) -> EngineResult<Self> {
        let is_reserved = [ROOT, ANYBODY].iter().any(|taken| taken.eq_ignore_ascii_case(name));
        if is_reserved || !(1..=256).contains(&name.len()) || name.contains(char::is_control) {
            let detail =
                "a person's name must have 1 to 256 bytes without control characters, and cannot be root or anonymous";
            return Err(EngineError::invalid_input(detail));
        }
        Ok(Self::new(CallerKind::Person, name, scopes, namespace).with(|person| person.groups = groups))
    }

    /// Returns the caller that a remote server has described. Scopes of a newer server are left out.
    pub fn remote(name: &str, scopes: &[String], namespace: Option<&str>) -> EngineResult<Self> {
        let scopes = scopes.iter().filter_map(|name| Scope::named(name)).collect();
        Ok(Self::new(CallerKind::Remote, name, scopes, namespace.map(confinable).transpose()?))
    }

    /// Returns the same caller as one person in these groups.
    #[must_use]
    pub fn personal(self, groups: Vec<String>) -> Self {
        self.with(|own| {
            own.is_personal = true;
            own.groups = groups;
        })
    }

    /// Gives a person the permissions of each of their grants. The first apply until [`Self::within`] selects others.
    pub(crate) fn granted(self, all: Vec<Permissions>) -> Self {
        self.with(|own| {
            own.permissions = all.first().cloned().unwrap_or_default();
            own.granted = all;
        })
    }

    /// Returns the namespaces that its key or its grants name.
    pub fn namespaces(&self) -> Vec<Namespace> {
        let all = self
            .identity
            .granted
            .iter()
            .chain([self.permissions()])
            .filter_map(|permissions| permissions.namespace.clone());
        all.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the caller with the rights that it has in a namespace, if it has any.
    pub fn within(&self, namespace: &Namespace) -> Option<Self> {
        let find = |wanted| {
            self.identity.granted.iter().chain([self.permissions()]).find(|one| one.namespace.as_ref() == wanted)
        };

        // Somebody with a grant for all namespaces is confined to this one only if that gives them further scopes.
        let everywhere = find(None);
        let here = find(Some(namespace)).filter(|here| everywhere.is_none_or(|all| all.scopes != here.scopes));
        let permissions = here.or(everywhere)?;
        Some(self.clone().with(|own| own.permissions = permissions.clone()))
    }

    /// Returns the caller who has presented this generation of an API key's secret.
    pub(crate) fn of_key(key: &ApiKey, generation: u32) -> EngineResult<Self> {
        let terms = key.terms()?;
        Ok(Self::new(CallerKind::Key, &key.name, key.scopes, key.namespace.clone()).with(|own| {
            own.key = Some((Credential { id: key.id, generation }, key.id.to_string()));
            own.expires_at = key.expires_at;
            own.permissions.lanes.clone_from(&key.lanes);
            own.permissions.budget_ids.clone_from(&key.budget_ids);
            own.permissions.quota_policy_id = key.quota_policy_id;
            own.is_personal = terms.is_personal;
            own.groups = terms.groups;
            own.permissions.ceilings = terms.ceilings;
        }))
    }

    /// Returns the holder of a cookie that this caller has issued, or with `token_target` the holder of a read token.
    /// `until` is the expiry that was signed.
    pub(crate) fn with_claims(self, until: TimestampMs, token_target: Option<TokenTarget>) -> Self {
        self.with(|own| {
            own.expires_at = Some(own.expires_at.map_or(until, |end| end.min(until)));
            own.login = token_target.is_none().then_some(until);
            if token_target.is_some() {
                own.kind = CallerKind::ReadToken;
                own.permissions.scopes = vec![Scope::Read, Scope::Payloads];
                own.permissions.token_target = token_target;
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

    /// Returns the way in which it was authenticated.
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

    /// Returns true if it stands for one person, and so votes only under its own name.
    pub fn is_personal(&self) -> bool {
        self.identity.is_personal
    }

    /// Returns the highest priority that it may give its work.
    pub fn max_priority(&self) -> Option<i32> {
        self.permissions().ceilings.priority
    }

    /// Returns the longest retention that it may give its work.
    pub fn max_retention_ms(&self) -> Option<u64> {
        self.permissions().ceilings.retention_ms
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
        self.permissions().scopes.clone()
    }

    /// Returns true if it has the scope.
    pub fn has(&self, scope: Scope) -> bool {
        scope == Scope::Any || self.permissions().scopes.contains(&scope)
    }

    /// Returns the namespace to which it is confined.
    ///
    /// A worker that is confined to `shop` serves only lanes whose names begin with `shop:`. The names of its durable
    /// actors must also begin with `shop:`, or it cannot store their state.
    pub fn namespace(&self) -> Option<&Namespace> {
        self.permissions().namespace.as_ref()
    }

    /// Returns the shared lanes to which a confined caller may submit.
    pub fn lanes(&self) -> &[LaneId] {
        &self.permissions().lanes
    }

    /// Returns the ids of the budgets and the quota policy that its work gets.
    pub fn limits(&self) -> Vec<String> {
        let Permissions { budget_ids, quota_policy_id, .. } = self.permissions();
        budget_ids.iter().map(ToString::to_string).chain(quota_policy_id.map(|id| id.to_string())).collect()
    }

    /// Returns a value that is equal for callers with equal access.
    pub fn rights(&self) -> Rights {
        Rights { permissions: self.permissions().clone(), is_read_only: self.is_read_only }
    }

    /// Returns true if it may call the operation with at least some arguments.
    pub fn may(&self, row: &Operation) -> bool {
        [row.scope].into_iter().chain(row.or_scope).any(|scope| self.check(row, scope).is_ok())
    }

    /// Returns true if the lane is private to its namespace, or it is not confined. It may then count, pause and serve
    /// the lane, if it has the scopes.
    pub fn owns_lane(&self, lane: &LaneId) -> bool {
        self.namespace().is_none_or(|own| lane_owner(lane) == Some(own.as_str()))
    }

    /// Returns true if it may submit to the lane, given the scope.
    pub fn may_use_lane(&self, lane: &LaneId) -> bool {
        self.owns_lane(lane) || self.lanes().contains(lane)
    }

    /// Returns true if it may answer a request for approval at a waitpoint, whose key names a person or a group.
    ///
    /// `is_only` says that the wait has no other waitpoint, open or not. Anybody with the scope `approve` may then
    /// vote.
    pub fn may_vote_at(&self, waitpoint_key: &str, is_only: bool) -> bool {
        let is_own = waitpoint_key == self.name() || self.groups().iter().any(|group| group == waitpoint_key);
        self.has(Scope::Approve) && !self.is_read_only && (is_only || is_own || [ROOT, ANYBODY].contains(&self.name()))
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        self.name() == ANYBODY
    }

    /// Returns the value that identifies the caller's login, if it has a cookie.
    pub(crate) fn login(&self) -> Option<TimestampMs> {
        self.identity.login
    }

    pub(crate) fn permissions(&self) -> &Permissions {
        &self.identity.permissions
    }

    pub(crate) fn credential(&self) -> Option<Credential> {
        self.identity.key.as_ref().map(|(credential, _)| *credential)
    }

    /// Returns its namespace, unless a remote server does the confining.
    pub(crate) fn confinement(&self) -> Option<&Namespace> {
        self.namespace().filter(|_| self.kind() != CallerKind::Remote)
    }

    /// Returns true if it is confined or has a read token, so that some executions are hidden from it.
    pub(crate) fn is_restricted(&self) -> bool {
        self.confinement().is_some() || self.permissions().token_target.is_some()
    }

    /// Returns true if the execution is in its namespace and, for a read token, is the token's target.
    pub(crate) fn sees(&self, execution: &ExecutionInfo) -> bool {
        let is_named = |token_target: &TokenTarget| {
            execution
                .created_at
                .parse()
                .is_ok_and(|at| *token_target == TokenTarget::Execution(execution.execution_id, TimestampMs(at)))
        };
        self.confinement().is_none_or(|own| *own == execution.namespace)
            && self.permissions().token_target.as_ref().is_none_or(is_named)
    }
}
