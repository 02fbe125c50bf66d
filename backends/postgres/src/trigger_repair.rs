//! Recreates the [triggers](crate::triggers) that are missing, disabled or outdated.
//!
//! A copy of a store that was made by logical replication lacks them, and `leasehold migrate` then calls this module.
//! It cannot run the migrations again, because they also change tables. So it has its own definitions of the triggers,
//! and a test compares them with those in the migrations.

use crate::inspect;
use crate::schema::format_of;
use crate::triggers::{KEEP_HEADS, REFUSE_OLDER, broken};
use crate::{PostgresBackend, PostgresOptions};
use leasehold_backend::{Lifecycle as _, StoreResult};
use leasehold_core::partition::PartitionConfig;

/// Blocks a format upgrade and other writers of `nodes`. It locks in the same order as `switch`, to avoid a deadlock.
const LOCK: &str = "LOCK TABLE @migrations IN EXCLUSIVE MODE; LOCK TABLE @nodes IN SHARE ROW EXCLUSIVE MODE";

/// Creates and enables the trigger `keep_heads`.
const CREATE_KEEP_HEADS: &str = include_str!("keep_heads.sql");

/// Repairs the table `heads`, which the trigger `keep_heads` maintains, after a time without that trigger.
///
/// It deletes the rows of removed nodes, and adds the five rows of each node that has none. The last statement fires
/// the trigger, which copies each node's [fence counter](crate::write#authority) to its rows.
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
        let statements = if name == KEEP_HEADS {
            format!("{CREATE_KEEP_HEADS} {CATCH_UP}")
        } else {
            format!("{} ALTER TABLE nodes ENABLE TRIGGER {REFUSE_OLDER}", refuse_older(version))
        };
        transaction.run_plain(&statements).await?;
    }
    transaction.commit().await
}

/// Returns the statements that create the trigger which rejects the nodes of programs before this schema version.
fn refuse_older(version: u32) -> String {
    let format = format_of(version.cast_signed());
    format!(
        "CREATE OR REPLACE FUNCTION refuse_older_program() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE check_violation USING MESSAGE = '{REFUSE_OLDER}: it was switched to format {format}';
END
$$;

CREATE OR REPLACE TRIGGER {REFUSE_OLDER} BEFORE INSERT ON nodes
    FOR EACH ROW WHEN (NEW.program < {version} AND NOT NEW.dead) EXECUTE FUNCTION refuse_older_program();"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::{MIGRATIONS, WITH_HEADS};

    #[test]
    fn the_definitions_are_those_of_the_migrations() {
        let migration = |version: u32| MIGRATIONS[version as usize - 1];
        let (_header, keep_heads) = CREATE_KEEP_HEADS.split_once("\n\n").unwrap();
        assert!(migration(WITH_HEADS).contains(&keep_heads.replace("CREATE OR REPLACE ", "CREATE ")));

        for version in WITH_HEADS..=MIGRATIONS.len() as u32 {
            assert!(migration(version).contains(&refuse_older(version)), "version {version}");
        }
    }
}
