//! Checks the triggers of the table `nodes`.
//!
//! Logical replication copies the rows of `migrations`, but not the triggers that a migration creates. Without
//! `keep_heads`, nothing would block the writes of a node that has lost its partitions. So a node refuses to start
//! while a trigger is missing, disabled or outdated, and `leasehold migrate` restores it.
//!
//! Each committer of a node has a row in `heads`, which its commits check. A takeover raises the node's counter
//! `fence`, so that [those checks](crate::write#authority) fail.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::pool::Transaction;
use crate::schema::{MIGRATIONS, WITH_HEADS, format_of};
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::{Obstacle, StoreResult};

/// Creates and deletes a node's rows in `heads`, and copies its fence to them.
pub(crate) const KEEP_HEADS: &str = "keep_heads";

/// Rejects the nodes of older releases. Its message names the format, which the SDKs of 0.6.0 read before a submit.
pub(crate) const REFUSE_OLDER: &str = "this_store_needs_a_newer_program";

/// Counts the enabled triggers of a name whose function matches a pattern. `A` means that a trigger always fires. `O`
/// means that it does not fire if `session_replication_role` is `replica`, so `keep_heads` does not count then.
const FIRING: &str = "SELECT count(*) FROM pg_trigger AS t JOIN pg_proc AS p ON p.oid = t.tgfoid \
    WHERE t.tgrelid = '@nodes'::regclass AND t.tgname = ?::text AND p.prosrc ~ ?::text \
    AND (t.tgenabled = 'A' OR (t.tgenabled = 'O' \
        AND (t.tgname <> 'keep_heads' OR current_setting('session_replication_role') <> 'replica')))";

/// Returns the triggers that a schema of this version needs, and that are missing, disabled or outdated.
pub(crate) async fn broken(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    version: Option<u32>,
) -> StoreResult<Vec<&'static str>> {
    // A newer schema may have other triggers.
    let known = WITH_HEADS..=MIGRATIONS.len() as u32;
    let Some(version) = version.filter(|version| known.contains(version)) else { return Ok(Vec::new()) };
    // The function's message must name this format or a later one, because the format may have been upgraded since the
    // version was read.
    let format = format!("switched to format ([{}-9]|\\d\\d)", format_of(version.cast_signed()));
    let mut broken = Vec::new();
    for (name, pattern) in [(KEEP_HEADS, "heads"), (REFUSE_OLDER, format.as_str())] {
        let binds = Binds::of(&[&name, &pattern]);
        let rows = transaction.run(store.texts().get(FIRING), binds).await?;
        let Some(row) = rows.first() else {
            return Err(corrupt("pg_trigger", name, "count", "the query returned no rows"));
        };
        if Column::of(row, "pg_trigger", &name).int(0, "count")? == 0 {
            broken.push(name);
        }
    }
    Ok(broken)
}

/// Returns the reason why the engine must not run with these triggers broken, if there are any.
pub(crate) fn obstacle(schema: &str, broken: &[&str]) -> Option<Obstacle> {
    let subject = match broken {
        [] => return None,
        [one] => format!("The trigger {one} of {schema}.nodes is"),
        several => format!("The triggers {} of {schema}.nodes are", several.join(" and ")),
    };
    Some(Obstacle::new(
        format!("{subject} missing, disabled or outdated, as on a logical subscriber"),
        "Run `leasehold migrate` with the role that owns the schema",
    ))
}
