//! Wraps an engine so that each call is checked for one caller.
//!
//! Every method takes the same path:
//!
//! 1. [`Guarded::enter`] checks the scopes of the operation's row, and begins its entry in the audit.
//! 2. For a confined caller it also checks each [`Name`] in the arguments (`subject`).
//! 3. The call goes to [`Checked`]. An operation that needs more than names has a method there. All others reach the
//!    engine through `Deref`.
//! 4. [`Visit::leave`] counts a denial and ends the entry.
//!
//! `derived` and `written` list the names of each operation. One that is missing there does not compile.

/// Implements operations. An entry is the method's signature and the [`Name`]s in its arguments.
macro_rules! guard {
    ($trait:path { $($name:ident($($arg:ident: $type:ty),*) -> $outcome:ty = $names:expr;)* } $($others:tt)*) => {
        #[async_trait::async_trait]
        impl $trait for $crate::Guarded {
            $(async fn $name(&self $(, $arg: $type)*) -> leasehold_contract::EngineResult<$outcome> {
                $(#[allow(unused_mut, reason = "only some names are changed")] let mut $arg = $arg;)*
                let visit = self.enter(const { leasehold_operations::named(stringify!($name)) }, $names).await?;
                let mut answer = self.0.$name($($arg),*).await;
                visit.leave(answer.as_mut().err()).await;
                answer
            })*
            $($others)*
        }
    };
}

mod creates;
mod derived;
mod limits;
mod lists;
mod payloads;
mod subject;
mod votes;
mod waitpoints;
mod waits;
mod workers;
mod written;

use crate::access::{Access, Begun};
use crate::caller::Caller;
use futures::future::BoxFuture;
use leasehold_contract::{Engine, EngineError, EngineResult};
use leasehold_operations::{Operation, Scope};
use std::fmt;
use std::ops::Deref;
use subject::{Name, Traces};

/// The reads that handlers make on the way to another operation. They pass no user's value on.
const FURTHER_READS: [&str; 5] = [
    "compare_execution",
    "read_current_attempt_index",
    "read_execution_info",
    "read_suspension",
    "resolve_execution_flow_id",
];

/// The operations under `submit` that the audit records.
const CANCELS: [&str; 3] = ["cancel_execution", "cancel_flow", "cancel_flow_header"];

/// The operations that the audit and denials call by the name that they extend, because their routes had that name.
const REPLAYS: [&str; 2] = ["replay_execution_with_warnings", "replay_steps_with_warnings"];

/// An engine as one caller may use it. It is cheap to make and to clone.
///
/// Make one for each request: only its feeds and long calls notice a revocation.
#[derive(Clone)]
pub struct Guarded(Checked);

/// The engine for a call whose scopes and names have passed.
#[derive(Clone)]
struct Checked {
    access: Access,
    caller: Caller,
    is_behind_route: bool,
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
            caller: self.bound(caller),
            is_behind_route: false,
            is_for_pages: false,
        })
    }
}

/// A call that has entered.
struct Visit<'g> {
    checked: &'g Checked,
    row: &'static Operation,
    audit: Option<Begun>,
    traces: Traces,
}

impl Guarded {
    /// Returns the caller.
    pub const fn caller(&self) -> &Caller {
        &self.0.caller
    }

    /// Lets a handler make its further reads without their scopes. [`Access::admit`] must have passed its route.
    pub fn behind_route(self) -> Self {
        Self(Checked { is_behind_route: true, ..self.0 })
    }

    /// Gives each vote the caller's name, and allows only one vote, at a waitpoint of the caller.
    pub fn for_pages(self) -> Self {
        Self(Checked { is_for_pages: true, ..self.0 })
    }

    fn enter<'g: 'n, 'n>(
        &'g self,
        row: &'static Operation,
        names: Vec<Name<'n>>,
    ) -> BoxFuture<'n, EngineResult<Visit<'g>>> {
        let row = row.extends.filter(|_| REPLAYS.contains(&row.name)).map_or(row, leasehold_operations::named);
        Box::pin(async move {
            let mut visit = Visit { checked: &self.0, row, audit: None, traces: Traces::default() };
            match visit.check(names).await {
                Ok(()) => Ok(visit),
                Err(mut error) => {
                    visit.leave(Some(&mut error)).await;
                    Err(error)
                }
            }
        })
    }
}

impl<'g> Visit<'g> {
    async fn check(&mut self, names: Vec<Name<'_>>) -> EngineResult<()> {
        let (Checked { access, caller, is_behind_route, .. }, row) = (self.checked, self.row);
        let scope = match names.first() {
            Some(Name::Scope(scope)) => *scope,
            _ if *is_behind_route && FURTHER_READS.contains(&row.name) => Scope::Any,
            _ => row.scope,
        };
        caller.check(row, scope)?;
        let is_audited = match scope {
            Scope::Approve | Scope::Operate | Scope::Admin => !row.reads,
            Scope::Submit => CANCELS.contains(&row.name),
            _ => false,
        };
        if is_audited {
            self.audit = access.begin_audit(caller, row.name, subject::target(caller, &names)).await?;
        }
        if caller.is_restricted() {
            for name in names {
                self.checked.confine(name, &mut self.traces).await?;
            }
        }
        Ok(())
    }

    fn leave<'e>(self, mut error: Option<&'e mut EngineError>) -> BoxFuture<'e, ()>
    where
        'g: 'e,
    {
        Box::pin(async move {
            if let Some(error) = &mut error {
                self.checked.disguise(error, &self.traces).await;
                self.checked.access.note(error, &self.checked.caller, self.row.name);
            }
            if let Some(audit) = self.audit {
                audit.end(error.as_deref()).await;
            }
        })
    }
}
