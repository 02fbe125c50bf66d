//! Lets a create replace or debounce the *holder*, the execution that has its idempotency key.
//!
//! Whatever the holder does, the payload of the last create runs. A token tells a repeat from a later create.

use super::fencing::{FenceTriple, Source};
use super::replay_choice::Selection;
use super::steps::succession;
use super::{CancelExecution, Decide, RescheduleExecution, groups};
use crate::access::{denial, lane_owner};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::{ExecutionId, LaneId};
use crate::log::Notice;
use crate::policy::Members;
use crate::record::{BlobKey, BlobKind, Execution, Extension, Idempotency, IdempotencyKey, Kinded, Record, Tag};
use crate::retention::{Reminded, Reminder};
use crate::state::{EligibilityState, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use bytes::Bytes;
use serde::Deserialize;
use sha1::{Digest, Sha1};
use std::sync::Arc;
use uuid::Uuid;

/// The source of the cancellation of a replaced holder.
const REPLACED_BY: &str = "replacement";

/// The time for which a repeat of a create is known by its token.
const TOKEN_MS: u64 = 600_000;

/// Marks an execution that holds its key for as long as it is stored.
#[derive(bincode::Encode, bincode::Decode)]
pub(super) struct KeepsKey;

impl Extension for KeepsKey {
    const TAG: u16 = Tag::KeepsKey as u16;
}

/// The digest of a `submit_token`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(from = "String")]
struct Token([u8; 20]);

impl From<String> for Token {
    fn from(text: String) -> Self {
        Self(Sha1::digest(text).into())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Mode {
    Keep,
    Replace,
    Debounce,
}

/// The members of a policy's JSON that say how a create treats its key and the holder.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Duplicates {
    on_duplicate: Option<Mode>,
    debounce_max_ms: Option<u64>,
    debounce_waits: Option<bool>,
    keep_key: Option<bool>,
    submit_token: Option<Token>,
}

impl Duplicates {
    /// Reads them from a policy.
    ///
    /// # Errors
    ///
    /// `invalid_policy_json`.
    pub fn from_policy(json: &[u8]) -> Result<Self, EngineError> {
        Self::from_members(&Members::of(json))
    }

    pub(super) fn from_members(members: &Members<'_>) -> Result<Self, EngineError> {
        Ok(Self {
            on_duplicate: members.get("on_duplicate")?,
            debounce_max_ms: members.get("debounce_max_ms")?,
            debounce_waits: members.get("debounce_waits")?,
            keep_key: members.get("keep_key")?,
            submit_token: members.get("submit_token")?,
        })
    }

    /// Returns true under `replace` and `debounce`.
    pub const fn changes_holder(self) -> bool {
        matches!(self.on_duplicate, Some(Mode::Replace | Mode::Debounce))
    }

    /// Returns true if a repeat of the create changes nothing.
    pub const fn has_token(self) -> bool {
        self.submit_token.is_some()
    }

    /// Returns true if the new execution waits for a holder that still runs.
    pub(super) fn waits(self) -> bool {
        self.debounce_waits == Some(true)
    }

    pub(super) fn keeps_key(self) -> bool {
        self.keep_key == Some(true)
    }

    pub(super) fn first_format(self) -> Format {
        if self.has_token() || self.waits() || self.keeps_key() {
            Format::FIVE
        } else if self.changes_holder() {
            Format::FOUR
        } else {
            Format::THREE
        }
    }

    /// Returns the further idempotency key under which the token is remembered.
    pub(super) fn token_key(self, key: IdempotencyKey) -> Option<IdempotencyKey> {
        let digest = Sha1::new().chain_update(self.submit_token?.0).chain_update(&*key.key).finalize();
        let name = format!("submit_token:{}", Uuid::from_bytes(std::array::from_fn(|at| digest[at])));
        Some(IdempotencyKey { key: name.into(), ..key })
    }

    /// Refuses members that would have no effect.
    pub(super) fn check(self, stores_key: bool) -> Result<(), EngineError> {
        let detail = if self.changes_holder() && !stores_key {
            "policy.on_duplicate: `replace` and `debounce` need an idempotency_key, and a dedup_window_ms above 0"
        } else if self.debounce_max_ms.is_some() && self.on_duplicate != Some(Mode::Debounce) {
            "policy.debounce_max_ms: it needs on_duplicate `debounce`; set that or leave it out"
        } else if self.waits() && self.on_duplicate != Some(Mode::Debounce) {
            "policy.debounce_waits: it needs on_duplicate `debounce`; set that or leave it out"
        } else if (self.has_token() || self.keeps_key()) && !stores_key {
            "policy: `keep_key` and `submit_token` need an idempotency_key, and a dedup_window_ms above 0"
        } else {
            return Ok(());
        };
        Err(EngineError::invalid_input(detail))
    }

    /// Returns the latest time to which a debounce may delay an execution.
    pub(super) fn latest(self, created_at: TimestampMs) -> TimestampMs {
        self.debounce_max_ms.map_or(TimestampMs(i64::MAX), |ms| created_at.plus(ms))
    }

    /// Acts on the holder. Returns true if it has taken the payload, so that `wanted` is not created.
    pub(super) fn meet(
        self,
        view: &mut View<'_>,
        context: &Context,
        holder: &Execution,
        wanted: &Execution,
        payload: &Bytes,
        policy: &Members<'_>,
    ) -> Result<bool, Rejection> {
        check_holder(holder, wanted)?;
        let is_within_limits = confine(holder, wanted, policy)?;
        let has_begun = holder.total_attempt_count > 0 || holder.live_grant(context.now).is_some();
        let debounces = self.on_duplicate == Some(Mode::Debounce);
        if holder.vector().is_terminal() || (debounces && has_begun) {
            return Ok(false);
        }
        // The encoding and the limits of an execution never change, so a payload with others needs its own.
        if debounces && is_within_limits && holder.spec.payload_encoding == wanted.spec.payload_encoding {
            self.postpone(view, context, holder, wanted)?;
            let key = BlobKey { execution: holder.id.uuid(), kind: BlobKind::Payload };
            view.put_blob(key, Some(payload.clone()));
            return Ok(true);
        }
        let (reason, source) = (format!("replaced by {}", wanted.id), Source::Custom(REPLACED_BY.to_owned()));
        let notice = Notice::CancelRequested { reason: reason.clone(), source: REPLACED_BY.to_owned() };
        CancelExecution { execution_id: holder.id, reason, source, fence: FenceTriple::default() }
            .decide(view, context)?;
        view.notify_of(holder.id, context.now, notice);
        Ok(false)
    }

    /// Gives the holder the delay, the deadlines and the group of the later create. A hold stays.
    fn postpone(
        self,
        view: &mut View<'_>,
        context: &Context,
        holder: &Execution,
        wanted: &Execution,
    ) -> Result<(), Rejection> {
        let latest = self.latest(holder.spec.created_at);
        let delay_until = wanted.delay_until.map(|until| until.min(latest)).filter(|until| *until > context.now);
        let mut next = Execution { last_mutation_at: context.now, ..holder.clone() };
        next.take_deadlines(wanted)?;
        groups::rejoin(view, &mut next, wanted)?;
        let vector = holder.vector();
        if vector.eligibility_state() == EligibilityState::BlockedByOperator {
            next.delay_until = delay_until;
        }
        // The record is always written, because the cache keeps a staged payload only together with it.
        view.put_execution(Arc::new(next));
        if vector.is_eligible() || vector.public_state() == PublicState::Delayed || holder.waiter().is_some() {
            RescheduleExecution { execution_id: holder.id, delay_until }.decide(view, context)?;
        }
        Ok(())
    }
}

/// Returns the execution that a key names. A key may outlive it, and its id may then return in another namespace.
pub(super) fn holder_of(view: &mut View<'_>, known: &Idempotency) -> Option<Arc<Execution>> {
    view.find_execution(known.execution_id).filter(|found| found.spec.namespace == known.key.namespace)
}

/// Stores the answer to the create of a token, with the reminder that removes it.
pub(super) fn remember(view: &mut View<'_>, key: IdempotencyKey, execution_id: ExecutionId, now: TimestampMs) {
    let expires_at = now.plus(TOKEN_MS);
    view.put_new(Arc::new(Reminder { due_at: expires_at, of: Reminded::Key(key.clone()) }).into_record());
    view.put(Record::Idempotency(Arc::new(Idempotency { key, execution_id, expires_at })));
}

/// Gives a singleton its key again before a replay. Refuses that while another holder has not settled.
pub(super) fn take_key_back(
    view: &mut View<'_>,
    execution: &Execution,
    selection: Selection,
) -> Result<(), EngineError> {
    let is_singleton = execution.spec.policy.as_ref().is_some_and(|policy| policy.dedup_window_ms == Some(1));
    let Some(key) = execution.held_key().filter(|_| is_singleton) else { return Ok(()) };
    let holder = view.idempotency(&key).and_then(|known| holder_of(view, &known));
    match holder {
        Some(holder) if holder.id == execution.id => return Ok(()),
        // The replay of a flow goes on in later commits, so its member waits instead.
        Some(holder) if selection == Selection::Included && execution.flow_id.is_some() => {
            succession::start_after(view, holder.id, execution.id)?;
        }
        Some(holder) if !holder.is_settled()? => {
            let detail = format!("{} now holds the key {:?}; replay after its end, or cancel it", holder.id, key.key);
            return Err(EngineError::invalid_input(detail));
        }
        _ => {}
    }
    let expires_at = execution.spec.created_at.plus(1);
    view.put(Record::Idempotency(Arc::new(Idempotency { key, execution_id: execution.id, expires_at })));
    Ok(())
}

/// Refuses a holder that only happens to have the key.
fn check_holder(holder: &Execution, wanted: &Execution) -> Result<(), EngineError> {
    let which = match holder.flow_id {
        _ if holder.spec.kind != wanted.spec.kind => format!("has the kind {}", holder.spec.kind),
        Some(flow_id) => format!("is a member of flow {flow_id}"),
        None => return Ok(()),
    };
    let detail = format!("idempotency_key: it stands for {}, which {which}; use another key", holder.id);
    Err(EngineError::invalid_input(detail))
}

/// Refuses a holder in a lane that a confined caller may not use. Returns false if it lacks that caller's limits.
///
/// The guard puts the caller's shared lanes into the policy, because only the partition knows the holder.
fn confine(holder: &Execution, wanted: &Execution, policy: &Members<'_>) -> Result<bool, EngineError> {
    let Some(shared) = policy.get::<Vec<LaneId>>("confined")? else { return Ok(true) };
    let lane = &holder.lane_id;
    if lane_owner(lane) != Some(wanted.spec.namespace.as_str()) && !shared.contains(lane) {
        let detail = format!("idempotency_key: it stands for {} in the lane {lane}; use another key", holder.id);
        return Err(denial("lane_refused", detail));
    }
    Ok(wanted.budget_ids().iter().all(|id| holder.budget_ids().contains(id))
        && wanted.quota_policy_id().is_none_or(|id| holder.quota_policy_id() == Some(id)))
}
