//! Adapts the driver's rows to the parsers that the SQL stores share.

use leasehold_backend::StoreResult;
use leasehold_backend::sql::{Cells, Column};
use leasehold_core::partition::Partition;
use sqlx::postgres::{PgRow, Postgres};
use sqlx::{Decode, Row as _, Type, ValueRef};
use std::collections::BTreeSet;
use uuid::Uuid;

/// A row of a result.
#[derive(Debug)]
pub(crate) struct Row(pub(crate) PgRow);

impl Row {
    fn get<'r, T: Decode<'r, Postgres> + Type<Postgres>>(&'r self, index: usize) -> Result<T, String> {
        self.0.try_get(index).map_err(|error| error.to_string())
    }

    /// Reads an array of partitions. `place` names this row in an error.
    pub(crate) fn partitions(
        &self,
        place: &Column<'_>,
        index: usize,
        column: &str,
    ) -> StoreResult<BTreeSet<Partition>> {
        let numbers: Vec<i32> = self.get(index).map_err(|error| place.corrupt(column, error))?;
        numbers.into_iter().map(|number| place.numbered(number.into(), column)).collect()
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
        self.get(index)
    }
}
