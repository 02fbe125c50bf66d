//! Sends the same seeded calls over HTTP to a cluster and to a lone older node in memory, and compares the answers.
//!
//! The calls are those that [`leasehold_generators`] draws, without the ones whose answer depends on a real clock or on a
//! race. Policies are removed, leases last an hour, and all dates lie a day ahead. Generated ids are compared by
//! their order of appearance. Times are not compared, and waitpoint tokens never appear in the text.
//! After each call, both sides wait for its delayed effects on budgets ([`Waiters`]).

use super::waiters::Waiters;
use crate::Fallible;
use crate::report::line;
use crate::rig::nodes::{Nodes, Seat};
use crate::rig::time;
use leasehold_client::HttpEngine;
use leasehold_contract::{CreateExecution, IssueGrantAndClaim, SeedHmacSecret, Suspension};
use leasehold_core::command::DEFAULT_SIGNAL_DEDUP_TTL_MS;
use leasehold_core::error::EngineError;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;
use leasehold_core::token::SecretHex;
use leasehold_generators::{Batches, Call, Chooser, Dice, Model, Profile, Reply, State};
use leasehold_tests::differential::answer::describe;
use leasehold_tests::differential::transcript::{Transcript, compare};
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;

const REPORT_EVERY: Duration = Duration::from_secs(30);

/// The digits of a time in milliseconds.
const TIME_DIGITS: usize = 13;

/// Parts of validation errors that are worded differently in the older release: the current text, then the older one.
const REWORDED: &[(&str, &str)] = &[];

/// The operations that are sent as they are drawn.
const AS_DRAWN: &[&str] = &[
    "add_execution_to_flow",
    "apply_dependency_to_child",
    "cancel",
    "cancel_execution",
    "change_priority",
    "close_waitpoint",
    "complete",
    "complete_execution",
    "create_flow",
    "create_quota_policy",
    "delete_budget",
    "delete_quota_policy",
    "describe_edge",
    "describe_execution",
    "describe_flow",
    "evaluate_flow_eligibility",
    "fail",
    "get_budget_status",
    "get_execution_result",
    "get_execution_tag",
    "get_flow_tag",
    "hold_execution",
    "list_attempts",
    "list_budgets",
    "list_edges",
    "list_flow_members",
    "list_quota_policies",
    "observe_signals",
    "progress",
    "read_budget_usage_and_limits",
    "read_execution_context",
    "read_execution_state",
    "read_quota_policy_limits",
    "read_total_attempt_count",
    "record_spend",
    "release_budget",
    "release_hold",
    "renew",
    "replay_execution",
    "report_usage",
    "report_usage_admin",
    "reset_budget",
    "set_edge_group_policy",
    "set_execution_tag",
    "set_flow_tag",
    "settle_budget",
    "stage_dependency_edge",
    "update_budget",
    "update_quota_policy",
    "wait_children",
];

/// The program as one of the two engines runs it.
struct Side {
    tag: BackendTag,
    seed: u64,
    model: Model,
    drawn: VecDeque<Call>,
    lanes: BTreeMap<ExecutionId, LaneId>,
    transcript: Transcript,
    waiters: Waiters,
}

impl Side {
    fn new(tag: BackendTag, seed: u64) -> Self {
        let (model, transcript) = (Model::default(), Transcript::default());
        Self {
            tag,
            seed,
            model,
            drawn: VecDeque::new(),
            lanes: BTreeMap::new(),
            transcript,
            waiters: Waiters::default(),
        }
    }

    fn next(&mut self, profile: Profile, now: TimestampMs) -> Call {
        loop {
            if let Some(call) = self.drawn.pop_front().and_then(|call| self.timeless(call)) {
                return call;
            }
            if !self.drawn.is_empty() {
                continue;
            }
            let dice = Dice::new(self.seed);
            self.seed = dice.number();
            let mut chooser = Chooser { dice: &dice, model: &mut self.model, profile, now };
            self.drawn.extend(chooser.choose());
            // Claims name their execution, because a poll may take any.
            if !self.lanes.is_empty() && dice.one_in(5) {
                let execution_id = chooser.mostly(State::Eligible);
                let claim = |lane_id: &LaneId| IssueGrantAndClaim {
                    execution_id,
                    lane_id: lane_id.clone(),
                    lease_id: dice.uuid().into(),
                    attempt_id: dice.uuid().into(),
                    lease_duration_ms: HOUR_MS,
                };
                self.drawn.extend(self.lanes.get(&execution_id).map(|lane| Call::from(claim(lane))));
            }
        }
    }

    /// Removes what depends on time from a call. Returns `None` if that is not possible.
    fn timeless(&mut self, mut call: Call) -> Option<Call> {
        let mut plain = |create: &mut CreateExecution| {
            create.policy_json = None;
            self.lanes.entry(create.execution_id).or_insert_with(|| create.lane_id.clone());
        };
        match &mut call {
            Call::CreateExecution(create) => plain(create),
            Call::CreateExecutions(all) => all.iter_mut().for_each(plain),
            Call::SubmitFlow(flow) => flow.0.nodes.iter_mut().for_each(|node| plain(&mut node.execution)),
            Call::IssueGrantAndClaim(claim) => claim.lease_duration_ms = HOUR_MS,
            Call::CreateWaitpoint(_, _, expires_in_ms) => *expires_in_ms = HOUR_MS,
            Call::CreateBudget(budget) => budget.reset_interval_ms = 0,
            Call::ReserveBudget(reservation) => reservation.ttl_ms = Some(HOUR_MS),
            Call::Suspend(_, args) => args.resume_policy.resume_delay_ms = None,
            Call::DeliverSignal(signal) => {
                (signal.resume_delay_ms, signal.dedup_ttl_ms) = (0, DEFAULT_SIGNAL_DEDUP_TTL_MS);
            }
            other if AS_DRAWN.contains(&other.name()) => {}
            _ => return None,
        }
        // A spoilt handle names a store, and the two sides have different ones.
        Some(call).filter(|call| call.held().is_none_or(|held| !held.is_spoilt()))
    }

    async fn run(&mut self, call: Call, engine: &HttpEngine) -> Fallible {
        let result = match call.clone().run(engine).await {
            Ok(Reply::CreateExecutions(all)) => {
                Ok(Reply::CreateExecutions(all.into_iter().map(|one| one.map_err(with_older_wording)).collect()))
            }
            other => other.map_err(with_older_wording),
        };
        let text = format!("{} -> {}", call.name(), describe(&result, self.tag));
        self.transcript.note(Some(self.transcript.lines.len()), &without_times(&text));
        *self.transcript.calls.entry(call.name()).or_default() += 1;
        if result.is_ok() {
            *self.transcript.granted.entry(call.name()).or_default() += 1;
            self.waiters.watch(&call);
        }
        self.model.learn(&call, &result, self.tag);

        let caught_up = self.waiters.catch_up(engine).await;
        caught_up.map_err(|error| format!("after {} on the {:?} store: {error}", call.name(), self.tag).into())
    }
}

/// Restores the older release's wording in a validation error, so that the whole message can be compared.
fn with_older_wording(error: EngineError) -> EngineError {
    let EngineError::Validation { kind, detail } = error.root() else { return error };
    let older = REWORDED.iter().fold(detail.clone(), |text, (new, old)| text.replace(new, old));
    if older == *detail { error } else { EngineError::validation(*kind, older) }
}

fn without_times(text: &str) -> String {
    let is_time = |word: &str| word.len() == TIME_DIGITS && word.bytes().all(|byte| byte.is_ascii_digit());
    let pieces = text.split_inclusive(|one: char| !one.is_ascii_alphanumeric());
    let mut plain = String::with_capacity(text.len());
    for piece in pieces {
        let word = piece.trim_end_matches(|one: char| !one.is_ascii_alphanumeric());
        plain.extend(if is_time(word) { ["time", &piece[word.len()..]] } else { [piece, ""] });
    }
    plain
}

/// One program that goes on over several passes.
pub(super) struct Comparison {
    lone: Seat,
    reference: Side,
    cluster: Side,
    profile: Profile,
    now: TimestampMs,
}

impl Comparison {
    /// Starts the lone node from the older program, whose rules hold until the switch.
    pub async fn start(program: &Path, nodes: &Nodes, seed: u64) -> Fallible<Self> {
        let mut lone = Seat::new(program, nodes.config, vec![("STORE__KIND", "memory".to_owned())]);
        lone.start().await?;
        // Otherwise the load's waits would give keys to partitions of the cluster only, which changes refusals.
        for seat in [&lone, &nodes.seats[0]] {
            let key = SeedHmacSecret { kid: "test".to_owned(), secret_hex: SecretHex::new("5a".repeat(32)) };
            seat.engine()?.seed_waitpoint_hmac_secret(key).await?;
        }
        Ok(Self {
            lone,
            reference: Side::new(BackendTag::Memory, seed),
            cluster: Side::new(nodes.store.tag(), seed),
            profile: profile(nodes.config),
            now: time::wall().plus(24 * HOUR_MS),
        })
    }

    /// Sends calls to all seats in turn. Returns the seat and the partition of each command.
    pub async fn pass(&mut self, nodes: &Nodes, calls: usize) -> Fallible<Vec<(usize, Partition)>> {
        let engines: Vec<_> = nodes.seats.iter().map(Seat::engine).collect::<Fallible<_>>()?;
        let lone = self.lone.engine()?;
        let mut commands = Vec::new();
        let mut last_report = time::now();

        for (sent, seat) in (0..engines.len()).cycle().take(calls).enumerate() {
            // The calls run one at a time. Behind a load that saturates a node, a silent pass would look like a hang.
            if time::since(last_report) > REPORT_EVERY {
                line(&format!("compared {sent} of {calls} calls so far; on a slow machine, lower --rate"));
                last_report = time::now();
            }

            let (expected, call) =
                (self.reference.next(self.profile, self.now), self.cluster.next(self.profile, self.now));
            commands.extend(call.command().map(|command| (seat, command.subject().partition(&nodes.config))));
            tokio::try_join!(self.reference.run(expected, &lone), self.cluster.run(call, &engines[seat]))?;
        }
        match compare(&self.reference.transcript, &self.cluster.transcript) {
            Some(difference) => Err(format!("the cluster answers unlike a lone node at {difference}").into()),
            None => Ok(commands),
        }
    }

    /// Describes the calls so far.
    pub fn summary(&self) -> String {
        let Transcript { lines, calls, granted, .. } = &self.cluster.transcript;
        let succeeded: u64 = granted.values().sum();
        format!("{} calls of {} operations answered alike, {succeeded} without a refusal", lines.len(), calls.len())
    }
}

const fn profile(partitions: PartitionConfig) -> Profile {
    Profile {
        partitions,
        waits: 24,
        flows: 20,
        // Their cascades go on after the answer.
        large_flows: 0,
        reads: 7,
        population: usize::MAX,
        batches: Batches::Never,
        overrules: true,
    }
}
