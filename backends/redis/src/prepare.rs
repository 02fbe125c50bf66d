//! Checks the servers, the function library and the partition counts before anything is written.

use crate::RedisBackend;
use crate::inspect::{self, Contents, FIELDS, Own, SCHEMA_VERSION};
use crate::keys::SYSTEM_TAG;
use crate::library::Function;
use crate::server;
use crate::upgrade::unconverted;
use crate::values::Place;
use crate::wire::{Call, How, Lane};
use leasehold_backend::transfer::NewStore;
use leasehold_backend::{
    Entropy, Obstacle, StoreError, StoreIdentity, StoreResult, SystemClock, SystemEntropy, upgrade,
};
use leasehold_core::partition::PartitionConfig;
use uuid::Uuid;

/// The field of the description that only the setup of a new store writes.
const BORN: &str = "born_format";

/// The field of the description that holds the mark of a move.
pub(crate) const MARK: &str = "move";

/// Brings the library up to date and checks that the store belongs to this
/// configuration.
pub(crate) async fn prepare(
    store: &RedisBackend,
    config: &PartitionConfig,
    new: Option<NewStore<'_>>,
) -> StoreResult<StoreIdentity> {
    config.validate().map_err(|error| StoreError::refused(format!("The partition counts are unusable: {error}.")))?;
    let primaries = store.wire.topology().primaries.clone();
    let mut wait = None;
    let mut without_library = Vec::new();
    for primary in &primaries {
        let server = server::ask(primary).await?;
        refuse(server.obstacle(store.options.durability))?;
        wait = server::wait_for(store.options.durability, &server, store.options.durability_timeout.as_millis());
        server::try_wait(primary, &server, store.options.durability).await?;
        let functions = inspect::functions(primary).await?;
        refuse(functions.obstacle())?;
        // A full server refuses to load even a library that it has.
        if functions.own == Own::Missing {
            without_library.push(primary);
        }
    }
    let known = described(store, config).await?;
    for primary in without_library {
        if let Some(error) =
            store.wire.load_library(primary, Lane::Ownership).await.map_err(|cut| server::of_cut(&cut))?
        {
            return Err(server::refusal(&primary.address, &error));
        }
    }
    let (store_id, version) = match known {
        Some(known) => known,
        None => set_up(store, config, new).await?,
    };
    store.wire.set_identity(store.keys.meta(), store_id);
    store.set_prepared(*config, wait);
    if version < upgrade::FORMAT_BEFORE_SWITCH || (known.is_some() && !unconverted(store, config).await?.is_empty()) {
        upgrade::run(store, config, &SystemClock::default()).await?;
    }
    let get = redis::cmd("HGET").arg(store.keys.meta()).arg(BORN).clone();
    let born =
        store.wire.call(&How::READ, Call::new(SYSTEM_TAG, vec![get])).await.read()?.pop().unwrap_or(redis::Value::Nil);
    let born_format = Place::new("meta", &store.options.prefix).maybe_number(BORN, &born)?.unwrap_or(2);
    Ok(StoreIdentity { store_id, schema_version: version.max(upgrade::FORMAT_BEFORE_SWITCH), born_format })
}

fn refuse(obstacle: Option<Obstacle>) -> StoreResult<()> {
    obstacle.map_or(Ok(()), |obstacle| Err(obstacle.into()))
}

/// Checks the store's description and returns its id and version, or `None` if the store is empty.
async fn described(store: &RedisBackend, config: &PartitionConfig) -> StoreResult<Option<(Uuid, u32)>> {
    let contents = inspect::contents(store, config).await?;
    refuse(contents.obstacle(&store.options.prefix, config))?;
    Ok(match contents {
        Contents::Store { store_id, version, .. } => Some((store_id, version)),
        _ => None,
    })
}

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
    let how = How { lane: Lane::Ownership, repeatable: true, wait: None };
    store.wire.call(&how, Call::new(SYSTEM_TAG, vec![call])).await.read()?;
    // Another node may have been faster: what stands there counts.
    described(store, config).await?.ok_or_else(|| StoreError::busy("the store's description is not there yet"))
}
