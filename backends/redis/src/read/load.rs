//! Loads records, payloads and results by key, with one function call that reads several hashes.
//!
//! A partition loads what a command needs and its cache lacks. Each kind of record has its own hash, and so have the
//! payloads and results. A Lua function runs atomically, so all values come from one snapshot.

use crate::RedisBackend;
use crate::connection::{Call, SendOptions};
use crate::keys::{self, Kind, tag_of};
use crate::library::Function;
use crate::values::{self, Origin};
use leasehold_backend::{Loaded, Loads, StoreError, StoreResult};
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, Idempotency, Lane, Record, RecordKey};
use leasehold_macros::async_impl;
use redis::Value;
use std::sync::Arc;

/// The most keys one load may name.
const KEYS_MAX: usize = 4096;

/// The fields to read from one hash.
struct Wanted {
    kind: Kind,
    /// The index of each field among the requested records or blobs.
    places: Vec<usize>,
    fields: Vec<Vec<u8>>,
}

#[async_impl]
impl Loads for RedisBackend {
    /// Loads from one snapshot, in one round trip.
    async fn load(&self, partition: Partition, record_keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded> {
        let mut loaded = Loaded { records: vec![None; record_keys.len()], blobs: vec![None; blobs.len()] };
        let count = record_keys.len() + blobs.len();
        if count > KEYS_MAX {
            return Err(StoreError::permanent(format!("{count} keys in one load exceed the limit of {KEYS_MAX}")));
        }
        if count == 0 {
            return Ok(loaded);
        }

        let wanted = wanted(record_keys, blobs)?;
        // The function gets the partition's head first, and then each hash with its number of fields and the fields.
        let mut names = vec![self.keys.of(partition, Kind::Head)];
        names.extend(wanted.iter().map(|hash| self.keys.of(partition, hash.kind)));
        let names: Vec<&[u8]> = names.iter().map(Vec::as_slice).collect();
        let mut command = Function::Load.call(&names);
        for hash in &wanted {
            command.arg(hash.fields.len()).arg(&hash.fields);
        }
        let answer = self.connections.call(&SendOptions::READ, Call::new(&tag_of(partition), vec![command])).await;

        let origin = Origin::new("load", &partition);
        let results = origin.list(super::of_partition(partition, answer)?.pop().unwrap_or(Value::Nil))?;
        for (hash, values) in wanted.into_iter().zip(results) {
            for (at, value) in hash.places.into_iter().zip(origin.list(values)?) {
                let Some(bytes) = origin.maybe_bytes(value)? else { continue };
                if hash.kind == Kind::Blob {
                    loaded.blobs[at] = Some(bytes.into());
                } else {
                    loaded.records[at] = Some(record(partition, &record_keys[at], &bytes)?);
                }
            }
        }
        Ok(loaded)
    }
}

/// Groups the keys by the hash that holds them.
fn wanted(record_keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Vec<Wanted>> {
    let mut wanted: Vec<Wanted> = Vec::new();
    let mut want = |kind, at, field| {
        let position = wanted.iter().position(|hash| hash.kind == kind).unwrap_or_else(|| {
            wanted.push(Wanted { kind, places: Vec::new(), fields: Vec::new() });
            wanted.len() - 1
        });
        wanted[position].places.push(at);
        wanted[position].fields.push(field);
    };
    for (at, key) in record_keys.iter().enumerate() {
        match key {
            RecordKey::Execution(id) => want(Kind::Execution, at, id.as_bytes().to_vec()),
            RecordKey::Attempt(key) => want(Kind::Attempt, at, keys::attempt_field(key)),
            RecordKey::Idempotency(key) => want(Kind::Idempotency, at, keys::idempotency_field(key)),
            RecordKey::Lane(lane) => want(Kind::Lane, at, lane.as_str().as_bytes().to_vec()),
            RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => want(Kind::Kept, at, keys::kept(key)?.1),
        }
    }
    for (at, key) in blobs.iter().enumerate() {
        want(Kind::Blob, at, keys::blob_field(key));
    }
    Ok(wanted)
}

/// Decodes a record, and checks that it belongs to its key.
fn record(partition: Partition, key: &RecordKey, bytes: &[u8]) -> StoreResult<Record> {
    let name = format!("{partition}/{key:?}");
    let origin = Origin::new(key.kind(), &name);
    let record = match key {
        RecordKey::Execution(id) => Record::Execution(values::execution(partition, *id, bytes)?),
        RecordKey::Attempt(_) => Record::Attempt(Arc::new(origin.decode(bytes)?)),
        RecordKey::Idempotency(_) => Record::Idempotency(Arc::new(origin.decode::<Idempotency>(bytes)?)),
        RecordKey::Lane(_) => Record::Lane(Arc::new(origin.decode::<Lane>(bytes)?)),
        RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => {
            let (kind, name) = keys::kept(key)?;
            values::kept(partition, kind, &name, bytes)?
        }
    };
    if record.key() != *key {
        return Err(origin.corrupt("record", format!("the record belongs to {:?}", record.key())));
    }
    Ok(record)
}
