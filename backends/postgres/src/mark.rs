//! Marks a store while `leasehold migrate --to` copies all data to another one. The
//! [mark](leasehold_backend::transfer::Mark) records the stage of that move and blocks other writers, so that no work
//! runs from both copies.
//!
//! The mark is the comment on the function `reject_during_move`, which exists only while the store is marked. Every
//! role can read a comment without a grant. Triggers on `inbox` and `nodes` call the function, so they also stop
//! transactions whose snapshot is older than the mark.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::pool::Transaction;
use crate::row::Row;
use crate::schema::{MIGRATIONS, format_of};
use leasehold_backend::StoreResult;
use leasehold_backend::sql::Column;
use leasehold_backend::transfer::{INBOX_CLOSED, Mark, NewStore};

/// Reads the mark. Returns no row if the store has none.
const MARK: &str = "SELECT obj_description(p.oid, 'pg_proc') FROM pg_proc AS p \
    JOIN pg_namespace AS n ON n.oid = p.pronamespace WHERE n.nspname = ?::text AND p.proname = 'reject_during_move'";

/// Removes the mark. The setting hides the notice that the triggers are dropped too.
pub(crate) const UNMARK: &str =
    "SET LOCAL client_min_messages = warning; DROP FUNCTION IF EXISTS @reject_during_move() CASCADE";

/// Gives the target of a move the source's id and original format.
///
/// A store's original format is read from the migrations that share the earliest time. A new store has applied all of
/// them at once, so this adds a millisecond to those that came after the source's original format.
const ADOPT: &str = "WITH identity AS (UPDATE @meta SET store_id = ?) \
    UPDATE @migrations SET applied_at = applied_at + interval '1 millisecond' WHERE version > ?::int8";

/// Reads the mark outside a transaction.
pub(crate) async fn current_mark(store: &PostgresBackend) -> StoreResult<Option<Mark>> {
    parse_mark(&store.run_on_ownership(MARK, || schema_name(store)).await?)
}

pub(crate) async fn read_mark(store: &PostgresBackend, transaction: &mut Transaction<'_>) -> StoreResult<Option<Mark>> {
    parse_mark(&transaction.run(store.texts().get(MARK), schema_name(store)).await?)
}

fn schema_name(store: &PostgresBackend) -> Binds {
    Binds::of(&[&store.texts().schema()])
}

fn parse_mark(rows: &[Row]) -> StoreResult<Option<Mark>> {
    rows.first().map(|row| Column::of(row, "pg_proc", &"reject_during_move").text(0, "comment")?.parse()).transpose()
}

/// Makes a new store the target of a move: gives it the source's id and original format, and marks it. It runs in the
/// transaction that creates the store.
pub(crate) async fn adopt(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    new: NewStore<'_>,
) -> StoreResult<()> {
    let versions = 1..=MIGRATIONS.len() as i32;
    let first_version = versions.take_while(|version| format_of(*version) <= new.identity.born_format).count();

    let binds = Binds::of(&[&new.identity.store_id, &(first_version as i64)]);
    transaction.run(store.texts().get(ADOPT), binds).await?;
    write_mark(store, transaction, new.mark).await
}

/// Creates or replaces the mark. Its triggers reject all inbox rows, and every node except the one that runs the move.
pub(crate) async fn write_mark(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    mark: &Mark,
) -> StoreResult<()> {
    let schema = store.texts().schema();
    let node = mark.node.as_uuid();
    let comment = literal(&mark.to_string());
    let reason = literal(&mark.obstacle().to_string());
    let statements = format!(
        "SET LOCAL search_path TO \"{schema}\"; \
        CREATE OR REPLACE FUNCTION reject_during_move() RETURNS trigger LANGUAGE plpgsql AS $$ \
            BEGIN RAISE object_not_in_prerequisite_state USING MESSAGE = TG_ARGV[0]; END $$; \
        COMMENT ON FUNCTION reject_during_move() IS {comment}; \
        CREATE OR REPLACE TRIGGER reject_during_move BEFORE INSERT ON inbox \
            FOR EACH ROW EXECUTE FUNCTION reject_during_move('{INBOX_CLOSED}'); \
        CREATE OR REPLACE TRIGGER reject_during_move BEFORE INSERT ON nodes \
            FOR EACH ROW WHEN (NEW.node <> '{node}') EXECUTE FUNCTION reject_during_move({reason}); \
        ALTER TABLE inbox ENABLE ALWAYS TRIGGER reject_during_move; \
        ALTER TABLE nodes ENABLE ALWAYS TRIGGER reject_during_move"
    );
    transaction.run_plain(&statements).await.map(drop)
}

/// Quotes text for statements that take no bound values.
fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}
