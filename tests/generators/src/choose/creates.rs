//! Chooses calls that create executions.

use super::{Batches, Chooser, NUL, TEXTS};
use crate::arguments;
use crate::call::Call;
use bytes::Bytes;
use leasehold_contract::{CancelGroup, CreateExecution};
use leasehold_core::ids::{ExecutionId, Namespace};
use std::collections::BTreeMap;

/// Policies beyond those of [`arguments::create`]; the last ones are refused.
const POLICIES: &[&str] = &[
    "{}",
    r#"{"max_reclaim_count":1,"retry_policy":{"backoff":{"type":"exponential","jitter":true,"initial_delay_ms":50}}}"#,
    r#"{"routing_requirements":{"required_capabilities":["gpu","cpu.big"]},"priority":3}"#,
    r#"{"routing_requirements":{"required_capabilities":["GPU"]}}"#,
    r#"{"routing_requirements":{"required_capabilities":["zone-a"]},"timeout_policy":{"attempt_timeout_ms":1500}}"#,
    r#"{"retry_policy":{"max_retries":4,"backoff":{"type":"exponential","initial_delay_ms":100,"max_delay_ms":900,"multiplier":1.5,"jitter":true}},"max_reclaim_count":1}"#,
    r#"{"timeout_policy":{"attempt_timeout_ms":800,"execution_deadline_ms":5000},"max_reclaim_count":0}"#,
    r#"{"routing_requirements":{"required_capabilities":["a,b"]}}"#,
    r#"{"retry_policy":{"max_retries":"#,
];

/// A policy under which an idempotency key soon becomes free.
const BRIEF: &str = r#"{"timeout_policy":{"execution_deadline_ms":5000},"dedup_window_ms":400}"#;

/// Policies under which a create changes the holder of its idempotency key.
const MODES: &[&str] = &[
    r#"{"on_duplicate":"replace"}"#,
    r#"{"on_duplicate":"debounce"}"#,
    r#"{"on_duplicate":"debounce","debounce_max_ms":1500}"#,
];

const TAG_KEYS: &[&str] = &["team.name", "team.name_2", "a.b.c", "z9.x", "Not A Key", "team"];

impl Chooser<'_> {
    /// One create, at times under an id that exists, or one that replaces or debounces.
    pub(super) fn create(&mut self) -> Call {
        let (dice, mut args) = (self.dice, self.creation());
        if dice.one_in(6) {
            let id = ExecutionId::from_parts(0, dice.ordered_uuid(self.now.0));
            self.model.lanes.insert(id, args.lane_id.clone());
            (args.execution_id, args.namespace) = (id, Namespace::new("sim"));
            (args.idempotency_key, args.policy_json) = (Some("changing".into()), Some(dice.pick(MODES).into()));
            args.execution_kind = if dice.one_in(8) { "other" } else { "work" }.into();
        }
        Call::CreateExecution(args)
    }

    /// Chooses the create of a group's root, and at times the cancel of that group.
    pub(super) fn grouping(&mut self) -> Vec<Call> {
        let mut args = self.creation();
        // The members of a group end in no fixed order, and stores may differ in it.
        let names = if self.profile.batches == Batches::Any { 2 } else { u64::from(u32::MAX) };
        let name = format!("org-{}", self.dice.below(names));
        let within_ms = self.dice.pick(&[300, 4000, 3_600_000]);
        args.policy_json = Some(format!(r#"{{"group":"{name}","start_within_ms":{within_ms}}}"#).into());
        let mut cancel = CancelGroup::new(name);
        cancel.namespace = Some(args.namespace.clone());
        cancel.wait_ms = None;
        [args.into()].into_iter().chain(self.dice.one_in(2).then(|| cancel.into())).collect()
    }

    /// Several in one call.
    pub(super) fn create_many(&mut self) -> Call {
        let count = self.dice.below(7);
        Call::CreateExecutions((0..count).map(|_| self.creation()).collect())
    }

    /// Returns creates whose order does not matter: they have ids of their own, no keys, and no tags for the log.
    pub fn creates_together(&mut self) -> Vec<Call> {
        let count = 2 + self.dice.below(5);
        let one = |_| {
            let args = arguments::create(self.dice, self.now, &self.profile.partitions);
            self.model.lanes.insert(args.execution_id, args.lane_id.clone());
            CreateExecution { idempotency_key: None, input_payload: self.bytes(), ..args }.into()
        };
        (0..count).map(one).collect()
    }

    pub(super) fn creation(&mut self) -> CreateExecution {
        let dice = self.dice;
        let mut args = arguments::create(dice, self.now, &self.profile.partitions);
        let brief = || Some(format!("brief-{}", dice.below(2)).into());
        if dice.one_in(15)
            && let Some(id) = dice.any(&self.model.known)
        {
            args.execution_id = id;
            args.idempotency_key = args.idempotency_key.and(brief());
        }
        args.lane_id = self.lane();
        if dice.one_in(4) {
            args.namespace = Namespace::new(dice.pick(&["Team", "Straße", "tenant b"]));
        }
        args.input_payload = self.bytes();
        args.payload_encoding = (dice.one_in(3)).then(|| dice.pick(TEXTS).into());
        args.priority = match dice.below(12) {
            0 => dice.pick(&[-7, -1]),
            1 => dice.pick(&[9001, 12_000]),
            2 => 9000,
            _ => dice.below(3) as i32,
        };
        args.execution_kind = dice.pick(&["work", "mail.send", "größe", "a b"]).into();
        args.creator_identity = dice.pick(TEXTS).into();
        args.tags = self.tags();
        if dice.one_in(4) {
            args.policy_json = Some(Bytes::from_static(dice.pick(POLICIES).as_bytes()));
        }
        if dice.one_in(6) {
            args.idempotency_key = brief();
            if dice.one_in(2) {
                args.policy_json = Some(BRIEF.into());
            }
        }
        if dice.one_in(12) {
            args.execution_deadline_at = Some(self.now.plus(dice.below(8000)));
        }
        match dice.below(90) {
            0 => args.execution_kind = "".into(),
            1 => args.creator_identity = NUL.into(),
            2 => args.payload_encoding = Some(NUL.into()),
            3 => args.idempotency_key = Some("".into()),
            4 => args.input_payload = Bytes::from(vec![b'x'; 1024 * 1024 + 1]),
            _ => {}
        }
        self.model.lanes.entry(args.execution_id).or_insert_with(|| args.lane_id.clone());
        args
    }

    fn tags(&self) -> BTreeMap<String, String> {
        let dice = self.dice;
        if !dice.one_in(3) {
            return BTreeMap::new();
        }
        (0..dice.below(4)).map(|_| (dice.pick(&TAG_KEYS[..4]).to_owned(), self.text())).collect()
    }

    /// The key of a tag, at times one that is refused.
    pub(super) fn tag_key(&self) -> String {
        self.dice.pick(TAG_KEYS).to_owned()
    }
}
