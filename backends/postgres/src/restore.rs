//! Recreates the [triggers](crate::triggers) that are missing, disabled or outdated.
//!
//! A copy that was made by logical replication lacks them, and `leasehold migrate` then calls this module. Each
//! committer of a node has a *head*, a row in `heads` that its commits check. The trigger `keep_heads` copies a node's
//! *fence* to its heads. The fence is a counter that a takeover raises to block that node's commits. The other trigger
//! rejects the nodes of older releases.

use crate::inspect;
use crate::schema::{MIGRATIONS, WITH_HEADS};
use crate::triggers::{KEEP_HEADS, REFUSE_OLDER, broken};
use crate::{PostgresBackend, PostgresOptions};
use leasehold_backend::{Lifecycle as _, StoreError, StoreResult};
use leasehold_core::partition::PartitionConfig;

/// Blocks a format upgrade and other writers of `nodes`. It locks in the same order as `switch`, to avoid a deadlock.
const LOCK: &str = "LOCK TABLE @migrations IN EXCLUSIVE MODE; LOCK TABLE @nodes IN SHARE ROW EXCLUSIVE MODE";

/// Makes up for the time without `keep_heads`: deletes the heads of removed nodes, and creates five heads for each node
/// that has none. The last statement fires the trigger, which copies each node's fence to its heads.
const CATCH_UP: &str = "DELETE FROM heads AS h WHERE NOT EXISTS (SELECT FROM nodes AS n WHERE n.node = h.node); \
    INSERT INTO heads (node, committer, seq, fence, time) SELECT n.node, c, 0, 0, n.time \
    FROM nodes AS n, generate_series(0, 4) AS c WHERE NOT EXISTS (SELECT FROM heads AS h WHERE h.node = n.node); \
    UPDATE nodes SET commit_seq = -1, fence = fence + 1";

/// Recreates the broken triggers of a store.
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
    for name in broken(store, &mut transaction, contents.version()).await? {
        transaction.run_plain(&definition(name, version)?).await?;
    }
    transaction.commit().await
}

/// Returns the statements that create a trigger. They are cut from its migration, so that the two cannot differ.
fn definition(name: &str, version: u32) -> StoreResult<String> {
    // Returns the part of a migration from the text `first` to the text `last`, including both.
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
        created.map(|text| format!("{text} ALTER TABLE nodes ENABLE TRIGGER {REFUSE_OLDER}"))
    };
    statements.ok_or_else(|| StoreError::refused(format!("Version {version} has no definition of the trigger {name}.")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_with_heads_defines_both_triggers() {
        for version in WITH_HEADS..=MIGRATIONS.len() as u32 {
            for name in [KEEP_HEADS, REFUSE_OLDER] {
                assert!(definition(name, version).unwrap().contains(&format!("CREATE OR REPLACE TRIGGER {name} ")));
            }
        }
    }
}
