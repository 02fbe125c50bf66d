//! `declare_schedules`: compares the schedules that an application (their owner) declares in code with its current set,
//! and sends out the changes.
//!
//! During a deploy, old and new workers declare different sets. A set never seen before takes effect at once. An
//! earlier set takes effect again, as a rollback, only after nobody has declared the current set for `ROLLBACK_MS`.
//!
//! The system partition stores a digest of each schedule, and sends every change to the schedule's own partition as an
//! intent. A schedule that leaves the set is *retired*: it stays stored, but no longer fires.

use super::change::{ChangeSchedule, ScheduleChange, StoreSchedule};
use super::loaded;
use crate::codec::encode;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::ids::Namespace;
use crate::partition::Partition;
use crate::record::schedule::{Address, EarlierSet, ScheduleSet};
use crate::record::{Extensions, RecordKey, StoredCommand};
use crate::schedule::{Definition, ScheduleOutcome, check_set, digest};
use crate::time::TimestampMs;
use crate::view::View;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The number of earlier sets that are recognised.
const EARLIER_MAX: usize = 8;

/// The delay before an earlier set replaces a set that nobody declares. Workers declare every minute.
const ROLLBACK_MS: u64 = 180_000;

/// Arguments of `declare_schedules`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct DeclareSet {
    /// The namespace.
    pub namespace: Namespace,
    /// The name under which an application declares its schedules. Each one's full name is `OWNER:NAME`.
    pub owner: String,
    /// All schedules of the owner, by their names without the `OWNER:` prefix.
    pub members: BTreeMap<String, Definition>,
    /// The store's number of flow partitions.
    pub partitions: u16,
    /// A random value that seeds each new schedule's salt, the secret from which the ids of its runs derive.
    pub salt: Uuid,
}

/// Answer of `declare_schedules`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SetDeclared {
    /// The result.
    pub outcome: ScheduleOutcome,
    /// The full names of the schedules that are new or changed.
    pub changed: Vec<String>,
    /// The full names of the schedules that are retired.
    pub retired: Vec<String>,
    /// The time from which a superseded set may take effect again.
    pub wins_at: Option<TimestampMs>,
}

impl SetDeclared {
    const fn new(outcome: ScheduleOutcome, wins_at: Option<TimestampMs>) -> Self {
        Self { outcome, changed: Vec::new(), retired: Vec::new(), wins_at }
    }
}

/// Hashes the names and digests of a set's schedules into one digest.
fn digest_of(members: &BTreeMap<String, u64>) -> u64 {
    let add =
        |sum: u128, (name, own): (&String, &u64)| digest(&[&sum.to_be_bytes(), name.as_bytes(), &own.to_be_bytes()]);
    members.iter().fold(0, add) as u64
}

/// Returns the response if the current set stays, or `None` if the declared set replaces it.
///
/// Declaring an earlier set starts its rollback wait. Declaring the current set cancels all such waits.
fn keep_current(set: &mut ScheduleSet, members: &BTreeMap<String, u64>, now: TimestampMs) -> Option<SetDeclared> {
    if set.members == *members {
        for earlier in &mut set.earlier {
            earlier.challenged_at = None;
        }
        return Some(SetDeclared::new(ScheduleOutcome::Unchanged, None));
    }

    let digest = digest_of(members);
    let earlier = set.earlier.iter_mut().find(|earlier| earlier.digest == digest)?;
    // If the clock has jumped backward, the wait starts again.
    let since = earlier.challenged_at.map_or(now, |since| since.min(now));
    earlier.challenged_at = Some(since);
    let wins_at = since.plus(ROLLBACK_MS);
    (now < wins_at).then(|| SetDeclared::new(ScheduleOutcome::Superseded, Some(wins_at)))
}

impl DeclareSet {
    /// Makes the declared set the present one.
    fn make_current(
        &self,
        view: &mut View<'_>,
        mut set: ScheduleSet,
        members: BTreeMap<String, u64>,
    ) -> Result<SetDeclared, EngineError> {
        let mut declared = SetDeclared::new(ScheduleOutcome::Created, None);
        let old = digest_of(&set.members);
        let new = digest_of(&members);
        let is_rollback = set.earlier.iter().any(|earlier| earlier.digest == new).then_some(true);

        if set.number > 0 {
            let others = set.earlier.iter().map(|earlier| earlier.digest).filter(|digest| *digest != new);
            let digests = std::iter::once(old).chain(others).take(EARLIER_MAX);
            set.earlier = digests.map(|digest| EarlierSet { digest, challenged_at: None }).collect();
            declared.outcome = ScheduleOutcome::Updated;
        }
        set.number += 1;

        let leaving: BTreeSet<_> =
            set.members.iter().filter(|(name, _)| !members.contains_key(*name)).map(|(_, own)| *own).collect();
        let address = |name| Address::new(self.partitions, self.namespace.clone(), format!("{}:{name}", self.owner));
        for (name, definition) in self.members.iter().filter(|(name, _)| set.members.get(*name) != members.get(*name)) {
            let address = address(name);
            let definition = definition.clone();
            let salt = Uuid::from_u128(digest(&[self.salt.as_bytes(), name.as_bytes()]));
            declared.changed.push(address.name.clone());
            // A schedule that was only renamed has run its times under the other name.
            let is_rollback = is_rollback.filter(|_| !leaving.contains(&members[name]));
            let store = StoreSchedule {
                address,
                definition,
                salt,
                set_number: Some(set.number),
                is_rollback,
                if_version: None,
            };
            view.send(StoredCommand::of(&store)?);
        }

        for address in set.members.keys().filter(|name| !members.contains_key(*name)).map(address) {
            declared.retired.push(address.name.clone());
            view.send(StoredCommand::of(&ChangeSchedule { address, change: ScheduleChange::Retire(set.number) })?);
        }

        view.put_named(ScheduleSet { members, ..set });
        Ok(declared)
    }
}

impl PartitionRule for DeclareSet {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![ScheduleSet::key_of(&self.namespace, &self.owner)]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<SetDeclared, Halt> {
        check_set(&self.owner, &self.members)?;
        let view = &mut view.view;
        let stored: Option<Arc<ScheduleSet>> = view.named(&ScheduleSet::key_of(&self.namespace, &self.owner));
        // Halt if the record is not in memory yet, so that `None` below means that it does not exist.
        loaded(view)?;

        let mut members = BTreeMap::new();
        for (name, definition) in &self.members {
            members.insert(name.clone(), digest(&[&encode(definition)?]) as u64);
        }

        let Some(stored) = stored else {
            let namespace = self.namespace.clone();
            let owner = self.owner.clone();
            let extensions = Extensions::default();
            let empty =
                ScheduleSet { namespace, owner, number: 0, members: BTreeMap::new(), earlier: Vec::new(), extensions };
            return Ok(self.make_current(view, empty, members)?);
        };

        let mut set = (*stored).clone();
        let Some(answer) = keep_current(&mut set, &members, on.context.now) else {
            return Ok(self.make_current(view, set, members)?);
        };
        if set != *stored {
            view.put_named(set);
        }
        Ok(answer)
    }
}
