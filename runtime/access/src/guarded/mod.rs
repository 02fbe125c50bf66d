//! Wraps an engine so that each call is checked for one caller.
//!
//! An operation's [row](crate#terms) names the scopes that it needs. [Confined callers](crate#terms), or tenants, and
//! callers with a read token are *restricted*, which means that some executions are hidden from them.
//!
//! Every method takes the same path:
//!
//! 1. [`Checked::enter`] checks the scopes in the operation's row, and stores an audit entry if the row is audited.
//! 2. For a confined caller or a read token, it also checks each [`Name`]: an id, lane or limit in the arguments.
//! 3. The call goes to [`Checked`]. An operation that needs further checks, or a filtered response, has a method of the
//!    same name there. All others reach the engine through `Deref`.
//! 4. [`ActiveCall::leave`] counts a denial, and adds the outcome to the audit entry.
//!
//! `methods.rs` generates the methods, and takes each call's names from its row. `subject.rs` checks the names. The
//! other files have the methods of `Checked`, by topic. The [crate's documentation](crate) says what is foreign or
//! private to a tenant.
//!
//! # What a tenant can do
//!
//! A tenant can serve, count and pause only its private lanes. It can store state only for actors named
//! `NAMESPACE:NAME`, but can read and message the other actors in its namespace. It cannot read `/metrics`, set a
//! `quota_key` or a `fair_key`, change budgets and quotas, or call operations that span all namespaces. It shares the
//! namespace's idempotency keys and mailboxes with the operator. It can neither see nor call live actors.
//!
//! A tenant could try to bypass its lanes and limits through work that the operator has put in its namespace. So these
//! calls are checked against the tenant's API key:
//!
//! * Creating an execution, including a child, undo, actor message, reminder or `after_failure` task: the lane and
//!   priority must be allowed, and the new execution gets the key's limits.
//! * Sending a message to an actor: the lane must also be the actor's default lane, or one in which a worker has
//!   declared the actor. The tenant's own actors can be in any of its private lanes.
//! * Declaring a task: the priority and policy are checked, including `after_failure`. Anything that the key could not
//!   submit is left out, and the worker logs a warning.
//! * Using `debounce` or `replace`: the lane of the existing execution must be allowed too. If that execution does not
//!   have the key's limits, a debounce replaces the execution instead of updating it.
//! * Triggering, backfilling, pausing or resuming a schedule: the work that it submits must have the key's limits, and
//!   stay within its maximum priority and retention.
//! * Adding a flow member or a dependency, or changing a join: the waiting member must have the key's limits.
//! * Completing a flow member without its lease: its lane must be allowed, because other members receive its result.
//!
//! # What tenants share
//!
//! A tenant can learn that an id is taken (`id_taken`), and can infer activity from cursors and latency. The message of
//! a 404 tells it up to what time retention has deleted executions. `explain` tells it, without details, that a shared
//! lane or someone else's limit is delaying its work, and the findings show that limit's id.
//!
//! Tenants share the limits on connections, event feeds and bulk jobs. They also share the audit log, the list of
//! errors and the last 100 bulk jobs, so a busy tenant can push out the others' entries.

mod actors;
mod audit;
mod bulks;
mod creates;
mod declarations;
mod erasure;
mod imports;
mod limits;
mod lists;
mod live_actors;
mod methods;
mod names;
mod payloads;
mod schedules;
mod subject;
mod votes;
mod waitpoints;
mod waits;
mod work;
mod workers;

use crate::access::{Access, OpenAuditEntry};
use crate::caller::Caller;
use futures::future::BoxFuture;
use leasehold_contract::{CompleteExecution, Completed, Engine, EngineError, EngineResult};
use leasehold_operations::{Operation, Scope};
use std::fmt;
use std::ops::Deref;
use subject::{ErrorFixes, Name};

/// Returns the row against which a call is checked. It is evaluated at compile time.
const fn row(name: &str) -> &'static Operation {
    let mut row = leasehold_operations::named(name);
    // An operation that is a variant of another one is checked and audited under that one's row.
    if let Some(other) = row.like {
        row = leasehold_operations::named(other);
    }

    // This panics, and so fails the build, if the row does not say whether it is audited.
    let _ = row.is_audited(row.scope);
    row
}

/// An engine that checks each call against one caller. It is cheap to create and to clone.
///
/// Create one for each request. It does not check the caller's credentials again, except during feeds and long calls.
#[derive(Clone)]
pub struct Guarded(Checked);

/// Runs a call whose scopes and names have passed their checks.
#[derive(Clone)]
// The name refers to those checks. Its own methods make the remaining ones.
struct Checked {
    access: Access,
    caller: Caller,
    /// See [`Guarded::behind_route`].
    is_behind_route: bool,
    /// See [`Guarded::for_pages`].
    is_for_pages: bool,
}

impl Checked {
    fn engine(&self) -> &(dyn Engine + 'static) {
        &*self.access.0.engine
    }
}

impl Deref for Checked {
    type Target = dyn Engine;

    fn deref(&self) -> &Self::Target {
        self.engine()
    }
}

impl fmt::Debug for Guarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Guarded").field(self.caller()).finish()
    }
}

impl Access {
    /// Returns the engine as this caller may use it.
    pub fn guard(&self, caller: Caller) -> Guarded {
        Guarded(Checked {
            access: self.clone(),
            caller: self.apply_read_only(caller),
            is_behind_route: false,
            is_for_pages: false,
        })
    }
}

/// A call between [`Checked::enter`] and [`ActiveCall::leave`].
struct ActiveCall<'g> {
    checked: &'g Checked,
    row: &'static Operation,
    /// The call's audit entry, if it is audited.
    audit: Option<OpenAuditEntry>,
    /// The changes that an error of this call needs, so that it reveals nothing about other namespaces.
    fixes: ErrorFixes,
}

impl Guarded {
    /// Returns the caller.
    pub const fn caller(&self) -> &Caller {
        &self.0.caller
    }

    /// Waives the scopes of the auxiliary reads that an HTTP handler makes, whose rows have `is_further_read`.
    ///
    /// [`Access::admit`] must already have accepted the caller for the handler's route.
    pub fn behind_route(self) -> Self {
        Self(Checked { is_behind_route: true, ..self.0 })
    }

    /// Applies the dashboard's rules for approvals: the caller votes under its own name, only once, and only at a
    /// waitpoint that [`Caller::may_vote_at`] allows.
    pub fn for_pages(self) -> Self {
        Self(Checked { is_for_pages: true, ..self.0 })
    }
}

impl Checked {
    /// Checks a call before it runs. A rejected call is counted, and its audit entry is completed.
    fn enter<'g: 'n, 'n>(
        &'g self,
        row: &'static Operation,
        names: Vec<Name<'n>>,
    ) -> BoxFuture<'n, EngineResult<ActiveCall<'g>>> {
        Box::pin(async move {
            let mut call = ActiveCall { checked: self, row, audit: None, fixes: ErrorFixes::default() };
            match call.check(names).await {
                Ok(()) => Ok(call),
                Err(mut error) => {
                    call.leave(Some(&mut error)).await;
                    Err(error)
                }
            }
        })
    }

    /// Checks and audits each completion separately, and passes the accepted ones to the engine in one call.
    async fn complete_executions(&self, mut all: Vec<CompleteExecution>) -> EngineResult<Vec<EngineResult<Completed>>> {
        let row = const { row("complete_execution") };
        let mut entering = Vec::with_capacity(all.len());
        for args in &mut all {
            entering.push(self.enter(row, names::completing(args)));
        }
        let calls = futures::future::join_all(entering).await;

        let admitted = all.into_iter().zip(&calls).filter_map(|(args, call)| call.is_ok().then_some(args)).collect();
        let mut decided = self.engine().complete_executions(admitted).await?.into_iter();

        let mut answers = Vec::with_capacity(calls.len());
        for call in calls {
            answers.push(match call {
                Ok(call) => {
                    let mut answer = decided.next().unwrap_or(Err(EngineError::OutcomeUnknown { op: row.name }));
                    call.leave(answer.as_mut().err()).await;
                    answer
                }
                Err(denial) => Err(denial),
            });
        }
        Ok(answers)
    }
}

impl<'g> ActiveCall<'g> {
    /// Checks the scopes, stores the audit entry, and then checks the names.
    async fn check(&mut self, mut names: Vec<Name<'_>>) -> EngineResult<()> {
        let Checked { access, caller, is_behind_route, .. } = self.checked;
        let row = self.row;
        // Some arguments need another scope than the row's. For example, a completion without a lease needs `operate`.
        // The names then begin with a `Name::Scope`.
        let scope = match names.first() {
            Some(Name::Scope(scope)) => *scope,
            _ if *is_behind_route && row.is_further_read => Scope::Any,
            _ => row.scope,
        };
        caller.check(row, scope)?;

        // The check of the names replaces a foreign id with a random stand-in. The audit entry comes first, so that it
        // has the ids that the caller sent.
        if row.is_audited(scope) && access.audits(caller) {
            self.audit = self.checked.begin_audit(row.name, &mut names).await?;
        }

        if caller.is_restricted() {
            for name in names {
                self.checked.confine(name, &mut self.fixes).await?;
            }
        }
        Ok(())
    }

    /// Finishes a call with its error, if it has failed.
    fn leave<'e>(self, mut error: Option<&'e mut EngineError>) -> BoxFuture<'e, ()>
    where
        'g: 'e,
    {
        Box::pin(async move {
            if let Some(error) = &mut error {
                self.checked.fix_error(error, &self.fixes).await;
                self.checked.access.note_denial(error, &self.checked.caller, self.row.name);
            }
            if let Some(audit) = self.audit {
                audit.end(error.as_deref()).await;
            }
        })
    }
}
