//! Collects the values that are bound to a statement.
//!
//! Unlike sqlx's own arguments, these lists can be joined, which lets several statements run as one. They also count
//! their bytes for the statistics.

use leasehold_core::partition::Partition;
use sqlx::Arguments;
use sqlx::sqlite::SqliteArguments;
use std::sync::Arc;
use uuid::Uuid;

#[derive(Debug)]
enum Value {
    Null,
    Int(i64),
    Text(Arc<str>),
    Bytes(Vec<u8>),
}

/// Values in the order of their question marks.
#[derive(Debug, Default)]
pub(crate) struct Binds {
    values: Vec<Value>,
    /// The total size of the values, for the statistics.
    bytes: usize,
}

impl Binds {
    /// Binds the values in order.
    pub(crate) fn of(values: &[&dyn Bind]) -> Self {
        let mut binds = Self::with_capacity(values.len());
        for value in values {
            value.bind(&mut binds);
        }
        binds
    }

    /// Reserves space for this many values.
    pub(crate) fn with_capacity(values: usize) -> Self {
        Self { values: Vec::with_capacity(values), bytes: 0 }
    }

    fn add(&mut self, value: Value, bytes: usize) {
        self.bytes += bytes;
        self.values.push(value);
    }

    pub(crate) fn int(&mut self, value: i64) {
        self.add(Value::Int(value), 8);
    }

    pub(crate) fn partition(&mut self, value: Partition) {
        self.int(value.number().into());
    }

    pub(crate) fn null(&mut self) {
        self.add(Value::Null, 0);
    }

    pub(crate) fn maybe_int(&mut self, value: Option<i64>) {
        match value {
            Some(value) => self.int(value),
            None => self.null(),
        }
    }

    pub(crate) fn text(&mut self, value: &str) {
        self.add(Value::Text(value.into()), value.len());
    }

    /// Binds text without copying it.
    pub(crate) fn shared(&mut self, value: &Arc<str>) {
        self.add(Value::Text(Arc::clone(value)), value.len());
    }

    pub(crate) fn maybe_text(&mut self, value: Option<&str>) {
        match value {
            Some(value) => self.text(value),
            None => self.null(),
        }
    }

    pub(crate) fn bytes(&mut self, value: Vec<u8>) {
        let length = value.len();
        self.add(Value::Bytes(value), length);
    }

    pub(crate) fn uuid(&mut self, value: Uuid) {
        self.bytes(value.as_bytes().to_vec());
    }

    /// Binds this many `NULL`s, for the unused rows of a multi-row statement.
    pub(crate) fn pad(&mut self, values: usize) {
        for _ in 0..values {
            self.null();
        }
    }

    /// Puts the values of the next statement behind these.
    pub(crate) fn append(&mut self, mut next: Self) {
        self.bytes += next.bytes;
        self.values.append(&mut next.values);
    }

    pub(crate) fn bytes_bound(&self) -> u64 {
        self.bytes as u64
    }

    /// Returns the arguments for sqlx.
    ///
    /// # Errors
    ///
    /// Fails if a value cannot be encoded, because all later values would then have the wrong position.
    pub(crate) fn finish(self) -> Result<SqliteArguments, sqlx::Error> {
        let mut args = SqliteArguments::default();
        args.reserve(self.values.len(), 0);
        for value in self.values {
            match value {
                Value::Null => args.add(None::<i64>),
                Value::Int(value) => args.add(value),
                Value::Text(value) => args.add(value),
                Value::Bytes(value) => args.add(value),
            }
            .map_err(sqlx::Error::Encode)?;
        }
        Ok(args)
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

impl Bind for &[u8] {
    fn bind(&self, binds: &mut Binds) {
        binds.bytes(self.to_vec());
    }
}

/// Returns the bytes of a cursor's id. On a first page they are empty, which sorts before every UUID.
pub(crate) fn id_cursor(after: Option<&Uuid>) -> &[u8] {
    after.map_or_default(|id| id.as_bytes().as_slice())
}
