//! Reads typed values from a SQL row, for both SQLite and PostgreSQL.
//!
//! A value that does not parse is never replaced by a default. It is reported as corruption, with its table, row and
//! column, so that an operator can find it. Each getter takes the column's position and, only for that error, its name.

use crate::{StoreError, StoreResult};
use leasehold_core::codec;
use leasehold_core::error::EngineError;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use std::fmt::Display;
use uuid::Uuid;

/// A row of a database driver. An error is the driver's message.
pub trait Cells: Sync {
    /// Returns false for a missing column, so that reading it reports the error.
    fn is_null(&self, index: usize) -> bool;
    fn bool(&self, index: usize) -> Result<bool, String>;
    /// Reads a 64-bit integer.
    fn int(&self, index: usize) -> Result<i64, String>;
    /// Reads a 32-bit integer.
    fn small_int(&self, index: usize) -> Result<i32, String>;
    fn text(&self, index: usize) -> Result<&str, String>;
    fn bytes(&self, index: usize) -> Result<&[u8], String>;
    fn uuid(&self, index: usize) -> Result<Uuid, String>;
}

/// Returns the error for a stored value that cannot be read.
pub fn corrupt(table: &str, row: impl Display, column: &str, why: impl Display) -> StoreError {
    StoreError::Corrupt(EngineError::corruption(&format!("{table}[{row}]"), column, &why.to_string()))
}

/// The columns of one row; a value that does not parse is reported with
/// table, row and column.
pub struct Column<'r> {
    row: &'r dyn Cells,
    table: &'static str,
    key: &'r (dyn Display + Sync),
}

impl<'r> Column<'r> {
    /// Wraps a row. `table` and `key` only name the row in errors.
    pub fn of(row: &'r dyn Cells, table: &'static str, key: &'r (dyn Display + Sync)) -> Self {
        Self { row, table, key }
    }

    pub fn corrupt(&self, column: &str, why: impl Display) -> StoreError {
        corrupt(self.table, self.key, column, why)
    }

    pub fn bool(&self, index: usize, column: &str) -> StoreResult<bool> {
        self.row.bool(index).map_err(|error| self.corrupt(column, error))
    }

    pub fn int(&self, index: usize, column: &str) -> StoreResult<i64> {
        self.row.int(index).map_err(|error| self.corrupt(column, error))
    }

    pub fn maybe_int(&self, index: usize, column: &str) -> StoreResult<Option<i64>> {
        if self.row.is_null(index) { Ok(None) } else { self.int(index, column).map(Some) }
    }

    pub fn small_int(&self, index: usize, column: &str) -> StoreResult<i32> {
        self.row.small_int(index).map_err(|error| self.corrupt(column, error))
    }

    pub fn text(&self, index: usize, column: &str) -> StoreResult<&'r str> {
        self.row.text(index).map_err(|error| self.corrupt(column, error))
    }

    pub fn maybe_text(&self, index: usize, column: &str) -> StoreResult<Option<&'r str>> {
        if self.row.is_null(index) { Ok(None) } else { self.text(index, column).map(Some) }
    }

    pub fn bytes(&self, index: usize, column: &str) -> StoreResult<&'r [u8]> {
        self.row.bytes(index).map_err(|error| self.corrupt(column, error))
    }

    pub fn maybe_bytes(&self, index: usize, column: &str) -> StoreResult<Option<&'r [u8]>> {
        if self.row.is_null(index) { Ok(None) } else { self.bytes(index, column).map(Some) }
    }

    pub fn uuid(&self, index: usize, column: &str) -> StoreResult<Uuid> {
        self.row.uuid(index).map_err(|error| self.corrupt(column, error))
    }

    pub fn maybe_uuid(&self, index: usize, column: &str) -> StoreResult<Option<Uuid>> {
        if self.row.is_null(index) { Ok(None) } else { self.uuid(index, column).map(Some) }
    }

    pub fn partition(&self, index: usize, column: &str) -> StoreResult<Partition> {
        self.numbered(self.small_int(index, column)?.into(), column)
    }

    /// Converts the number under which SQL stores a partition, which was read from `column`, to that partition.
    pub fn numbered(&self, number: i64, column: &str) -> StoreResult<Partition> {
        Partition::from_number(number)
            .ok_or_else(|| self.corrupt(column, format!("{number} is not a valid partition number")))
    }

    /// Reads a partition's index among the partitions of its type (for executions, budgets or quotas), or their count.
    pub fn index(&self, index: usize, column: &str) -> StoreResult<u16> {
        u16::try_from(self.small_int(index, column)?).map_err(|error| self.corrupt(column, error))
    }

    pub fn lane(&self, index: usize) -> StoreResult<LaneId> {
        LaneId::try_new(self.text(index, "lane")?).map_err(|error| self.corrupt("lane", error))
    }

    /// Reads an unsigned number from a signed column.
    pub fn count(&self, index: usize, column: &str) -> StoreResult<u64> {
        let number = self.int(index, column)?;
        u64::try_from(number).map_err(|error| self.corrupt(column, error))
    }

    /// Reads a column of bytes, and decodes it as a record.
    pub fn decode<T: codec::Stored>(&self, index: usize, column: &str) -> StoreResult<T> {
        codec::decode(self.bytes(index, column)?).map_err(|error| self.corrupt(column, error))
    }
}
