//! Loads records, payloads and results by key.
//!
//! One statement looks up keys of several kinds and partitions, so that all come from one snapshot in one round trip.
//! It has one `SELECT` for each kind. Each key is sent with its position in the request, which the result row repeats.
//!
//! In SQL texts, `@name` is a table in the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::form::{self, Form};
use crate::lookup::{present_record, row_of};
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::{Loaded, Loads, StoreError, StoreResult, Wanted, kept_name};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, IdempotencyKey, RecordKey};
use leasehold_macros::async_impl;

/// The most keys one call looks up.
const KEYS_MAX: usize = 4096;

/// The first columns of every key: its position in the request, and its partition.
const PLACE: &[form::Column] = &[("at", "int4"), ("partition", "int4")];

/// The columns that [`Kind::query`] selects.
const LAYOUT: parse::Layout =
    parse::Layout { record: 2, execution: 4, execution_partition: 5, expires_at: 6, state: 3, registered_at: 6 };

/// The kind of a key. Its discriminant is the first column of a result row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Execution,
    Attempt,
    Idempotency,
    Lane,
    /// A payload or a result.
    Blob,
    /// Any other record, which is stored as bytes under a name.
    Kept,
}

impl Kind {
    const ALL: [Self; 6] = [Self::Execution, Self::Attempt, Self::Idempotency, Self::Lane, Self::Blob, Self::Kept];

    /// Returns this kind's bit in the mask that identifies a statement.
    const fn bit(self) -> u32 {
        1 << self as u32
    }

    /// Returns the columns of a key of this kind, which follow those of [`PLACE`].
    const fn key(self) -> &'static [form::Column] {
        match self {
            Self::Execution => &[("id", "uuid")],
            Self::Attempt => &[("id", "uuid"), ("idx", "int8")],
            Self::Idempotency => &[("namespace", "text"), ("key", "text")],
            Self::Lane => &[("lane", "text")],
            Self::Blob => &[("id", "uuid"), ("kind", "text"), ("most", "int8")],
            Self::Kept => &[("name", "bytea")],
        }
    }

    /// Returns the query for this kind, in which `{x}` stands for the keys. Each row is (kind, position, bytes, text,
    /// uuid, number, time).
    const fn query(self) -> &'static str {
        match self {
            Self::Execution => concat!(
                "SELECT 0, x.at, t.record, NULL::text, NULL::uuid, NULL::int4, NULL::int8 FROM {x}, LATERAL (",
                row_of!("executions", present_record!(), "x.partition", "x.id"),
                " UNION ALL ",
                row_of!("executions_done", "o.record", "x.partition", "x.id"),
                " LIMIT 1) AS t(record)"
            ),

            Self::Attempt => {
                "SELECT 1, x.at, t.record, NULL, NULL, NULL, NULL FROM {x}, LATERAL (SELECT record FROM @attempts \
                    WHERE execution = x.id AND partition = x.partition AND idx = x.idx LIMIT 1) AS t"
            }

            Self::Idempotency => {
                "SELECT 2, x.at, NULL, NULL, t.execution, t.execution_partition, t.expires_at FROM {x}, \
                 LATERAL (SELECT * FROM @idempotency \
                    WHERE partition = x.partition AND namespace = x.namespace AND key = x.key LIMIT 1) AS t"
            }

            Self::Lane => {
                "SELECT 3, x.at, NULL, t.state, NULL, NULL, t.registered_at FROM {x}, \
                 LATERAL (SELECT * FROM @lanes WHERE lane = x.lane AND partition = x.partition LIMIT 1) AS t"
            }

            Self::Blob => {
                "SELECT 4, x.at, t.bytes, NULL, NULL, NULL, NULL FROM {x}, \
                 LATERAL (SELECT bytes FROM @blobs WHERE execution = x.id AND partition = x.partition \
                    AND kind = x.kind AND octet_length(bytes) <= x.most LIMIT 1) AS t"
            }

            Self::Kept => {
                "SELECT 5, x.at, t.record, NULL, NULL, NULL, NULL FROM {x}, \
                 LATERAL (SELECT record FROM @kept WHERE partition = x.partition AND name = x.name LIMIT 1) AS t"
            }
        }
    }
}

/// The position of a key in the request, which is also the position of its result.
struct Place {
    partition: Partition,
    /// The index of its [`Wanted`] in the call.
    load: usize,
    /// Its index among the keys or the blobs of that load.
    index: usize,
}

/// The keys by kind, each with its position in `places`.
#[derive(Default)]
struct Keys<'k> {
    places: Vec<Place>,
    executions: Vec<(usize, uuid::Uuid)>,
    attempts: Vec<(usize, leasehold_core::record::AttemptKey)>,
    idempotency: Vec<(usize, &'k IdempotencyKey)>,
    lanes: Vec<(usize, &'k LaneId)>,
    /// Each key comes with the size above which the blob is not loaded.
    blobs: Vec<(usize, (BlobKey, i64))>,
    kept: Vec<(usize, Vec<u8>)>,
}

impl<'k> Keys<'k> {
    /// Adds the keys and blobs of one load. `load` is its index in the call.
    fn add(&mut self, load: usize, wanted: &'k Wanted) -> StoreResult<()> {
        for (index, key) in wanted.keys.iter().enumerate() {
            let at = self.places.len();
            self.places.push(Place { partition: wanted.partition, load, index });
            match key {
                RecordKey::Execution(id) => self.executions.push((at, *id)),
                RecordKey::Attempt(key) => self.attempts.push((at, *key)),
                // PostgreSQL cannot store a NUL in text, so such a key cannot exist.
                RecordKey::Idempotency(key) if key.key.contains('\0') => {}
                RecordKey::Idempotency(key) => self.idempotency.push((at, key)),
                RecordKey::Lane(lane) => self.lanes.push((at, lane)),
                RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => {
                    self.kept.push((at, kept_name(key)?.1));
                }
            }
        }

        let most = wanted.blob_bytes_max.and_then(|most| i64::try_from(most).ok()).unwrap_or(i64::MAX);
        for (index, key) in wanted.blobs.iter().enumerate() {
            self.blobs.push((self.places.len(), (*key, most)));
            self.places.push(Place { partition: wanted.partition, load, index });
        }
        Ok(())
    }

    fn count(&self, kind: Kind) -> usize {
        match kind {
            Kind::Execution => self.executions.len(),
            Kind::Attempt => self.attempts.len(),
            Kind::Idempotency => self.idempotency.len(),
            Kind::Lane => self.lanes.len(),
            Kind::Blob => self.blobs.len(),
            Kind::Kept => self.kept.len(),
        }
    }

    /// Binds the columns of [`PLACE`].
    fn bind_places<T>(&self, rows: &[(usize, T)], binds: &mut Binds) {
        binds.small_ints(rows.iter().map(|(at, _)| *at as i32));
        binds.partitions(rows.iter().map(|(at, _)| self.places[*at].partition));
    }

    /// Binds the keys of one kind, in the order of [`Kind::key`].
    fn bind(&self, kind: Kind, binds: &mut Binds) {
        match kind {
            Kind::Execution => {
                self.bind_places(&self.executions, binds);
                binds.uuids(self.executions.iter().map(|(_, id)| *id));
            }

            Kind::Attempt => {
                self.bind_places(&self.attempts, binds);
                binds.uuids(self.attempts.iter().map(|(_, key)| key.execution));
                binds.ints(self.attempts.iter().map(|(_, key)| i64::from(key.index.0)));
            }

            Kind::Idempotency => {
                self.bind_places(&self.idempotency, binds);
                binds.texts(self.idempotency.iter().map(|(_, key)| key.namespace.as_str()));
                binds.texts(self.idempotency.iter().map(|(_, key)| &*key.key));
            }

            Kind::Lane => {
                self.bind_places(&self.lanes, binds);
                binds.texts(self.lanes.iter().map(|(_, lane)| lane.as_str()));
            }

            Kind::Blob => {
                self.bind_places(&self.blobs, binds);
                binds.uuids(self.blobs.iter().map(|(_, (key, _))| key.execution));
                binds.texts(self.blobs.iter().map(|(_, (key, _))| key.kind.as_str()));
                binds.ints(self.blobs.iter().map(|(_, (_, most))| *most));
            }

            Kind::Kept => {
                self.bind_places(&self.kept, binds);
                binds.byte_strings(self.kept.iter().map(|(_, name)| &name[..]));
            }
        }
    }
}

#[async_impl]
impl Loads for PostgresBackend {
    async fn load(&self, partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded> {
        Ok(self.load_many(&[Wanted::new(partition, keys.to_vec(), blobs.to_vec())]).await?.swap_remove(0))
    }

    async fn load_many(&self, wanted: &[Wanted]) -> StoreResult<Vec<Loaded>> {
        let mut keys = Keys::default();
        let mut loaded = Vec::with_capacity(wanted.len());
        for (load, one) in wanted.iter().enumerate() {
            keys.add(load, one)?;
            loaded.push(Loaded { records: vec![None; one.keys.len()], blobs: vec![None; one.blobs.len()] });
        }
        let count = keys.places.len();
        if count > KEYS_MAX {
            return Err(StoreError::permanent(format!("{count} keys in one load exceed the limit of {KEYS_MAX}")));
        }

        // Each combination of kinds has its own statement, which is cached under this bit mask.
        let kinds = || Kind::ALL.into_iter().filter(|kind| keys.count(*kind) > 0);
        let used: u32 = kinds().map(Kind::bit).sum();
        if used == 0 {
            return Ok(loaded);
        }
        let binds = || {
            let mut binds = Binds::default();
            kinds().for_each(|kind| keys.bind(kind, &mut binds));
            binds
        };
        let text = self.texts().get_or_build("load", used, || template(used));

        // A key without a row keeps its `None`.
        for row in &self.read_text(&text, binds).await? {
            let column = Column::of(row, "load", &"?");
            let place = keys.places.get(column.small_int(1, "position")? as usize);
            let &Place { partition, load, index } =
                place.ok_or_else(|| column.corrupt("position", "the query returned a row that was not requested"))?;
            if column.small_int(0, "kind")? == Kind::Blob as i32 {
                loaded[load].blobs[index] = Some(column.bytes(2, "bytes")?.to_vec().into());
            } else {
                loaded[load].records[index] = Some(parse::record(row, &LAYOUT, partition, &wanted[load].keys[index])?);
            }
        }
        Ok(loaded)
    }
}

/// Builds the statement for the kinds in the bit mask `used`. The first `SELECT` gives the columns their types, so an
/// empty one stands in if no execution is requested.
fn template(used: u32) -> String {
    let mut parts = Vec::new();
    if used & Kind::Execution.bit() == 0 {
        parts.push("SELECT 0, 0, NULL::bytea, NULL::text, NULL::uuid, NULL::int4, NULL::int8 WHERE false".to_owned());
    }
    let query = |kind: Kind| kind.query().replace("{x}", &Form::Many.rows(&[PLACE, kind.key()].concat()));
    parts.extend(Kind::ALL.into_iter().filter(|kind| used & kind.bit() != 0).map(query));
    parts.join(" UNION ALL ")
}
