//! Defines [`Operation`], which holds one row of the table of operations (`table.rs`) as data.
//!
//! Each attribute in a row, such as `grows`, calls the builder method of the same name. The method sets a field of
//! `Operation`, and that field's doc comment explains the attribute.

use crate::{Scope, Subject};

/// The pool of permits that an operation uses. Permits bound the commands in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// It needs no permit.
    Free,
    /// It uses the permits reserved for lease holders, so that a flood of submits cannot block it.
    Holder,
    /// It uses the permits of all other callers.
    Outside,
}

/// The rank of an operation by how often people need it. Lists show the tiers in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// An operation that most applications, workers or operators use.
    Everyday,
    /// All that is in neither other tier.
    Advanced,
    /// A single step of a claim, a flow or a timer. The engine takes these steps by itself.
    Manual,
}

/// The arguments that identify a lease. An HTTP request may send the `handle` that came with its task instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseFields {
    /// `execution_id` and `fence`.
    Fence,
    /// `execution_id` and `lease_epoch`.
    Epoch,
}

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The name of its trait method, span, file and test module.
    pub name: &'static str,
    /// The trait that carries it, in lower case.
    pub concern: &'static str,
    /// The HTTP method, in upper case.
    pub method: &'static str,
    /// The HTTP path, with `{parameters}`.
    pub path: &'static str,
    /// The words of its command after `leasehold`.
    pub cli: Option<&'static str>,
    /// The permit class of its command.
    pub class: Class,
    /// True if it changes no record.
    pub reads: bool,
    /// True if it adds executions, parts of a flow, frames, workers or limits. A full store refuses it.
    pub grows: bool,
    /// True if a caller may send the same arguments again after an unknown outcome.
    pub repeatable: bool,
    /// True if it may change the header, the graph or a join of a flow.
    pub touches_flow: bool,
    /// True if it issues waitpoint tokens, so that its partition needs a signing key.
    pub mints: bool,
    /// Says how often people need it, which decides its position in lists of operations.
    pub tier: Tier,
    /// One sentence in the imperative, with its full stop.
    pub summary: &'static str,
    /// The lines that follow the summary in its doc comment. Each begins with a space.
    pub details: &'static str,
    /// The size of a body that its route takes even if the server's general limit is lower.
    pub body_bytes: usize,
    /// True if its arguments hold a user's JSON. Its route keeps that text as it is.
    pub is_verbatim: bool,
    /// Its arguments that name a lease.
    pub lease_fields: Option<LeaseFields>,
    /// True if its route has a body, and also takes `namespace` in the query.
    pub in_namespace: bool,
    /// True if its route has a body, and also takes a mailbox's `key` and `namespace` in the query.
    pub at_address: bool,
    /// True if its JSON is not that of its argument and outcome types.
    pub has_own_json: bool,
    /// The operation of which it is a variant, and under whose row it is checked and audited.
    pub like: Option<&'static str>,
    /// The scope that its caller needs.
    pub scope: Scope,
    /// The thing that it is about, for a caller who is confined to a namespace.
    pub subject: Subject,
    /// The scope that some calls need in place of [`scope`](Self::scope), such as completing without a lease.
    pub or_scope: Option<Scope>,
    /// A second scope that its caller always needs.
    pub and_scope: Option<Scope>,
    /// True if user data is left out of the response for a caller without the scope `payloads`.
    pub redacts: bool,
    /// True if the handler of another route may call this read internally without its scope. It returns no user's
    /// value.
    pub is_further_read: bool,
    /// True if its answer holds the secret of an API key.
    pub issues_key: bool,
    /// Overrides whether calls are audited, which otherwise follows from the scope.
    audit: Option<bool>,
    /// See [`Self::topic_name`].
    topic: &'static str,
}

impl Operation {
    /// Returns the name of its heading in the manual, its service and its folder of conformance cases.
    ///
    /// This is its concern, unless the row has a `topic`.
    pub const fn topic_name(&self) -> &'static str {
        self.topic
    }

    /// Returns the names of the parameters in its path, in order.
    pub fn path_parameters(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.path.split(['{', '}']).skip(1).step_by(2)
    }

    /// Returns true if its route takes its arguments in the query, and not in a body.
    pub fn has_no_body(&self) -> bool {
        matches!(self.method, "GET" | "DELETE")
    }

    /// Returns what its caller needs, such as `work and payloads`.
    pub fn scopes_in_words(&self) -> String {
        match (self.or_scope, self.and_scope) {
            (Some(other), _) => format!("{} or {other}", self.scope),
            (None, Some(other)) => format!("{} and {other}", self.scope),
            (None, None) => self.scope.to_string(),
        }
    }

    /// Returns true if a call under this scope is written to the audit log before it runs.
    ///
    /// # Panics
    ///
    /// Panics for the scope `submit` if the row has neither `audited` nor `unaudited`. In a constant this is a compile
    /// error.
    pub const fn is_audited(&self, scope: Scope) -> bool {
        match (self.audit, scope) {
            // The row's own setting applies only to its main scope.
            (Some(said), _) if scope as u8 == self.scope as u8 => said,
            (None, Scope::Submit) => panic!("a row under `submit` needs `audited` or `unaudited`"),
            (_, Scope::Approve | Scope::Operate | Scope::Admin) => !self.reads,
            _ => false,
        }
    }

    /// Returns true for a write, and for a read that running work depends on. A busy store may reject other calls to
    /// reduce its load, but not these.
    pub fn is_needed(&self) -> bool {
        !self.reads || self.scope == Scope::Work || matches!(self.name, "list_steps" | "read_actor" | "read_suspension")
    }

    /// Returns a row with no other attribute than `needs`. `GET` implies `reads`.
    pub const fn new(
        concern: &'static str,
        name: &'static str,
        method: &'static str,
        path: &'static str,
        (scope, subject): (Scope, Subject),
    ) -> Self {
        let reads = matches!(method.as_bytes(), b"GET");
        Self {
            name,
            concern,
            method,
            path,
            cli: None,
            class: Class::Outside,
            reads,
            grows: false,
            repeatable: reads,
            touches_flow: false,
            mints: false,
            tier: Tier::Advanced,
            summary: "",
            details: "",
            body_bytes: 0,
            is_verbatim: false,
            lease_fields: None,
            in_namespace: false,
            at_address: false,
            has_own_json: false,
            like: None,
            scope,
            subject,
            or_scope: None,
            and_scope: None,
            redacts: false,
            is_further_read: false,
            issues_key: false,
            audit: None,
            topic: concern,
        }
    }

    /// Returns the row of a command that only the engine sends. It has no route.
    pub(crate) const fn internal(name: &'static str) -> Self {
        Self::new("internal", name, "", "", (Scope::Admin, Subject::Server))
    }

    pub(crate) const fn own_json(self) -> Self {
        Self { has_own_json: true, ..self }
    }

    pub(crate) const fn like(self, other: &'static str) -> Self {
        Self { like: Some(other), ..self }
    }

    pub(crate) const fn or(self, scope: Scope) -> Self {
        Self { or_scope: Some(scope), ..self }
    }

    pub(crate) const fn and(self, scope: Scope) -> Self {
        Self { and_scope: Some(scope), ..self }
    }

    pub(crate) const fn redacts(self) -> Self {
        Self { redacts: true, ..self }
    }

    pub(crate) const fn audited(self) -> Self {
        Self { audit: Some(true), ..self }
    }

    pub(crate) const fn unaudited(self) -> Self {
        Self { audit: Some(false), ..self }
    }

    /// Marks a declaration that programs send repeatedly. It is not audited before it runs. The access guard audits it
    /// afterwards, and only if it has changed something.
    pub(crate) const fn declares(self) -> Self {
        self.unaudited()
    }

    pub(crate) const fn further_read(self) -> Self {
        Self { is_further_read: true, ..self }
    }

    pub(crate) const fn issues_key(self) -> Self {
        Self { issues_key: true, ..self }
    }

    pub(crate) const fn topic(self, topic: &'static str) -> Self {
        Self { topic, ..self }
    }

    pub(crate) const fn cli(self, words: &'static str) -> Self {
        Self { cli: Some(words), ..self }
    }

    pub(crate) const fn free(self) -> Self {
        Self { class: Class::Free, ..self }
    }

    pub(crate) const fn holder(self) -> Self {
        Self { class: Class::Holder, ..self }
    }

    /// Marks a row that changes no record although its method is not `GET`.
    #[must_use]
    pub const fn reads(self) -> Self {
        Self { reads: true, ..self.repeatable() }
    }

    pub(crate) const fn grows(self) -> Self {
        Self { grows: true, ..self }
    }

    pub(crate) const fn repeatable(self) -> Self {
        Self { repeatable: true, ..self }
    }

    pub(crate) const fn touches_flow(self) -> Self {
        Self { touches_flow: true, ..self }
    }

    pub(crate) const fn mints(self) -> Self {
        Self { mints: true, ..self }
    }

    pub(crate) const fn everyday(self) -> Self {
        Self { tier: Tier::Everyday, ..self }
    }

    pub(crate) const fn manual(self) -> Self {
        Self { tier: Tier::Manual, ..self }
    }

    pub(crate) const fn summary(self, sentence: &'static str) -> Self {
        Self { summary: sentence.trim_ascii(), ..self }
    }

    pub(crate) const fn details(self, lines: &'static str) -> Self {
        Self { details: lines, ..self }
    }

    pub(crate) const fn body_kib(self, kib: usize) -> Self {
        Self { body_bytes: kib << 10, ..self }
    }

    pub(crate) const fn in_namespace(self) -> Self {
        Self { in_namespace: true, ..self }
    }

    pub(crate) const fn at_address(self) -> Self {
        Self { at_address: true, ..self }
    }

    pub(crate) const fn verbatim(self) -> Self {
        Self { is_verbatim: true, ..self }
    }

    pub(crate) const fn by_fence(self) -> Self {
        Self { lease_fields: Some(LeaseFields::Fence), ..self }
    }

    pub(crate) const fn by_epoch(self) -> Self {
        Self { lease_fields: Some(LeaseFields::Epoch), ..self }
    }
}
