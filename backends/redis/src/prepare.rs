//! Prepares a Valkey or Redis store when a node starts: loads the Lua function library, initializes an empty store,
//! and converts an old one.
//!
//! All checks come before the first write, so an unsuitable server or a store with other settings is left untouched.

use crate::RedisBackend;
use crate::connection::{Call, Channel, SendOptions};
use crate::inspect::{self, Contents, FIELDS, Own, SCHEMA_VERSION};
use crate::keys::SYSTEM_TAG;
use crate::library::Function;
use crate::server;
use crate::upgrade::unconverted;
use crate::values::Origin;
use leasehold_backend::transfer::NewStore;
use leasehold_backend::{
    Entropy, Obstacle, StoreError, StoreIdentity, StoreResult, SystemClock, SystemEntropy, upgrade,
};
use leasehold_core::partition::PartitionConfig;
use uuid::Uuid;

/// The field of the metadata hash with the format in which the store was created. Formats 1 and 2 did not write it.
const BORN: &str = "born_format";

/// The field of the metadata hash that records a move of the data between stores.
pub(crate) const MARK: &str = "move";

/// Makes the store ready for use with this configuration, and returns its identity.
///
/// `new` is set when the store is the target of a move, and supplies the identity that it takes over.
pub(crate) async fn prepare(
    store: &RedisBackend,
    config: &PartitionConfig,
    new: Option<NewStore<'_>>,
) -> StoreResult<StoreIdentity> {
    config.validate().map_err(|error| StoreError::refused(format!("The partition counts are invalid: {error}.")))?;

    // Check every primary and the stored metadata, without writing anything.
    let primaries = store.connections.topology().primaries.clone();
    let mut durability_wait = None;
    let mut without_library = Vec::new();
    let mut creation_obstacle = None;
    for primary in &primaries {
        let server = server::ask(primary).await?;
        fail_on(server.obstacle(store.options.durability))?;
        creation_obstacle = creation_obstacle.or_else(|| server.creation_obstacle(store.options.require_aof));
        durability_wait =
            server::wait_for(store.options.durability, &server, store.options.durability_timeout.as_millis());
        server::try_wait(primary, &server, store.options.durability).await?;

        let functions = inspect::functions(primary).await?;
        fail_on(functions.obstacle())?;
        // Only load the library where it is missing: a server that is out of memory refuses even a reload.
        if functions.own == Own::Missing {
            without_library.push(primary);
        }
    }
    let existing = read_metadata(store, config).await?;
    fail_on(creation_obstacle.filter(|_| existing.is_none()))?;

    // Load the library first, because `set_up` calls one of its functions.
    for primary in without_library {
        let response = store.connections.load_library(primary, Channel::Ownership).await;
        if let Some(error) = response.map_err(|error| server::of_pipeline_error(&error))? {
            return Err(server::refusal(&primary.address, &error));
        }
    }
    let (store_id, version) = match existing {
        Some(existing) => existing,
        None => set_up(store, config, new).await?,
    };
    store.connections.set_identity(store.keys.meta(), store_id);
    store.set_prepared(*config, durability_wait);

    // Convert an old format, or continue a conversion that was interrupted.
    if version < upgrade::FORMAT_BEFORE_SWITCH || (existing.is_some() && !unconverted(store, config).await?.is_empty())
    {
        upgrade::run(store, config, &SystemClock::default()).await?;
    }

    // Read the format in which the store was created. A store without that field was created in format 1 or 2.
    let get = redis::cmd("HGET").arg(store.keys.meta()).arg(BORN).clone();
    let mut replies = store.connections.call(&SendOptions::READ, Call::new(SYSTEM_TAG, vec![get])).await.read()?;
    let born = replies.pop().unwrap_or(redis::Value::Nil);
    let born_format = Origin::new("meta", &store.options.prefix).maybe_number(BORN, &born)?.unwrap_or(2);
    // An older store has just been converted, so it has at least format 3 by now.
    Ok(StoreIdentity { store_id, schema_version: version.max(upgrade::FORMAT_BEFORE_SWITCH), born_format })
}

fn fail_on(obstacle: Option<Obstacle>) -> StoreResult<()> {
    obstacle.map_or(Ok(()), |obstacle| Err(obstacle.into()))
}

/// Validates the store's metadata and returns its id and version, or `None` if the store is empty.
async fn read_metadata(store: &RedisBackend, config: &PartitionConfig) -> StoreResult<Option<(Uuid, u32)>> {
    let contents = inspect::contents(store, config).await?;
    fail_on(contents.obstacle(&store.options.prefix, config))?;
    Ok(match contents {
        Contents::Store { store_id, version, .. } => Some((store_id, version)),
        _ => None,
    })
}

/// Writes the metadata of an empty store, and returns the stored id and version.
async fn set_up(store: &RedisBackend, config: &PartitionConfig, new: Option<NewStore<'_>>) -> StoreResult<(Uuid, u32)> {
    let store_id = new.map_or_else(|| SystemEntropy::default().uuid(), |new| new.identity.store_id);
    let values = [
        SCHEMA_VERSION.to_string(),
        store_id.to_string(),
        config.num_flow_partitions.to_string(),
        config.num_budget_partitions.to_string(),
        config.num_quota_partitions.to_string(),
    ];

    let mut call = Function::Setup.call(&[&store.keys.meta()]);
    for (field, value) in FIELDS.iter().zip(&values) {
        call.arg(field).arg(value);
    }
    call.arg(BORN).arg(new.map_or(upgrade::FORMAT, |new| new.identity.born_format));
    if let Some(new) = new {
        call.arg(MARK).arg(new.mark.to_string());
    }
    let how = SendOptions { channel: Channel::Ownership, repeatable: true, wait: None };
    store.connections.call(&how, Call::new(SYSTEM_TAG, vec![call])).await.read()?;

    // Read the metadata back, because another node may have initialized the store first.
    read_metadata(store, config).await?.ok_or_else(|| StoreError::busy("the store's metadata has not been written yet"))
}
