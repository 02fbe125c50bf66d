//! Derives the idempotency key that a step passes to outside services. All SDKs must get the same results.
//!
//! A body can run more than once, so the service needs a key to recognise the repeat. The key must be the same in every
//! try, and differ when the step is meant to take effect again.

use super::Name;
use super::journal::Generation;
use bytes::Bytes;
use leasehold_core::envelope::unkeyed_digest;
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::TaskSteps;
use leasehold_core::time::TimestampMs;
use sha1::{Digest, Sha1};
use std::fmt::{self, Debug};
use std::sync::{Arc, OnceLock};
use uuid::Uuid;

/// The part of an execution's idempotency keys that is the same for all steps.
pub(super) struct KeySeed {
    /// A value that the engine derives for the execution, and sends with each claim.
    seed: Uuid,
    /// The decoded payload, if a codec has hidden it from the engine.
    payload: Option<Bytes>,
    /// The digest of `payload`, computed on first use. It is empty if the seed already covers the payload.
    digest: OnceLock<String>,
}

impl KeySeed {
    /// Returns `None` if the claim has no seed, as for an execution that was created before format 7.
    pub fn of(steps: &TaskSteps, payload: &Bytes) -> Option<Arc<Self>> {
        let payload = steps.seed_lacks_payload.then(|| payload.clone());
        Some(Arc::new(Self { seed: steps.seed?, payload, digest: OnceLock::new() }))
    }

    /// Returns the key of a step. `forgotten_results` counts the results of this step that replays have discarded.
    fn key(&self, name: &str, forgotten_results: u64) -> String {
        let digest = self.digest.get_or_init(|| self.payload.as_deref().map_or_default(unkeyed_digest));
        uuid_of(&format!("{}\n{digest}\n{forgotten_results}\n{name}", self.seed))
    }
}

impl Debug for KeySeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A logged step must not reveal a payload that is stored encrypted.
        f.debug_struct("KeySeed").field("seed", &self.seed).finish_non_exhaustive()
    }
}

/// Returns a UUID of version 5 in the nil namespace, which other languages have in their standard libraries.
fn uuid_of(text: &str) -> String {
    let hash = Sha1::new().chain_update([0; 16]).chain_update(text).finalize();
    uuid::Builder::from_sha1_bytes(std::array::from_fn(|at| hash[at])).into_uuid().to_string()
}

/// One try of a step, as its body sees it.
///
/// ```
/// # use leasehold_sdk::{Step, Steps};
/// # async fn charge(_cents: u64, key: String) -> anyhow::Result<String> { Ok(key) }
/// # async fn example(steps: Steps) -> anyhow::Result<()> {
/// let receipt = steps.run("charge", |step: Step| charge(4900, step.idempotency_key())).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Step {
    pub(super) execution_id: ExecutionId,
    pub(super) created_at: TimestampMs,
    pub(super) name: Name,
    /// Without a seed, the key derives from the id and the creation time of the execution.
    pub(super) seed: Option<Arc<KeySeed>>,
    /// Changes when a restart or a replay makes the step take effect again.
    pub(super) generation: Generation,
    pub(super) retry_count: u32,
}

impl Step {
    /// Returns an idempotency key for outside services, in the form of a UUID.
    ///
    /// A body runs at least once. All its tries have the same key, also if a restore of the store repeats the work.
    /// The key changes after a restart, and after a replay that forgets the step's result.
    pub fn idempotency_key(&self) -> String {
        self.seed.as_ref().map_or_else(|| self.key(), |seed| seed.key(&self.name, self.generation.count))
    }

    /// Returns an id for this step within its execution. Stored work depends on this formula. It has three uses:
    ///
    /// * A wait stores it with its suspension, so that a later run recognises that suspension.
    /// * `transact` uses it as the key of the step's row.
    /// * It is the idempotency key if the execution has no seed.
    pub(super) fn key(&self) -> String {
        uuid_of(&format!("{}\n{}\n{}\n{}", self.execution_id, self.created_at.0, self.generation.seq, self.name))
    }

    /// Returns the name of the step, with its scopes.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of failed tries before this one.
    pub const fn retry_count(&self) -> u32 {
        self.retry_count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_the_same_in_every_language() {
        let execution_id = ExecutionId::from_parts(3, Uuid::from_u128(0x0123_4567_89ab_7def_8123_4567_89ab_cdef));
        assert_eq!(execution_id.to_string(), "{fp:3}:01234567-89ab-7def-8123-456789abcdef");
        // From Python: uuid.uuid5(uuid.UUID(int=0), f"{id}\n1700000000000\n{generation}\n{name}")
        for (seq, name, key) in [
            (0, "charge", "78e8174b-9d51-50df-8b8f-8d717dc8a1e1"),
            (12, "charge", "e1b76b4f-4f78-5912-9542-882b4367f7ea"),
            (0, "größe/7", "4b583ded-6297-57e8-a218-6632187ac041"),
        ] {
            let created_at = TimestampMs(1_700_000_000_000);
            let generation = Generation { seq, count: 0 };
            let step = Step { execution_id, created_at, name: name.into(), seed: None, generation, retry_count: 2 };
            assert_eq!(step.key(), key);
            assert_eq!(step.idempotency_key(), key);
        }
    }
}
