//! Lets one statement serve a store before and after its switch to format 5, which adds `heads` and `claims`.
//!
//! A template names them as `{heads}` and `{claims}`. Before the switch a subquery stands in for each, and fails once
//! the store has switched. So a process that does not know of the switch yet gets no stale answer: it reads the
//! format and tries again.

use crate::binds::Binds;
use crate::stats::Counters;
use crate::{PostgresBackend, switch};
use leasehold_backend::{StoreError, StoreResult};
use sqlx::postgres::PgRow;
use std::sync::atomic::Ordering::Relaxed;

/// The row of each node as the head of its only committer.
const HEADS_BEFORE: &str = "(SELECT node, 0 AS committer, commit_seq AS seq, refused FROM @nodes \
    WHERE commit_seq >= 0 OR @damaged('the format has changed; nodes', 0, 1))";

/// No packs.
const CLAIMS_BEFORE: &str = "(SELECT 0 AS partition, 0 AS seq, NULL::uuid[] AS ids, NULL::int8[] AS expiries, \
    NULL::bytea[] AS records WHERE CASE WHEN (SELECT max(version) FROM @migrations) >= 11 \
    THEN @damaged('the format has changed; claims', 0, 1) END OFFSET 0)";

/// Names the tables of one layout in a template.
pub(crate) fn laid_out(template: &str, is_switched: bool) -> String {
    let (heads, claims) = if is_switched { ("@heads", "@claims") } else { (HEADS_BEFORE, CLAIMS_BEFORE) };
    template.replace("{heads}", heads).replace("{claims}", claims)
}

impl PostgresBackend {
    /// Returns true if the store had format 5 when this process last looked.
    pub(crate) fn is_switched(&self) -> bool {
        self.switched.load(Relaxed)
    }

    /// Runs a repeatable statement. The template gets true after the switch; name and number tell it from others.
    pub(crate) async fn read_made(
        &self,
        (name, number): (&'static str, u32),
        template: impl Fn(bool) -> String,
        binds: impl Fn() -> Binds,
    ) -> StoreResult<Vec<PgRow>> {
        Counters::add(&self.counters.reads, 1);
        loop {
            let is_switched = self.is_switched();
            let template = || laid_out(&template(is_switched), is_switched);
            let text = self.texts.made_of(name, number << 1 | u32::from(is_switched), template);
            let rows = self.pools.readers.repeatable(&text, &binds).await;
            // A failover may also lose the switch, and the tables with it.
            if !matches!(rows, Err(StoreError::Corrupt(_) | StoreError::Permanent { .. })) {
                return rows;
            }
            match Box::pin(switch::look(self)).await {
                Ok((_, now)) if now != is_switched => {}
                Err(busy @ StoreError::Busy { .. }) => return Err(busy),
                _ => return rows,
            }
        }
    }
}
