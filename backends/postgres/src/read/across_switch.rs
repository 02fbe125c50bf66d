//! Runs a read in the [layout](crate::layout) that the store has now.

use crate::binds::Binds;
use crate::layout::laid_out;
use crate::row::Row;
use crate::stats::Counters;
use crate::{PostgresBackend, switch};
use leasehold_backend::{StoreError, StoreResult};
use std::sync::atomic::Ordering::Relaxed;

impl PostgresBackend {
    /// Returns true if the store had format 5 or a later one when this process last looked.
    pub(crate) fn has_heads(&self) -> bool {
        self.has_heads.load(Relaxed)
    }

    /// Runs a repeatable statement. The template gets true from format 5 on; name and number tell it from others.
    pub(crate) async fn read_made(
        &self,
        (name, number): (&'static str, u32),
        template: impl Fn(bool) -> String,
        binds: impl Fn() -> Binds,
    ) -> StoreResult<Vec<Row>> {
        Counters::add(&self.counters.reads, 1);
        loop {
            let has_heads = self.has_heads();
            let template = || laid_out(&template(has_heads), has_heads);
            let text = self.texts.made_of(name, number << 1 | u32::from(has_heads), template);
            let rows = self.pools.readers.read(&text, &binds).await;
            // A failover may also lose the switch, and the tables with it.
            if !matches!(rows, Err(StoreError::Corrupt(_) | StoreError::Permanent { .. })) {
                return rows;
            }
            match Box::pin(switch::look(self)).await {
                Ok((_, now)) if now != has_heads => {}
                Err(busy @ StoreError::Busy { .. }) => return Err(busy),
                _ => return rows,
            }
        }
    }
}
