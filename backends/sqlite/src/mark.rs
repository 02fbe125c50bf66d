//! Marks a store while `leasehold migrate --to` copies all data to another one. The
//! [mark](leasehold_backend::transfer::Mark) records the stage of that move and blocks other writers, so that no work
//! runs from both copies.
//!
//! The mark is the only row of the table `leasehold_move`, which exists only while the store is marked. The file lock
//! keeps other nodes and other runs of the command away, so only the inbox needs a trigger.

use crate::binds::Binds;
use crate::errors;
use crate::row::Row;
use crate::writer::{Trip, Writer};
use leasehold_backend::StoreResult;
use leasehold_backend::sql::Column;
use leasehold_backend::transfer::{INBOX_CLOSED, Mark, NewStore};
use sqlx::{Executor as _, SqliteConnection};

const IS_MARKED: &str = "SELECT 1 FROM sqlite_schema WHERE name = 'leasehold_move'";

pub(crate) const UNMARK: &str = "DROP TRIGGER IF EXISTS leasehold_inbox_closed; DROP TABLE IF EXISTS leasehold_move";

pub(crate) async fn read_mark(connection: &mut SqliteConnection) -> StoreResult<Option<Mark>> {
    if connection.fetch_all(IS_MARKED).await.map_err(errors::of_read)?.is_empty() {
        return Ok(None);
    }
    let row = Row(connection.fetch_one("SELECT mark FROM leasehold_move").await.map_err(errors::of_read)?);
    Column::of(&row, "leasehold_move", &"store").text(0, "mark")?.parse().map(Some)
}

/// Turns a store into the target of a move, in the transaction that creates it. The store gets the source's id and
/// original format, and its mark.
pub(crate) async fn adopt(writer: &mut Writer, new: NewStore<'_>) -> StoreResult<()> {
    let binds = Binds::of(&[&new.identity.store_id, &i64::from(new.identity.born_format)]);
    writer.run(Trip::new("UPDATE meta SET store_id = ?, born_format = ?", binds)).await?;
    write_mark(writer, new.mark).await
}

/// Stores the mark, and creates the trigger that rejects inbox rows. The caller has opened a transaction, and removed
/// any earlier mark.
pub(crate) async fn write_mark(writer: &mut Writer, mark: &Mark) -> StoreResult<()> {
    let trigger = format!(
        "CREATE TRIGGER leasehold_inbox_closed BEFORE INSERT ON inbox BEGIN SELECT RAISE(ABORT, '{INBOX_CLOSED}'); END"
    );
    writer.run(Trip::new(trigger, Binds::default())).await?;
    writer.run_plain("CREATE TABLE leasehold_move (mark TEXT NOT NULL)").await?;

    let binds = Binds::of(&[&mark.to_string().as_str()]);
    writer.run(Trip::new("INSERT INTO leasehold_move VALUES (?)", binds)).await.map(drop)
}
