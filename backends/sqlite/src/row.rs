//! Adapts the driver's rows to the parsers that the SQL stores share.

use leasehold_backend::sql::Cells;
use sqlx::sqlite::{Sqlite, SqliteRow};
use sqlx::{Decode, Row as _, Type, ValueRef};
use uuid::Uuid;

/// A row of a result.
#[derive(Debug)]
pub(crate) struct Row(pub(crate) SqliteRow);

impl Row {
    fn get<'r, T: Decode<'r, Sqlite> + Type<Sqlite>>(&'r self, index: usize) -> Result<T, String> {
        self.0.try_get(index).map_err(|error| error.to_string())
    }
}

impl Cells for Row {
    fn is_null(&self, index: usize) -> bool {
        self.0.try_get_raw(index).is_ok_and(|value| value.is_null())
    }

    fn bool(&self, index: usize) -> Result<bool, String> {
        self.get(index)
    }

    fn int(&self, index: usize) -> Result<i64, String> {
        self.get(index)
    }

    fn small_int(&self, index: usize) -> Result<i32, String> {
        self.get(index)
    }

    fn text(&self, index: usize) -> Result<&str, String> {
        self.get(index)
    }

    fn bytes(&self, index: usize) -> Result<&[u8], String> {
        self.get(index)
    }

    fn uuid(&self, index: usize) -> Result<Uuid, String> {
        Uuid::from_slice(self.get(index)?).map_err(|error| error.to_string())
    }
}
