//! Recognises a step whose name contains the idempotency key of an earlier step. This helps to decide whether a
//! workflow is safe to replay after its undos have run.
//!
//! For example, a workflow charges a card, and names its next step `ship/KEY` with the key of the charge. If the charge
//! is undone, a replay gives it a new key. The later step then has a new name, so it runs again too, and does not build
//! on the reversed charge. Any other value in a name gives no such guarantee, because it could be the same in the
//! replay.
//!
//! The keys are derived as in the SDKs (see `TaskSteps::seed`). A key that includes an encrypted payload is not
//! recognised, which only makes a replay need `force`.

use crate::record::Execution;
use sha1::{Digest, Sha1};
use std::collections::BTreeMap;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// The idempotency keys of the steps that have an undo.
#[derive(Clone, Debug, Default)]
pub(super) struct References {
    /// The part that all keys share. A key is the hash of four lines: these two, a number, and the step's name.
    origin: String,
    /// True if the keys derive from a seed: a hash of the work's origin, such as its parent and step name. Unlike an
    /// id, it is the same when the work is created again after a restore from a backup.
    has_seed: bool,
    /// For each step name, the journal entry of its last result, and the number of its results.
    results: BTreeMap<String, (u64, u64)>,
    /// For each idempotency key, the journal entry of the result that the step stored with it.
    keys: BTreeMap<String, u64>,
}

impl References {
    pub fn of(execution: &Execution) -> Result<Self, crate::error::EngineError> {
        let seed = execution.seed()?;
        let origin = match seed {
            Some(seed) => format!("{}\n", Uuid::from_bytes(seed.hash)),
            None => format!("{}\n{}", execution.id, execution.spec.created_at.0),
        };
        Ok(Self { origin, has_seed: seed.is_some(), ..Self::default() })
    }

    /// Returns the references of the same execution without any steps.
    pub fn restarted(&self) -> Self {
        Self { origin: self.origin.clone(), has_seed: self.has_seed, ..Self::default() }
    }

    /// Notes that the entry `seq` is a result of the step `name`.
    pub fn add(&mut self, name: &str, seq: u64) {
        let (last, count) = self.results.get(name).copied().unwrap_or_default();
        // A repeated step needs a new key, and either `count` or `last` provides that. A key from a seed must survive a
        // restore, which can shift entry numbers, so it uses `count`. Other keys use `last`.
        let text = format!("{}\n{}\n{name}", self.origin, if self.has_seed { count } else { last });
        // This is a UUID of version 5 in the nil namespace.
        let hash = Sha1::new().chain_update([0; 16]).chain_update(text).finalize();
        let key = uuid::Builder::from_sha1_bytes(std::array::from_fn(|at| hash[at])).into_uuid();
        self.keys.insert(key.to_string(), seq);
        self.results.insert(name.to_owned(), (seq, count + 1));
    }

    /// Returns the entry of the result whose key is part of `name`.
    pub fn find(&self, name: &str) -> Option<u64> {
        (0..name.len()).find_map(|at| self.keys.get(name.get(at..at + Hyphenated::LENGTH)?)).copied()
    }
}
