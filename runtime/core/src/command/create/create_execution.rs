//! `create_execution`: creates an execution, or returns the existing one with the same idempotency key or id.
//!
//! The execution that has an idempotency key is the key's *holder*. A create with the same key does one of three
//! things:
//!
//! * By default, it returns the holder unchanged.
//! * With `replace`, it cancels an unfinished holder and creates a new execution.
//! * With `debounce`, it updates the payload and start date of a holder that has not started and has the same options.
//!   Otherwise it creates a new execution, and cancels the holder only if that has not started.
//!
//! If the holder is of another kind, the create is a conflict. `duplicates.rs` implements `replace` and `debounce`, and
//! the submit tokens that tell a retried call from a new one.

use super::duplicates::{DebouncedSince, check_kind, holder_of, keep_hold, store_submit_token};
use super::earlier_holders::note_earlier_holders;
use crate::capability::CapabilitySet;
use crate::command::finish::groups;
use crate::command::{ExecutionRule, mailbox, steps, text};
use crate::decision::{Context, Rejection};
use crate::error::{EngineError, ValidationKind};
use crate::full_policy::Policy;
use crate::full_policy::duplicates::{Duplicates, KeepsKey};
use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::mailbox::{MailboxPolicy, digest};
use crate::policy::{ExecutionPolicy, Members};
use crate::record::group::{GroupCancel, Membership};
use crate::record::{
    BlobKey, BlobKind, Execution, ExecutionSpec, Extras, Idempotency, IdempotencyKey, Lane, PRIORITY_MAX, Progress,
    Record, RecordKey, RecordKind,
};
use crate::state::{DelayReason, LaneState, Park, PublicState, StateVector};
use crate::steps::NEVER;
use crate::tail::Tail;
use crate::time::TimestampMs;
use crate::view::View;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum size of a payload or a result, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = 1 << 20;

/// The lifetime of an idempotency key unless the policy sets one: one day.
pub const DEDUP_WINDOW_MS: u64 = 86_400_000;

/// Arguments of `create_execution`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CreateExecution {
    /// Names the execution and its partition.
    pub execution_id: ExecutionId,
    /// The tenant's namespace.
    pub namespace: Namespace,
    /// The queue in which the execution waits.
    pub lane_id: LaneId,
    /// Which handler runs it; 1 to 256 bytes.
    pub execution_kind: Arc<str>,
    /// Opaque bytes, at most [`PAYLOAD_BYTES_MAX`].
    pub input_payload: Bytes,
    /// The encoding of the payload; the engine does not interpret it.
    pub payload_encoding: Option<Arc<str>>,
    /// Higher first; clamped to 0..=9000.
    pub priority: i32,
    /// The creator's identity, as given by the caller.
    pub creator_identity: Arc<str>,
    /// Creates with the same key return the first execution, until it has finished and the deduplication window has
    /// passed. An empty key counts as none.
    pub idempotency_key: Option<Arc<str>>,
    /// Labels; keys follow the tag grammar.
    pub tags: BTreeMap<String, String>,
    /// The policy as JSON.
    pub policy_json: Option<Bytes>,
    /// The earliest start time.
    pub delay_until: Option<TimestampMs>,
    /// The time at which the execution expires, in any state.
    pub execution_deadline_at: Option<TimestampMs>,
}

/// Answer of `create_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum CreateOutcome {
    /// A new execution.
    Created {
        /// Its id.
        execution_id: ExecutionId,
        /// Waiting or delayed.
        public_state: PublicState,
    },
    /// An execution with this key or id already exists. Only its kind was compared, and only a debounce changes it.
    Duplicate {
        /// Its id.
        execution_id: ExecutionId,
    },
}

impl CreateOutcome {
    /// The execution, new or old.
    pub const fn execution_id(&self) -> ExecutionId {
        match self {
            Self::Created { execution_id, .. } | Self::Duplicate { execution_id } => *execution_id,
        }
    }
}

/// The parts of a create that determine which records it reads. The full policy is validated later.
struct KeyFields<'a> {
    /// The top-level fields of the policy's JSON.
    members: Members<'a>,
    /// Also `None` if it is malformed. That is an error only if the create is not a duplicate.
    mailbox: Option<MailboxPolicy>,
    key: Option<IdempotencyKey>,
}

impl CreateExecution {
    fn key_fields(&self) -> KeyFields<'_> {
        let members = self.members();
        let mailbox = MailboxPolicy::from_members(&members).ok().flatten();
        let key = self.key(mailbox.as_ref());
        KeyFields { members, mailbox, key }
    }

    /// Splits the policy's JSON into its top-level fields, without parsing their values.
    fn members(&self) -> Members<'_> {
        Members::of(self.policy_json.as_deref().unwrap_or_default())
    }

    /// Returns the idempotency key as it is stored, or `None` if the create has none.
    fn key(&self, mailbox: Option<&MailboxPolicy>) -> Option<IdempotencyKey> {
        let key = self.idempotency_key.as_ref().filter(|key| !key.is_empty())?;
        let key = match mailbox {
            // A message's key is scoped to its address and its kind.
            Some(to) => {
                format!("mailbox:{}", digest(&[&*to.name, &*to.key, &*self.execution_kind, &**key].map(str::as_bytes)))
                    .into()
            }
            None => key.clone(),
        };
        Some(IdempotencyKey { namespace: self.namespace.clone(), key })
    }

    /// Runs the checks of `create_execution` that do not depend on stored data. Use it to validate a create that is
    /// stored now and decided later.
    ///
    /// # Errors
    ///
    /// `invalid_input`, `payload_too_large`, `invalid_tag_key`,
    /// `invalid_policy_json`.
    pub fn check(&self) -> Result<(), EngineError> {
        self.validate()?;
        let fields = self.key_fields();
        let policy = self.policy(&fields.members)?;
        policy.duplicates.check(fields.key.is_some() && dedup_window_ms(&policy) > 0)?;

        let extras = policy.extras()?;
        if policy.mailbox.is_some() || policy.group.is_some() {
            // Mailboxes and groups have further checks, which need an execution. Build one with arbitrary times.
            let mut execution = self.execution(policy.base, extras, NEVER, TimestampMs(0))?;
            self.apply_mailbox(&mut execution, policy.mailbox, policy.duplicates, None)?;
        }
        Ok(())
    }

    /// Returns true if it may replace or debounce another execution.
    #[doc(hidden)]
    pub fn changes_holder(&self) -> bool {
        Duplicates::from_members(&self.members()).is_ok_and(Duplicates::changes_holder)
    }

    /// Returns true if the requested policy equals that of an existing execution. An invalid policy never does.
    ///
    /// # Errors
    ///
    /// `corruption`.
    #[doc(hidden)]
    pub fn has_policy_of(&self, existing: &Execution) -> Result<bool, EngineError> {
        // The preview fills in the defaults with which a message is stored.
        let Ok(wanted) = self.preview(existing.spec.created_at) else { return Ok(false) };
        let policy = Policy { duplicates: Duplicates::from_members(&self.members())?, ..Policy::of(&wanted)? };
        Ok(policy.differences_from_record(existing)?.is_empty())
    }

    fn policy(&self, members: &Members<'_>) -> Result<Policy, EngineError> {
        self.policy_json.as_deref().map_or_else(|| Ok(Policy::default()), |json| Policy::parse_split(json, members))
    }

    /// Refuses strings that are too long or contain a NUL, invalid tags, and oversized payloads.
    fn validate(&self) -> Result<(), EngineError> {
        text::name("execution_kind", &self.execution_kind)?;
        text::label("creator_identity", &self.creator_identity)?;
        text::optional(text::label, "payload_encoding", self.payload_encoding.as_deref())?;
        text::optional(text::label, "idempotency_key", self.idempotency_key.as_deref())?;
        if self.input_payload.len() > PAYLOAD_BYTES_MAX {
            return Err(EngineError::validation(
                ValidationKind::PayloadTooLarge,
                format!("the payload has {} bytes, but the limit is {PAYLOAD_BYTES_MAX}", self.input_payload.len()),
            ));
        }
        crate::tags::validate_tags(&self.tags)
    }
}

/// Returns how long the idempotency key stays taken after the create. With 0, the key is not stored.
fn dedup_window_ms(policy: &Policy) -> u64 {
    policy.base.as_ref().and_then(|base| base.dedup_window_ms).unwrap_or(DEDUP_WINDOW_MS)
}

impl ExecutionRule for CreateExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn further_keys(&self) -> Vec<RecordKey> {
        let KeyFields { members, mailbox, key } = self.key_fields();
        let token = key.clone().and_then(|key| Duplicates::from_members(&members).ok()?.token_key(key));

        let mut keys = vec![RecordKey::Lane(self.lane_id.clone())];
        keys.extend(key.into_iter().chain(token).map(RecordKey::Idempotency));
        // A malformed mailbox adds no key here; `decide` reports the error.
        if let Some(to) = mailbox
            && let Ok(address) = to.address(&self.namespace)
        {
            keys.push(address.record_key(RecordKind::Mailbox));
        }
        if let Ok(Some(group)) = members.get::<String>("group")
            && text::name("group", &group).is_ok()
        {
            keys.push(GroupCancel::key_of(&self.namespace, &group));
        }
        keys
    }

    // If the execution's id was just generated, its record cannot exist yet and needs no lookup.
    fn minted(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<CreateOutcome, Rejection> {
        self.create(view, context, Writer::Waits)
    }
}

/// Says whether the sender of a create can still handle a refusal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writer {
    /// The sender waits for the response, so a closed lane or a full mailbox may refuse the create.
    Waits,
    /// The sender's transaction has already committed, so a refusal would lose acknowledged work.
    Committed,
}

impl CreateExecution {
    /// Creates the execution, unless its submit token shows that this call is a retry.
    pub(crate) fn create(
        &self,
        view: &mut View<'_>,
        context: &Context,
        writer: Writer,
    ) -> Result<CreateOutcome, Rejection> {
        self.validate()?;
        let fields = self.key_fields();
        let duplicates = Duplicates::from_members(&fields.members)?;
        let Some(token) = fields.key.clone().and_then(|key| duplicates.token_key(key)) else {
            return self.create_once(view, context, writer, fields, duplicates);
        };

        // Without this check, a retried `replace` or `debounce` would act on the holder a second time.
        if let Some(first) = view.idempotency(&token).filter(|first| context.now < first.expires_at) {
            return Ok(CreateOutcome::Duplicate { execution_id: first.execution_id });
        }
        let outcome = self.create_once(view, context, writer, fields, duplicates)?;
        store_submit_token(view, token, outcome.execution_id(), context.now);
        Ok(outcome)
    }

    /// Returns the execution that it would create.
    #[doc(hidden)]
    pub fn preview(&self, now: TimestampMs) -> Result<Execution, EngineError> {
        let policy = self.policy(&self.members())?;
        let extras = policy.extras()?;
        let mut execution = self.execution(policy.base, extras, policy.duplicates.latest(now), now)?;
        execution.date_start_deadline()?;
        self.apply_mailbox(&mut execution, policy.mailbox, policy.duplicates, None)?;
        Ok(execution)
    }

    /// Turns the execution into a message if the policy names a mailbox, and refuses options that messages cannot
    /// have.
    ///
    /// `key_until` is the time until which the message's idempotency key stays taken, if it has one.
    fn apply_mailbox(
        &self,
        next: &mut Execution,
        mailbox: Option<MailboxPolicy>,
        duplicates: Duplicates,
        key_until: Option<TimestampMs>,
    ) -> Result<(), EngineError> {
        let Some(to) = mailbox else { return Ok(()) };
        if self.delay_until.or(next.spec.policy.as_ref().and_then(|policy| policy.delay_until)).is_some() {
            let detail = "policy.mailbox: a message cannot have a start date, \
                          because it would block all later messages; use an actor's reminder instead";
            return Err(EngineError::invalid_input(detail));
        }
        if duplicates.changes_holder() {
            let detail = "policy.mailbox: `replace` and `debounce` are not allowed, \
                          because they would break the order of messages; use an actor's reminder instead";
            return Err(EngineError::invalid_input(detail));
        }
        if to.actor && next.has_extension::<Membership>() {
            let detail = "policy.group: a message to an actor cannot belong to a group, \
                          because other callers share the actor; leave `group` out";
            return Err(EngineError::invalid_input(detail));
        }

        mailbox::enrol(next, &to, self.input_payload.len(), key_until)
    }

    /// Resolves the idempotency key, then stores a new execution unless an existing one takes its place.
    ///
    /// It runs only once for each submit token, because `create` has already recognised a retry.
    fn create_once(
        &self,
        view: &mut View<'_>,
        context: &Context,
        writer: Writer,
        fields: KeyFields<'_>,
        duplicates: Duplicates,
    ) -> Result<CreateOutcome, Rejection> {
        let KeyFields { members, mailbox, key } = fields;
        let now = context.now;
        // The stored record of the idempotency key names the last holder, even if the key has expired since.
        let key_record = key.as_ref().and_then(|key| view.idempotency(key));

        // The group's cancellation may not have reached the holder yet. Apply it now, or the new request would be
        // merged into an execution that is about to be cancelled.
        if let Some(record) = key_record.as_ref().filter(|_| members.texts("group").next().is_some())
            && let Some(found) = holder_of(view, record).filter(|found| found.flow_id.is_none())
        {
            groups::cancel_if_covered(view, context, &found, None)?;
        }

        // Find out whether the key is still taken. It is taken during its deduplication window, and after that while
        // its holder is unfinished or has `keep_key`.
        let retains_key = |first: Arc<Execution>| !first.vector().is_terminal() || first.has_extension::<KeepsKey>();
        let live_key = key_record
            .clone()
            .filter(|record| now < record.expires_at || holder_of(view, record).is_some_and(retains_key));
        // `holder` is the execution that has the key now. A message needs no such lookup, because its key already
        // includes its kind, and it can neither replace nor debounce.
        let holder = live_key.as_ref().filter(|_| mailbox.is_none()).and_then(|record| holder_of(view, record));
        holder.as_ref().map_or(Ok(()), |holder| check_kind(holder, &self.execution_kind))?;

        // The create is a duplicate if the key is taken and the mode is the default one, or if the id exists.
        if let Some(record) = &live_key
            && !duplicates.changes_holder()
        {
            return Ok(CreateOutcome::Duplicate { execution_id: record.execution_id });
        }
        if let Some(existing) = view.find_execution(self.execution_id) {
            // The error must not reveal anything about another namespace.
            if writer == Writer::Waits && existing.spec.namespace == self.namespace {
                check_kind(&existing, &self.execution_kind)?;
            }
            return Ok(CreateOutcome::Duplicate { execution_id: self.execution_id });
        }

        // The policy and the lane are checked only now, so a duplicate succeeds even if the lane has closed since.
        let policy = self.policy(&members)?;
        let mut extras = policy.extras()?;
        let dedup_window_ms = dedup_window_ms(&policy);
        let key = key.filter(|_| dedup_window_ms > 0);
        duplicates.check(key.is_some())?;

        let lane = view.lane(&self.lane_id);
        let is_closed =
            lane.as_ref().is_some_and(|lane| matches!(lane.state, LaneState::Draining | LaneState::Disabled));
        if is_closed && writer == Writer::Waits {
            let detail = format!("lane {}: accepts no submissions, because it is draining or disabled", self.lane_id);
            return Err(EngineError::invalid_input(detail).into());
        }

        // Build the execution before touching the holder, because a debounce copies its delay and deadlines.
        extras.idempotency_key = key.as_ref().map(|key| key.key.clone());
        if duplicates.keeps_key() {
            extras.extensions.set(&KeepsKey)?;
        }

        // Submits that debounce one another form a series, and `debounce_max_ms` counts from the first of them. So if
        // the holder has not started, the new execution takes over the time of the holder's first submit.
        let unstarted_holder = holder.as_deref().filter(|holder| duplicates.debounces() && holder.is_unstarted(now));
        let since = unstarted_holder.map(Execution::debounced_since).transpose()?;
        since.map_or(Ok(()), |since| extras.extensions.set(&DebouncedSince(since)))?;
        let mut execution = self.execution(policy.base, extras, duplicates.latest(since.unwrap_or(now)), now)?;
        // Compute the time by which the execution must start, if its policy limits that.
        execution.date_start_deadline()?;

        // With `keep_key` the key does not expire, which `NEVER`, a date in the year 9999, stands for.
        let key_until = if duplicates.keeps_key() { NEVER } else { now.plus(dedup_window_ms) };
        self.apply_mailbox(&mut execution, policy.mailbox, duplicates, key.as_ref().map(|_| key_until))?;
        // New work must survive an earlier cancellation of its group.
        groups::exempt_root(view, &mut execution)?;
        mailbox::check_room(view, &execution, writer == Writer::Waits)?;

        // A holder at this point means `replace` or `debounce`. The call returns true if a debounce has updated the
        // holder, so that no new execution is needed. Otherwise it has cancelled the holder or left it alone.
        if let Some(holder) = &holder
            && duplicates.replace_or_debounce(
                view,
                context,
                holder,
                &execution,
                &self.input_payload,
                policy.confined.as_deref(),
            )?
        {
            return Ok(CreateOutcome::Duplicate { execution_id: holder.id });
        }

        // Store the lane, the key, the execution and its payload.
        if lane.is_none() {
            // The first submit to a lane creates that lane.
            view.put(Record::Lane(Arc::new(Lane {
                lane_id: self.lane_id.clone(),
                state: LaneState::Active,
                registered_at: now,
            })));
        }
        if let Some(key) = key {
            view.put(Record::Idempotency(Arc::new(Idempotency {
                key,
                execution_id: self.execution_id,
                expires_at: now.plus(dedup_window_ms),
            })));
        }

        // A message does not wait for the key's previous holder, because its mailbox already orders it.
        let old_key_record = key_record.filter(|_| !execution.is_message());
        // `join` stores the execution, whether or not it is a message.
        let mut public_state = mailbox::join(view, execution, now)?;
        view.put_blob(
            BlobKey { execution: self.execution_id.uuid(), kind: BlobKind::Payload },
            Some(self.input_payload.clone()),
        );

        // The rest concerns the execution that had the key before, whether the key had expired or was just taken over.
        // If the previous holder was deleted and its id is reused, the old key record points at the new execution.
        let previous_holder =
            old_key_record.and_then(|record| holder_of(view, &record)).filter(|found| found.id != self.execution_id);
        // Store which earlier holders are still unfinished, so that `find_execution` can list them.
        note_earlier_holders(view, previous_holder.as_deref(), self.execution_id)?;

        // Even a finished holder may still be running its undos, and the new execution must not overlap with those.
        // With `debounce_waits`, it also waits for a holder that is still running.
        if let Some(previous) = previous_holder.filter(|found| found.vector().is_terminal() || duplicates.waits()) {
            steps::succession::start_after(view, previous.id, self.execution_id)?;
            // That wait is normally applied after this rule. Apply it now, so that the response has the final state.
            steps::settle_all(view, context)?;
            public_state = view.execution(self.execution_id)?.vector().public_state();
        }

        // If a debounce has replaced an execution that an operator had put on hold, the new one is on hold too.
        if let Some(replaced) = unstarted_holder {
            keep_hold(view, context, replaced, self.execution_id)?;
            public_state = view.execution(self.execution_id)?.vector().public_state();
        }

        Ok(CreateOutcome::Created { execution_id: self.execution_id, public_state })
    }

    /// Builds the initial record. `latest` caps the start date, and the arguments take precedence over the policy.
    fn execution(
        &self,
        policy: Option<ExecutionPolicy>,
        extras: Extras,
        latest: TimestampMs,
        now: TimestampMs,
    ) -> Result<Execution, EngineError> {
        let delay_until = self
            .delay_until
            .or_else(|| policy.as_ref().and_then(|policy| policy.delay_until))
            .map(|until| until.min(latest))
            .filter(|until| *until > now);
        // A deadline of 0 means none, in the argument as in the policy.
        let deadline_at = self.execution_deadline_at.filter(|at| at.0 != 0).or_else(|| {
            policy
                .as_ref()
                .and_then(|policy| policy.timeout_policy.as_ref())
                .and_then(|timeout| timeout.execution_deadline_ms)
                .filter(|ms| *ms != 0)
                .map(|ms| now.plus(ms))
        });
        let requirements: CapabilitySet = policy
            .as_ref()
            .and_then(|policy| policy.routing_requirements.as_ref())
            .map_or_default(|routing| routing.required_capabilities.clone());
        let park = if delay_until.is_some() { Park::Until(DelayReason::Requested) } else { Park::Eligible };

        let mut execution = Execution {
            id: self.execution_id,
            spec: Arc::new(ExecutionSpec {
                namespace: self.namespace.clone(),
                kind: self.execution_kind.clone(),
                creator_identity: self.creator_identity.clone(),
                payload_encoding: self.payload_encoding.clone(),
                policy: policy.map(Box::new),
                requirements,
                created_at: now,
            }),
            tags: Arc::new(self.tags.clone()),
            lane_id: self.lane_id.clone(),
            priority: self.priority.clamp(0, PRIORITY_MAX),
            vector: StateVector::created(park),
            flow_id: None,
            blocking_detail: None,
            total_attempt_count: 0,
            attempt: None,
            pending: None,
            lease_epoch: crate::ids::LeaseEpoch::default(),
            lease: None,
            lease_expired_at: None,
            lease_revoked_at: None,
            lease_revoke_reason: None,
            grant: None,
            retry_count: 0,
            replay_count: 0,
            lease_reclaim_count: 0,
            last_transition_at: now,
            last_mutation_at: now,
            started_at: None,
            completed_at: None,
            delay_until,
            blocked_at: None,
            deadline_at,
            attempt_timeout: None,
            progress: Progress::default(),
            failure_reason: None,
            cancellation_reason: None,
            cancelled_by: None,
            last_capability_mismatch_at: None,
            result: None,
            result_encoding: None,
            waits: None,
            extras: Tail::new(extras),
        };
        // Copy the group's name into a tag, so that searches find it.
        execution.show_group()?;
        Ok(execution)
    }
}
