//! Gives a key of a quota policy terms of its own, and takes them back.

use super::books::Books;
use super::define::checked;
use crate::error::{EngineError, Entity};
use crate::partition::Partition;
use crate::record::limits::{OwnTerms, Quota, QuotaKey};

/// Changes the own terms of a key.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AdjustKey {
    /// The partition that decides.
    pub home: Partition,
    /// The key.
    pub key: QuotaKey,
    /// The terms to change. `None` removes all.
    pub terms: Option<OwnTerms>,
}

impl AdjustKey {
    pub(super) fn rule(&self, books: &mut Books<'_, '_>) -> Result<Box<Quota>, EngineError> {
        let id = self.key.id();
        let quota = books.key(id, &self.key)?;
        quota.head.created_at.ok_or(EngineError::not_found(Entity::QuotaPolicy))?;
        let own = quota.own_terms()?;
        let own = self.terms.map(|given| OwnTerms {
            window_seconds: given.window_seconds.or(own.window_seconds),
            rate: given.rate.or(own.rate),
            cap: given.cap.or(own.cap),
        });
        quota.extensions.keep(own.as_ref())?;
        let quota = books.key(id, &self.key)?;
        checked(quota.terms)?;
        Ok(Box::new(quota.clone()))
    }
}
