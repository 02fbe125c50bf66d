//! Stores the name of a budget or quota policy, so that lists can show it. The limit's id is derived from that name.
//!
//! The name is an optional field of the limit's record.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::ids::{BudgetId, QuotaPolicyId};
use crate::partition::{Partition, PartitionConfig};
use crate::record::limits::{Budget, LimitId, Quota};
use crate::record::{Extension, Extensions, Kinded, Tag};
use crate::view::View;
use std::sync::Arc;

/// A limit's name. An id has only one possible name, so it stays valid when the limit is redefined.
#[derive(bincode::Encode, bincode::Decode)]
struct LimitName(String);

impl Extension for LimitName {
    const TAG: u16 = Tag::LimitName as u16;
}

impl Extensions {
    /// Returns the name of a budget or a quota policy. An unreadable one counts as none, since no rule depends on it.
    #[doc(hidden)]
    pub fn limit_name(&self) -> Option<String> {
        self.get::<LimitName>().unwrap_or_default().map(|name| name.0)
    }
}

/// Gives a stored limit its name.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct NameLimit {
    /// The partition that decides.
    pub home: Partition,
    /// The limit.
    pub limit: LimitId,
    /// The name.
    pub name: String,
}

impl NameLimit {
    /// Returns the command, or `None` if the name is just the id. Fails if the name resolves to a different id.
    pub fn of(limit: LimitId, name: &str, config: &PartitionConfig) -> Result<Option<Self>, EngineError> {
        let id = match limit {
            LimitId::Budget(_) => BudgetId::resolve(name)?.as_uuid(),
            LimitId::Quota(_) => QuotaPolicyId::resolve(name)?.as_uuid(),
        };
        if id != limit.uuid() {
            return Err(EngineError::invalid_input(format!(
                "name: the id derived from {name:?} is {id}, but the request has a different id; use the derived id"
            )));
        }

        Ok(uuid::Uuid::try_parse(name).is_err().then(|| Self {
            home: limit.home(config),
            limit,
            name: name.to_owned(),
        }))
    }

    /// Adds the name unless the record has one.
    fn store<T: Kinded + Clone>(
        &self,
        view: &mut View<'_>,
        extensions: fn(&mut T) -> &mut Extensions,
    ) -> Result<(), Halt> {
        if let Some(mut record) = view.named::<T>(&self.limit.key()).map(Arc::unwrap_or_clone)
            && !extensions(&mut record).contains::<LimitName>()
        {
            extensions(&mut record).set(&LimitName(self.name.clone()))?;
            view.put_named(record);
        }
        Ok(())
    }
}

impl PartitionRule for NameLimit {
    fn subject(&self) -> Subject {
        Subject::Partition(self.home)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        match self.limit {
            LimitId::Budget(_) => self.store::<Budget>(&mut view.view, |budget| &mut budget.extensions),
            LimitId::Quota(_) => self.store::<Quota>(&mut view.view, |quota| &mut quota.extensions),
        }
    }
}
