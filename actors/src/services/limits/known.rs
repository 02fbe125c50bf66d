//! Refuses a submit that names a budget or a quota policy which does not exist, and which would limit nothing.
//!
//! Only a caller that waits for the response is refused. Children, undos, scheduled runs and inbox entries never pass
//! through here.

use super::{budgets, quota_record};
use crate::engine::EngineHandle;
use leasehold_contract::{CreateExecution, EngineError, EngineResult, LimitOutcome};
use leasehold_core::command::limits::DeleteLimit;
use leasehold_core::error::Entity;
use leasehold_core::record::limits::LimitId;
use std::collections::BTreeSet;

/// Checks the creates of one call, and reads each missing limit only once.
pub(crate) struct LimitCheck<'a> {
    pub engine: &'a EngineHandle,
    missing: BTreeSet<LimitId>,
}

impl<'a> LimitCheck<'a> {
    pub const fn new(engine: &'a EngineHandle) -> Self {
        Self { engine, missing: BTreeSet::new() }
    }

    /// Returns the refusal of a create that names a missing limit. An error means that the store could not be read.
    pub async fn refusal(&mut self, create: &CreateExecution) -> EngineResult<Option<EngineError>> {
        for limit in LimitId::named_by(create.policy_json.as_deref()) {
            if !self.exists(limit).await? {
                // A malformed create would fail again after the limit is created, so report that first.
                return Ok(Some(create.check().err().unwrap_or_else(|| not_found(limit, &create.execution_kind))));
            }
        }
        Ok(None)
    }

    /// Fails if a create names a missing limit.
    pub async fn require(&mut self, create: &CreateExecution) -> EngineResult<()> {
        self.refusal(create).await?.map_or(Ok(()), Err)
    }

    /// Returns true if the limit is defined.
    pub async fn exists(&mut self, limit: LimitId) -> EngineResult<bool> {
        let engine = self.engine;
        let now = engine.env.clock.monotonic();
        if engine.known_limits.contains(limit, now) {
            return Ok(true);
        }
        // The read is boxed to keep the future of every submit small.
        if !self.missing.contains(&limit) && Box::pin(is_defined(engine, limit)).await? {
            engine.known_limits.insert(limit, now);
            return Ok(true);
        }
        self.missing.insert(limit);
        Ok(false)
    }
}

async fn is_defined(engine: &EngineHandle, limit: LimitId) -> EngineResult<bool> {
    let head = match limit {
        LimitId::Budget(id) => budgets::load(engine, id).await?.head,
        LimitId::Quota(id) => quota_record::load(engine, id).await?.head,
    };
    Ok(head.created_at.is_some())
}

/// Returns the refusal of a task of this kind that names a missing limit.
pub(crate) fn not_found(limit: LimitId, kind: &str) -> EngineError {
    let (entity, word) = match limit {
        LimitId::Budget(_) => (Entity::Budget, "budget"),
        LimitId::Quota(_) => (Entity::QuotaPolicy, "quota"),
    };
    let context = format!("create the {word} {} before you submit {kind}, or correct its name", limit.uuid());
    EngineError::Contextual { source: Box::new(EngineError::not_found(entity)), context }
}

impl EngineHandle {
    /// Deletes a limit, and forgets that it exists.
    pub(super) async fn delete_limit(&self, limit: LimitId) -> EngineResult<LimitOutcome> {
        let outcome = self.router.submit(DeleteLimit { home: limit.home(&self.env.options.partitions), limit }).await;
        self.known_limits.remove(limit);
        outcome
    }
}
