//! Checks whether a caller may call an operation at all, without reading the store.
//!
//! An operation's [row](crate#terms) names the scopes that a caller needs, and the [`Subject`], which is the kind of
//! thing that the call is about. [Confined callers and read tokens](crate#terms) are restricted further.

use super::{Caller, CallerKind, TokenTarget};
use crate::denial::Denial;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::Namespace;
use leasehold_operations::{OF_READ_TOKEN, Operation, Scope, Subject};

impl Caller {
    /// Refuses a caller who lacks the scope.
    pub(crate) fn require(&self, scope: Scope, what: &str) -> EngineResult<()> {
        if self.has(scope) {
            return Ok(());
        }
        Err(Denial::ScopeMissing.error(format!("{what} needs the scope {scope}, which {} lacks", self.name())))
    }

    /// Refuses a namespace other than that of a confined caller.
    pub(crate) fn check_namespace(&self, given: &Namespace) -> EngineResult<()> {
        match self.confinement() {
            Some(own) if own != given => Err(Denial::NamespaceRefused.error(format!(
                "namespace: {} is restricted to the namespace {own} and cannot use {given}; \
                 set the namespace to {own}",
                self.name()
            ))),
            _ => Ok(()),
        }
    }

    /// Refuses a confined caller.
    pub(crate) fn require_all_namespaces(&self, what: &str) -> EngineResult<()> {
        self.namespace().map_or(Ok(()), |own| {
            let detail = format!(
                "{what} needs access to all namespaces, but {} is restricted to the namespace {own}",
                self.name()
            );
            Err(Denial::NamespaceRefused.error(detail))
        })
    }

    /// Makes the checks of a row that do not depend on the ids in the arguments. `scope` is the scope that this call
    /// needs.
    pub(crate) fn check(&self, row: &Operation, scope: Scope) -> EngineResult<()> {
        // A read token may call only a few reads, and only those for its kind of target: an execution or an actor.
        if let Some(token_target) = &self.permissions().token_target
            && (!OF_READ_TOKEN.contains(&row.name)
                || matches!(token_target, TokenTarget::Execution(..)) != (row.subject == Subject::Execution))
        {
            return Err(beyond_token());
        }

        self.require(scope, row.name)?;
        self.require(row.and_scope.unwrap_or(Scope::Any), row.name)?;
        if row.subject == Subject::Server {
            self.require_all_namespaces(row.name)?;
        }
        if self.is_read_only && !row.reads {
            return Err(Denial::ReadOnly.error(format!("{} changes data, but this server is read-only", row.name)));
        }

        // Without authentication, anybody could issue an API key. That key would stay valid after the operator has set
        // a token, and would still let its creator in.
        if self.kind() == CallerKind::Anybody && row.issues_key {
            return Err(EngineError::invalid_input(
                "this server cannot issue API keys while authentication is off; set http.token first",
            ));
        }
        Ok(())
    }
}

/// Returns the denial for a call that a read token does not allow.
pub(crate) fn beyond_token() -> EngineError {
    Denial::ScopeMissing.error(
        "a read token can only read the output, state and result of the execution or actor that it was issued for; \
         use an API key for this call",
    )
}
