//! Tracks the acknowledged waitpoints, suspensions and signals, and checks them at the end.

use crate::sim::judge::{Judged, heard};
use crate::sim::kept;
use crate::sim::world::PARTITIONS;
use leasehold_backend::{Backend, LoggedEvent};
use leasehold_core::event::Fact;
use leasehold_core::ids::{ExecutionId, SignalId, SuspensionId, WaitpointId};
use leasehold_core::invariant::{check_waitpoint, check_waits, check_waits_of};
use leasehold_core::record::{
    Execution, RecordKey, RecordKind, Signal, SignalKey, SuspendDetails, WaitKey, Waitpoint, WaitpointState, Waits,
};
use leasehold_core::suspension::SignalEffect;
use leasehold_core::time::TimestampMs;
use leasehold_generators::KnownWaitpoint;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Minimum retention of the idempotency key of a suspend.
const SUSPEND_REMEMBERED_MS_MIN: u64 = 60_000;

/// A signal as it was acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ToldSignal {
    /// Which one, of which waitpoint.
    pub key: SignalKey,
    /// The execution that the signal was sent to.
    pub execution_id: ExecutionId,
    /// The effect of the signal.
    pub effect: SignalEffect,
    /// Retention of the signal's idempotency key; 0 if it has none.
    pub remembered_ms: u64,
}

/// Everything that was acknowledged.
#[derive(Debug, Default)]
pub struct WaitsOracle {
    /// True when dates do not give the order of events.
    pub(super) stepped_back: bool,
    waitpoints: BTreeMap<WaitpointId, (ExecutionId, String)>,
    suspended: BTreeMap<WaitpointId, SuspensionId>,
    /// Results of the suspends of an execution under one idempotency key, by primary waitpoint.
    keyed: BTreeMap<(ExecutionId, String), BTreeMap<WaitpointId, SuspendDetails>>,
    /// Answers that differ from an earlier one to the same call.
    changed: Vec<String>,
    signals: BTreeMap<SignalKey, ToldSignal>,
    heard_of: BTreeSet<SignalKey>,
    closed: BTreeSet<WaitpointId>,
}

impl WaitsOracle {
    /// A waitpoint was made.
    pub fn waitpoint(&mut self, made: &KnownWaitpoint) {
        self.waitpoints.insert(made.waitpoint_id, (made.execution_id, made.key.clone()));
    }

    /// An execution was suspended, or was found satisfied already.
    pub fn suspended(&mut self, id: ExecutionId, key: Option<&str>, details: &SuspendDetails) {
        if let Some(key) = key {
            let answers = self.keyed.entry((id, key.to_owned())).or_default();
            let first = answers.entry(details.primary.waitpoint_id).or_insert_with(|| details.clone());
            if first != details {
                self.changed.push(format!("a suspend of {id} was answered {first:?} and then {details:?}"));
            }
        }
        for issued in std::iter::once(&details.primary).chain(&details.additional_waitpoints) {
            self.suspended.insert(issued.waitpoint_id, details.suspension_id);
        }
    }

    /// A signal was accepted.
    pub fn signal(&mut self, signal: ToldSignal) {
        self.signals.insert(signal.key, signal);
    }

    /// A signal was said to have been accepted before.
    pub fn known_signal(&mut self, waitpoint_id: WaitpointId, signal_id: SignalId) {
        self.heard_of.insert(SignalKey { waitpoint_id, signal_id });
    }

    /// A waitpoint was closed.
    pub fn closed(&mut self, waitpoint: WaitpointId) {
        self.closed.insert(waitpoint);
    }

    /// Compares with the store, in which every execution has ended.
    pub async fn judge(
        &self,
        backend: &dyn Backend,
        log: &[LoggedEvent],
        executions: &BTreeMap<ExecutionId, Arc<Execution>>,
        judged: &mut Judged,
    ) -> Vec<String> {
        let mut found = self.changed.clone();
        for execution in executions.values() {
            let waits = kept::waits(backend, execution.id).await;
            let checked = waits.as_deref().map_or(Ok(()), check_waits);
            let checked = checked.and_then(|()| check_waits_of(execution, waits.as_deref()));
            found.extend(checked.err().map(|violation| violation.to_string()));
            if let Some(waits) = &waits {
                judged.heard += u64::from(heard::compare(backend, waits, log, &self.kept_for(waits), &mut found).await);
            }
        }
        for partition in 0..PARTITIONS {
            let listed = kept::scan(backend, partition, RecordKind::Suspended).await;
            found.extend(listed.iter().map(|entry| format!("all have ended and {entry:?} is listed as suspended")));
        }
        let waitpoints = self.waitpoints(backend, &mut found).await;
        if !self.stepped_back {
            self.repeats(&waitpoints, &mut found);
        }
        self.signals(backend, log, &waitpoints, &mut found).await;
        found
    }

    /// Signals that are known to have come before the last suspension of an
    /// execution, to the waitpoint that it took over.
    fn kept_for(&self, waits: &Waits) -> Vec<SignalKey> {
        let Some(suspension) = &waits.current else { return Vec::new() };
        let bound = |key: &SignalKey| suspension.waitpoints.iter().any(|bound| bound.waitpoint_id == key.waitpoint_id);
        let kept = |signal: &&ToldSignal| signal.effect == SignalEffect::BufferedForPendingWaitpoint;
        self.signals.values().filter(kept).map(|signal| signal.key).filter(bound).collect()
    }

    /// A key of suspends stands for one suspension while it is remembered, which
    /// is a minute at least.
    fn repeats(&self, waitpoints: &BTreeMap<WaitpointId, Arc<Waitpoint>>, found: &mut Vec<String>) {
        for ((id, key), answers) in &self.keyed {
            let since = |primary| waitpoints.get(primary).and_then(|waitpoint| waitpoint.activated_at);
            let mut times: Vec<_> = answers.keys().filter_map(since).collect();
            times.sort_unstable();
            if times.windows(2).any(|pair| pair[1].since(pair[0]) < SUSPEND_REMEMBERED_MS_MIN) {
                found.push(format!("{id} was suspended twice under {key}, at {times:?}"));
            }
        }
    }

    async fn waitpoints(
        &self,
        backend: &dyn Backend,
        found: &mut Vec<String>,
    ) -> BTreeMap<WaitpointId, Arc<Waitpoint>> {
        let mut waitpoints = BTreeMap::new();
        for (id, (execution, key)) in &self.waitpoints {
            let record =
                kept::load(backend, execution.partition(), &[WaitKey::Waitpoint(execution.uuid(), *id).into()])
                    .await
                    .pop();
            let Some(waitpoint) = kept::as_waitpoint(record.flatten()) else {
                found.push(format!("waitpoint {id} of {execution} was acknowledged and does not exist"));
                continue;
            };
            found.extend(check_waitpoint(&waitpoint).err().map(|violation| violation.to_string()));
            let mut ensure = |holds: bool, rule: &str| {
                if !holds {
                    found.push(format!("waitpoint {id}: {rule}: {waitpoint:?}"));
                }
            };
            ensure(waitpoint.execution_id == *execution && *waitpoint.waitpoint_key == **key, "it is as acknowledged");
            // The checker of closing by hand and of everything else that ends an execution.
            ensure(waitpoint.state == WaitpointState::Closed, "its execution has ended, so it is closed");
            if let Some(suspension) = self.suspended.get(id) {
                ensure(waitpoint.suspension_id == Some(*suspension), "it is part of the suspension it was given to");
            }
            waitpoints.insert(*id, waitpoint);
        }
        for id in self.closed.iter().filter(|id| !waitpoints.contains_key(id)) {
            found.push(format!("waitpoint {id} was closed and nobody was told of it"));
        }
        waitpoints
    }

    async fn signals(
        &self,
        backend: &dyn Backend,
        log: &[LoggedEvent],
        waitpoints: &BTreeMap<WaitpointId, Arc<Waitpoint>>,
        found: &mut Vec<String>,
    ) {
        let mut told: BTreeMap<SignalKey, Vec<(ExecutionId, SignalEffect)>> = BTreeMap::new();
        for event in log.iter().map(|logged| &logged.event) {
            for fact in &event.facts {
                if let Fact::SignalDelivered { signal_id, waitpoint_id, effect, .. } = fact {
                    let key = SignalKey { waitpoint_id: *waitpoint_id, signal_id: *signal_id };
                    told.entry(key).or_default().push((event.execution_id, *effect));
                }
            }
        }
        let acknowledged = self.signals.values().map(|signal| (signal.key, signal.execution_id, signal.effect));
        let logged = told.iter().map(|(key, told)| (*key, told[0].0, told[0].1));
        let all: Vec<_> = acknowledged.chain(logged).collect();
        let mut accepted = BTreeMap::new();
        for (key, id, effect) in all {
            let record = RecordKey::from(WaitKey::Signal(id.uuid(), key));
            let Some(signal) = kept::as_signal(kept::load(backend, id.partition(), &[record]).await.pop().flatten())
            else {
                found.push(format!("{key:?} of {id} was accepted and does not exist"));
                continue;
            };
            if (signal.execution_id, signal.observed_effect) != (id, effect) {
                found.push(format!("{key:?} was accepted with {effect:?} and is stored as {signal:?}"));
            }
            let times = told.get(&key).map_or(0, Vec::len);
            let kept = effect == SignalEffect::BufferedForPendingWaitpoint;
            if times != usize::from(!kept) {
                found.push(format!("{key:?} did {effect:?} and was told {times} times"));
            }
            let closed = waitpoints.get(&key.waitpoint_id).and_then(|waitpoint| waitpoint.closed_at);
            if !self.stepped_back && closed.is_some_and(|at| signal.accepted_at > at) {
                found.push(format!(
                    "{key:?} was accepted at {} and its waitpoint closed at {closed:?}",
                    signal.accepted_at
                ));
            }
            accepted.insert(key, signal);
        }
        if !self.stepped_back {
            self.remembered(&accepted, found);
            verified(backend, &accepted, waitpoints, found).await;
        }
        for key in &self.heard_of {
            let Some((execution, _)) = self.waitpoints.get(&key.waitpoint_id) else { continue };
            let record = RecordKey::from(WaitKey::Signal(execution.uuid(), *key));
            if kept::load(backend, execution.partition(), &[record]).await.pop().flatten().is_none() {
                found.push(format!("{key:?} was said to be there and is not"));
            }
        }
    }

    /// While a key of signals is remembered it stands for the signal that was
    /// accepted under it, and no other is.
    fn remembered(&self, accepted: &BTreeMap<SignalKey, Arc<Signal>>, found: &mut Vec<String>) {
        let mut keyed: BTreeMap<(WaitpointId, &str), Vec<(TimestampMs, u64)>> = BTreeMap::new();
        for (key, signal) in accepted {
            let remembered_ms = self.signals.get(key).map_or(0, |told| told.remembered_ms);
            if let Some(name) = signal.idempotency_key.as_deref().filter(|_| remembered_ms > 0) {
                keyed.entry((key.waitpoint_id, name)).or_default().push((signal.accepted_at, remembered_ms));
            }
        }
        for ((waitpoint, name), mut times) in keyed {
            times.sort_unstable();
            if times.windows(2).any(|pair| pair[1].0.since(pair[0].0) < pair[0].1) {
                found.push(format!("{waitpoint} accepted several signals under {name}, at {times:?}"));
            }
        }
    }
}

/// No signal was accepted with a token whose key had run out; an approval presents
/// none. Of keys that are gone from the ring nothing is known.
async fn verified(
    backend: &dyn Backend,
    accepted: &BTreeMap<SignalKey, Arc<Signal>>,
    waitpoints: &BTreeMap<WaitpointId, Arc<Waitpoint>>,
    found: &mut Vec<String>,
) {
    let mut ends: BTreeMap<(u16, Arc<str>), TimestampMs> = BTreeMap::new();
    for partition in 0..PARTITIONS {
        let kids = kept::kids(backend, partition).await;
        let verifying = kids.into_iter().flat_map(|kids| kids.verifying);
        ends.extend(verifying.map(|kid| ((partition, kid.kid), kid.expires_at_ms)));
    }
    for (key, signal) in accepted.iter().filter(|(_, signal)| signal.signal_category != "approval") {
        let Some(token) = waitpoints.get(&key.waitpoint_id).and_then(|waitpoint| waitpoint.token.as_ref()) else {
            continue;
        };
        let end = ends.get(&(signal.execution_id.partition(), token.kid().into()));
        if end.is_some_and(|end| signal.accepted_at > *end) {
            found.push(format!("{key:?} was accepted at {} and its key ran out at {end:?}", signal.accepted_at));
        }
    }
}
