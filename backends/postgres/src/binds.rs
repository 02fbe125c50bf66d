//! Collects the values that are bound to a statement.
//!
//! Methods with a singular name bind one value. Those with a plural name bind one column of a set of rows, as an array.
//! Encoding errors are remembered, and reported by [`Binds::finish`].

use leasehold_core::partition::Partition;
use sqlx::postgres::{PgArguments, PgHasArrayType};
use sqlx::{Arguments, Encode, Postgres, Type};
use uuid::Uuid;

/// The values of a statement, in the order of its placeholders.
#[derive(Default)]
pub(crate) struct Binds {
    args: PgArguments,
    /// The total size of the values, for the statistics.
    bytes: u64,
    /// True during [`Self::one`], when a column is bound as a plain value.
    is_one: bool,
    /// True if a value could not be encoded, or a column did not have exactly one row during [`Self::one`].
    failed: bool,
}

impl Binds {
    /// Binds the values in order.
    pub(crate) fn of(values: &[&dyn Bind]) -> Self {
        let mut binds = Self::default();
        for value in values {
            value.bind(&mut binds);
        }
        binds
    }

    /// Starts with room for the values of a small commit.
    pub(crate) fn for_commit() -> Self {
        let mut binds = Self::default();
        binds.args.reserve(64, 3072);
        binds
    }

    fn add<'t, T: Encode<'t, Postgres> + Type<Postgres>>(&mut self, value: T, bytes: usize) {
        self.bytes += bytes as u64;
        self.failed |= self.args.add(value).is_err();
    }

    pub(crate) fn int(&mut self, value: i64) {
        self.add(value, 8);
    }

    pub(crate) fn maybe_int(&mut self, value: Option<i64>) {
        self.add(value, 8);
    }

    pub(crate) fn bool(&mut self, value: bool) {
        self.add(value, 1);
    }

    pub(crate) fn partition(&mut self, value: Partition) {
        self.small_int(value.number());
    }

    pub(crate) fn small_int(&mut self, value: i32) {
        self.add(value, 4);
    }

    pub(crate) fn text(&mut self, value: &str) {
        self.add(value, value.len());
    }

    pub(crate) fn bytes(&mut self, value: &[u8]) {
        self.add(value, value.len());
    }

    pub(crate) fn uuid(&mut self, value: Uuid) {
        self.add(value, 16);
    }

    /// Runs `columns` so that each column is bound as a plain value instead of an array. Each must have exactly one
    /// row.
    pub(crate) fn one(&mut self, columns: impl FnOnce(&mut Self)) {
        self.is_one = true;
        columns(self);
        self.is_one = false;
    }

    /// Binds one column of a set of rows. `bytes` returns the size of a value.
    fn column<'t, T>(&mut self, values: impl Iterator<Item = T>, bytes: impl Fn(&T) -> usize)
    where
        T: Encode<'t, Postgres> + Type<Postgres> + PgHasArrayType,
    {
        if self.is_one {
            let mut values = values;
            return match (values.next(), values.next()) {
                (Some(value), None) => {
                    let bytes = bytes(&value);
                    self.add(value, bytes);
                }
                _ => self.failed = true,
            };
        }
        let values: Vec<T> = values.collect();
        let bytes = values.iter().map(bytes).sum();
        // Each value has a length of four bytes. Growing the buffer value by value would copy it many times.
        self.args.reserve(1, bytes + 4 * values.len());
        self.add(values, bytes);
    }

    pub(crate) fn ints(&mut self, values: impl Iterator<Item = i64>) {
        self.column(values, |_| 8);
    }

    pub(crate) fn maybe_ints(&mut self, values: impl Iterator<Item = Option<i64>>) {
        self.column(values, |_| 8);
    }

    /// Binds a column of type `int4`.
    pub(crate) fn small_ints(&mut self, values: impl Iterator<Item = i32>) {
        self.column(values, |_| 4);
    }

    pub(crate) fn partitions(&mut self, values: impl Iterator<Item = Partition>) {
        self.small_ints(values.map(Partition::number));
    }

    pub(crate) fn maybe_partitions(&mut self, values: Option<Vec<Partition>>) {
        let values: Option<Vec<i32>> = values.map(|values| values.into_iter().map(Partition::number).collect());
        self.add(values, 4);
    }

    pub(crate) fn texts<'t>(&mut self, values: impl Iterator<Item = &'t str>) {
        self.column(values, |value| value.len());
    }

    pub(crate) fn owned_texts(&mut self, values: impl Iterator<Item = String>) {
        self.column(values, String::len);
    }

    pub(crate) fn maybe_texts<'t>(&mut self, values: impl Iterator<Item = Option<&'t str>>) {
        self.column(values, |value| value.map_or(0, str::len));
    }

    pub(crate) fn uuids(&mut self, values: impl Iterator<Item = Uuid>) {
        self.column(values, |_| 16);
    }

    pub(crate) fn byte_strings<'t>(&mut self, values: impl Iterator<Item = &'t [u8]>) {
        self.column(values, |value| value.len());
    }

    /// Returns the size of the bound values in bytes.
    pub(crate) fn bytes_bound(&self) -> u64 {
        self.bytes
    }

    /// Returns the arguments for sqlx.
    ///
    /// # Errors
    ///
    /// Fails if a value could not be encoded, because all later values would then have the wrong position.
    pub(crate) fn finish(self) -> Result<PgArguments, sqlx::Error> {
        if self.failed {
            return Err(sqlx::Error::Encode("a value could not be bound".into()));
        }
        Ok(self.args)
    }
}

/// A value for [`Binds::of`], whose Rust type selects its SQL type.
pub(crate) trait Bind: Sync {
    fn bind(&self, binds: &mut Binds);
}

impl Bind for i64 {
    fn bind(&self, binds: &mut Binds) {
        binds.int(*self);
    }
}

impl Bind for Partition {
    fn bind(&self, binds: &mut Binds) {
        binds.partition(*self);
    }
}

impl Bind for Uuid {
    fn bind(&self, binds: &mut Binds) {
        binds.uuid(*self);
    }
}

impl Bind for &str {
    fn bind(&self, binds: &mut Binds) {
        binds.text(self);
    }
}

impl Bind for Option<i64> {
    fn bind(&self, binds: &mut Binds) {
        binds.maybe_int(*self);
    }
}

impl Bind for i32 {
    fn bind(&self, binds: &mut Binds) {
        binds.small_int(*self);
    }
}

impl Bind for bool {
    fn bind(&self, binds: &mut Binds) {
        binds.bool(*self);
    }
}

impl Bind for &[u8] {
    fn bind(&self, binds: &mut Binds) {
        binds.bytes(self);
    }
}

impl Bind for &[Partition] {
    fn bind(&self, binds: &mut Binds) {
        binds.partitions(self.iter().copied());
    }
}
