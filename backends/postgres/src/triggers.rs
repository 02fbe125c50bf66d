//! Checks and restores the triggers of the table `nodes`.
//!
//! Logical replication copies the rows of `migrations`, but not what a migration creates. So a schema may have the
//! newest version and lack the trigger on which fencing rests.

use crate::binds::Binds;
use crate::inspect::{self, Contents};
use crate::pool::Transaction;
use crate::schema::{MIGRATIONS, WITH_HEADS, format_of};
use crate::{PostgresBackend, PostgresOptions};
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::{Lifecycle as _, Obstacle, StoreError, StoreResult};
use leasehold_core::partition::PartitionConfig;

/// Makes the heads follow their node.
const KEEP_HEADS: &str = "keep_heads";

/// Bars older programs. Its message names the format, which writers to the inbox read.
const BAR: &str = "this_store_needs_a_newer_program";

/// Counts the enabled triggers of a name whose function matches a pattern. Fencing must also work in a replica's role.
const FIRING: &str = "SELECT count(*) FROM pg_trigger AS t JOIN pg_proc AS p ON p.oid = t.tgfoid \
    WHERE t.tgrelid = '@nodes'::regclass AND t.tgname = ?::text AND p.prosrc ~ ?::text \
    AND (t.tgenabled = 'A' OR (t.tgenabled = 'O' \
        AND (t.tgname <> 'keep_heads' OR current_setting('session_replication_role') <> 'replica')))";

/// Keeps a switch and other writers of `nodes` away, in the switch's order.
const LOCK: &str = "LOCK TABLE @migrations IN EXCLUSIVE MODE; LOCK TABLE @nodes IN SHARE ROW EXCLUSIVE MODE";

/// Does what `keep_heads` has missed. The last statement makes it copy each node's fence to the heads.
const CATCH_UP: &str = "DELETE FROM heads AS h WHERE NOT EXISTS (SELECT FROM nodes AS n WHERE n.node = h.node); \
    INSERT INTO heads (node, committer, seq, fence, time) SELECT n.node, c, 0, 0, n.time \
    FROM nodes AS n, generate_series(0, 4) AS c WHERE NOT EXISTS (SELECT FROM heads AS h WHERE h.node = n.node); \
    UPDATE nodes SET commit_seq = -1, fence = fence + 1";

/// Returns the triggers that a schema of this version needs, and that are missing, disabled or outdated.
pub(crate) async fn broken(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    contents: &Contents,
) -> StoreResult<Vec<&'static str>> {
    // A newer schema may have other triggers.
    let known = WITH_HEADS..=MIGRATIONS.len() as u32;
    let version = match contents {
        Contents::Store { version, .. } if known.contains(version) => *version,
        _ => return Ok(Vec::new()),
    };
    // A switch may have come since the version was read, so a later format is no fault.
    let format = format!("switched to format ([{}-9]|\\d\\d)", format_of(version.cast_signed()));
    let mut broken = Vec::new();
    for (name, pattern) in [(KEEP_HEADS, "heads"), (BAR, format.as_str())] {
        let mut binds = Binds::default();
        binds.text(name);
        binds.text(pattern);
        let rows = transaction.run(store.texts().get(FIRING), binds).await?;
        let Some(row) = rows.first() else { return Err(corrupt("pg_trigger", name, "count", "no answer")) };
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

/// Creates the broken triggers of a store anew.
///
/// # Errors
///
/// Those of [`PostgresBackend::open`], and the server's answer to a role that does not own the schema.
pub async fn restore_triggers(options: PostgresOptions, config: &PartitionConfig) -> StoreResult<()> {
    let store = PostgresBackend::open(options).await?;
    let restored = restore(&store, config).await;
    store.close().await;
    restored
}

async fn restore(store: &PostgresBackend, config: &PartitionConfig) -> StoreResult<()> {
    let mut transaction = store.ownership_transaction().await?;
    transaction.run_plain(&store.texts().get(LOCK)).await?;
    let (_, contents) = inspect::look(store, &mut transaction, config).await?;
    let version = inspect::version(store, &mut transaction).await?;
    transaction.run_plain(&format!("SET LOCAL search_path TO \"{}\"", store.texts().schema())).await?;
    for name in broken(store, &mut transaction, &contents).await? {
        transaction.run_plain(&definition(name, version)?).await?;
    }
    transaction.commit().await
}

/// Returns the statements that create a trigger. They are cut from its migration, so that the two cannot differ.
fn definition(name: &str, version: u32) -> StoreResult<String> {
    let cut = |version: u32, first: &str, last: &str| {
        let migration = MIGRATIONS.get(version as usize - 1)?;
        migration.get(migration.find(first)?..migration.find(last)? + last.len())
    };
    let statements = if name == KEEP_HEADS {
        let created = cut(WITH_HEADS, "CREATE FUNCTION keep_heads", "ENABLE ALWAYS TRIGGER keep_heads;");
        created.map(|text| format!("{} {CATCH_UP}", text.replace("CREATE ", "CREATE OR REPLACE ")))
    } else {
        let created =
            cut(version, "CREATE OR REPLACE FUNCTION refuse_older", "EXECUTE FUNCTION refuse_older_program();");
        created.map(|text| format!("{text} ALTER TABLE nodes ENABLE TRIGGER {BAR}"))
    };
    statements.ok_or_else(|| StoreError::refused(format!("Version {version} has no definition of the trigger {name}.")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_with_heads_defines_both_triggers() {
        for version in WITH_HEADS..=MIGRATIONS.len() as u32 {
            for name in [KEEP_HEADS, BAR] {
                assert!(definition(name, version).unwrap().contains(&format!("CREATE OR REPLACE TRIGGER {name} ")));
            }
        }
    }
}
