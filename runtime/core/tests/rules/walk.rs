//! Seeded random walks: thousands of commands over a few executions, by
//! workers that hold, lose and forge fences, while the clock jumps. After each
//! command the rules of every change are checked, and those that need the
//! whole history; in the end everything must be able to finish.

mod engine;
mod ledger;
mod waits;

use crate::fixture::World;
use crate::waits::fixture::K2;
use leasehold_core::command::flow::AdvanceFlow;
use leasehold_core::command::{
    AdmitOutcome, ApplyDueTimers, ClaimOutcome, Command, CommandSource, CreateExecution, CreateOutcome, FenceTriple,
    Operation, Reply, RunDeferred, Subject,
};
use leasehold_core::decision::Decision;
use leasehold_core::ids::ExecutionId;
use leasehold_core::index::{Queue, index_entries, next_due};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::{Execution, Record, RecordKey, Timer};
use leasehold_core::steps::NEVER;
use leasehold_core::wire::decode_request;
use leasehold_generators::arguments::{WORKERS, worker};
use leasehold_generators::{Batches, Call, Chooser, Dice, Model, Profile, ending};
use ledger::Ledger;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use waits::{History, SITUATIONS};

const SEEDS: u64 = 40;
const STEPS: usize = 1500;

#[test]
fn every_rule_holds_along_random_walks() {
    let mut ended = 0;
    let mut leases = 0;
    let mut refusals = 0;
    let mut effective = BTreeSet::new();
    let mut met = Vec::new();
    for seed in 0..SEEDS {
        let mut walk = Walk::new(seed);
        for step in 0..STEPS {
            walk.step(step);
        }
        met.append(&mut walk.history.met);
        walk.finish_everything();
        ended += walk.ledger.ends();
        leases += walk.ledger.leases();
        refusals += walk.refusals;
        effective.append(&mut walk.effective);
    }
    // Few walks leave a message stuck, so its timer need not fire.
    effective.remove("tend_mailbox");
    // The clock of a walk never steps, so nothing is rebased.
    let further = ["put_schedule", "change_schedule", "trigger_schedule", "backfill_schedule"];
    let timers = ["advance_flow", "advance_journal", "fire_schedule"];
    let expected =
        Command::NAMES.iter().copied().filter(|name| *name != "rebase").chain(further).chain(timers).collect();
    assert_eq!(effective, expected, "every operation had its effect somewhere");
    // A walk that goes nowhere would pass in silence.
    assert!(ended > 20 * SEEDS as usize, "{ended} ends");
    assert!(leases > 50 * SEEDS as usize, "{leases} leases");
    assert!(refusals > 50 * SEEDS as usize, "{refusals} refusals");
    for (situation, least) in SITUATIONS {
        let times = met.iter().filter(|one| *one == situation).count();
        assert!(times >= *least, "{situation} happened {times} times");
    }
}

#[test]
fn the_same_seed_gives_the_same_walk() {
    let run = || {
        let mut walk = Walk::new(7);
        (0..STEPS).for_each(|step| walk.step(step));
        let mut records: Vec<_> = walk.world.records.into_iter().collect();
        records.sort_by(|a, b| a.0.cmp(&b.0));
        records
    };
    assert_eq!(run(), run());
}

struct Walk {
    world: World,
    dice: Dice,
    model: Model,
    profile: Profile,
    history: History,
    /// The executions that have not ended.
    open: BTreeMap<ExecutionId, Arc<Execution>>,
    timers: BTreeMap<RecordKey, Arc<Timer>>,
    ledger: Ledger,
    refusals: usize,
    effective: BTreeSet<&'static str>,
}

impl Walk {
    fn new(seed: u64) -> Self {
        let mut world = World::keyed();
        let partitions = PartitionConfig { num_flow_partitions: 1, num_budget_partitions: 1, num_quota_partitions: 1 };
        world.partitions = partitions;
        // Its flows are so small that they seldom leave work for `advance_flow` unless change sets are too.
        if seed % 4 == 2 {
            world.limits.rows = 8;
        }
        Self {
            world,
            dice: Dice::new(seed),
            model: Model::default(),
            profile: Profile {
                partitions,
                waits: if seed.is_multiple_of(2) { 15 } else { 60 },
                flows: 0,
                large_flows: 0,
                reads: 0,
                population: 10,
                batches: Batches::Any,
                overrules: true,
            },
            history: History::default(),
            open: BTreeMap::new(),
            timers: BTreeMap::new(),
            ledger: Ledger::default(),
            refusals: 0,
            effective: BTreeSet::new(),
        }
    }

    fn step(&mut self, step: usize) {
        let open: Vec<_> = if self.dice.one_in(8) { self.open() } else { Vec::new() };
        if let Some(execution) = self.dice.any(&open) {
            self.promise();
            let command = engine::timer(&self.chooser(), &execution);
            if let Command::StoreRenewal(_) = command {
                self.world.promised_until = Some(self.world.now.plus(self.dice.below(60_000)));
            }
            self.perform(&command);
        }
        if self.dice.one_in(3) {
            self.fire();
        }
        for call in self.chooser().choose() {
            self.promise();
            self.call(call);
            self.let_time_pass();
        }
        self.world.promised_until = None;
        if step.is_multiple_of(16) {
            assert_eligible_order(&self.world);
            ledger::check_attempts(&self.world);
        }
    }

    /// Fires one of the stored timers that are due. Returns false if there is none.
    fn fire(&mut self) -> bool {
        let due: Vec<_> = self.timers.values().filter(|timer| timer.at <= self.world.now).cloned().collect();
        let Some(timer) = self.dice.any(&due) else { return false };
        let command: Command = decode_request(timer.command.bytes()).unwrap();
        self.effective.insert(command.name());
        self.perform(&RunDeferred::new(command, Some(timer)).into_command()).outcome.unwrap();
        true
    }

    fn chooser(&mut self) -> Chooser<'_> {
        Chooser { dice: &self.dice, model: &mut self.model, profile: self.profile, now: self.world.now }
    }

    /// Draws the jitter of the next command, and at times a renewal that was promised and not stored.
    fn promise(&mut self) {
        self.world.random = self.dice.below(1000) as f64 / 1000.0;
        self.world.promised_until = self.dice.one_in(12).then(|| self.world.now.plus(self.dice.below(50)));
    }

    /// Moves the clock a little, or far, or to the next due time or the millisecond before it.
    fn let_time_pass(&mut self) {
        match self.dice.below(24) {
            0..12 => {}
            12..21 => self.world.pass(self.dice.below(50)),
            21 | 22 => self.world.pass(self.dice.below(1000)),
            _ => {
                let dues = self.open().into_iter().flat_map(|execution| {
                    [next_due(&execution).map(|(at, _)| at), execution.lease.as_ref().map(|lease| lease.expires_at)]
                });
                if let Some(due) = dues.flatten().filter(|due| *due > self.world.now && *due < NEVER).min() {
                    self.world.now = due.minus(self.dice.below(2));
                }
            }
        }
    }

    fn call(&mut self, call: Call) {
        if let Call::RotateHmacSecret(args) = call {
            // A full ring refuses.
            if let Ok((Some(ring), _)) = self.world.keyring().rotate(&args.new_kid, K2, args.grace_ms, self.world.now) {
                self.world.install(ring);
                self.history.met.push("rotated");
            }
        } else if let Some(command) = engine::command(call, &self.chooser()) {
            self.perform(&command);
        }
    }

    fn perform(&mut self, command: &Command) -> Decision {
        let before = if let Subject::Execution(id) = command.subject() { self.find(id) } else { None };
        let decision = self.world.decide(command);
        self.refusals += usize::from(decision.outcome.is_err());
        if decision.outcome.is_ok() && !decision.changes.is_empty() && !matches!(command, Command::RunDeferred(_)) {
            self.effective.insert(command.name());
        }
        self.assert_fenced(command, before.as_deref(), &decision);
        self.ledger.observe(command, before.as_deref(), &decision, self.world.now);
        if let Some(before) = &before {
            self.history.observe(command, before, &decision, &self.world);
        }
        self.world.apply(&decision.changes);
        for change in &decision.changes.changes {
            self.timers.remove(&change.key);
            match &change.new {
                Some(Record::Execution(new)) if new.vector().is_terminal() => _ = self.open.remove(&new.id),
                Some(Record::Execution(new)) => _ = self.open.insert(new.id, new.clone()),
                new => self.timers.extend(new.as_ref().and_then(Record::named).map(|new| (change.key.clone(), new))),
            }
        }
        engine::learn(&mut self.model, &decision.changes);
        if let Command::ApplyDueTimers(settle) = command {
            let left = self.world.find_waits(settle.execution_id).and_then(|waits| waits.due_at());
            assert!(left.is_none_or(|at| at > self.world.now), "{left:?} is still due");
        }
        assert_derived(&decision);
        self.assert_repeatable(command, &decision);
        decision
    }

    fn find(&self, id: ExecutionId) -> Option<Arc<Execution>> {
        let record = self.world.records.get(&RecordKey::Execution(id.uuid()));
        record.and_then(Record::as_execution).cloned().filter(|execution| execution.id == id)
    }

    /// Whoever does not hold the live lease changes nothing by a call that
    /// needs it; a lapsed lease may be marked, and cancelled by its holder.
    fn assert_fenced(&self, command: &Command, before: Option<&Execution>, decision: &Decision) {
        let Some((fence, source)) = fence_of(command) else { return };
        if source == CommandSource::OperatorOverride && fence == FenceTriple::NONE || decision.changes.is_empty() {
            return;
        }
        if decision.outcome.is_err() {
            return;
        }
        if matches!(command, Command::AppendSteps(args) if args.write.linger_ms.is_some())
            && let Some(ended) = before.filter(|execution| execution.lingers_until().unwrap().is_some())
        {
            let last = ended.attempt.as_ref().unwrap();
            return assert_eq!((fence.lease_id, fence.lease_epoch), (Some(last.lease_id), Some(ended.lease_epoch)));
        }
        let lease = before.and_then(|execution| execution.lease.as_ref()).expect("a lease was held");
        assert_eq!(fence, lease.fence().into(), "{command:?}");
        let until = self.world.promised_until.map_or(lease.expires_at, |at| at.max(lease.expires_at));
        assert!(self.world.now < until || matches!(command, Command::CancelExecution(_)), "{command:?}");
    }

    /// A repeat at once leaves the state of one application. Renewals and
    /// progress only write the same once more.
    fn assert_repeatable(&self, command: &Command, first: &Decision) {
        if first.changes.is_empty() || !is_repeatable(command, first) {
            return;
        }
        let repeat = self.world.decide(command);
        if matches!(command, Command::Suspend(args) if args.idempotency_key.is_some()) && first.outcome.is_ok() {
            assert_eq!(repeat.outcome, first.outcome);
        }
        if matches!(command, Command::RenewLease(_) | Command::UpdateProgress(_)) {
            for change in &repeat.changes.changes {
                assert_eq!(change.old, change.new, "{command:?}");
            }
            return;
        }
        if let Command::Admit(_) = command {
            // Its entry is gone already, and a refusal is told again.
            assert!(repeat.changes.changes.is_empty() && repeat.changes.blobs.is_empty(), "{command:?}");
            return;
        }
        assert!(repeat.changes.is_empty(), "{command:?} did {:#?}\nand again {:#?}", first.changes, repeat.changes);
    }

    /// Whatever state the walk left, capable workers bring it to its end.
    fn finish_everything(&mut self) {
        for _ in 0..40 {
            while self.fire() {}
            let open: Vec<_> = self.open().iter().map(|execution| execution.id).collect();
            if open.is_empty() && self.timers.is_empty() {
                self.world.records.values().filter_map(Record::as_execution).for_each(|one| self.world.audit(one.id));
                return self.ledger.check_ends(&self.world);
            }
            for id in open {
                self.push(id);
            }
            self.world.pass(100_000_000);
        }
        panic!("still open: {:#?}", self.open());
    }

    fn open(&self) -> Vec<Arc<Execution>> {
        self.open.values().cloned().collect()
    }

    fn push(&mut self, id: ExecutionId) {
        self.perform(&ApplyDueTimers { execution_id: id, holder_gone: None }.into_command());
        // The partition does this for the flow of a schedule.
        if let Some(flow_id) = self.world.execution(id).flow_id.filter(|flow| self.world.summary(*flow).work_left) {
            self.perform(&AdvanceFlow { flow_id }.into_command());
        }
        if let Some(call) = ending::release(&self.model, &self.world.execution(id)) {
            self.call(call);
        }
        let decision = self.perform(&engine::claim(&self.dice, id, worker(WORKERS - 1), 1000));
        if let Ok(Reply::Claim(ClaimOutcome::Claimed(claimed))) = decision.outcome {
            let complete = crate::situation::complete_args(id, claimed.fence().into());
            assert!(self.perform(&complete.into_command()).outcome.is_ok());
        }
    }
}

/// Returns false for a command that counts anew each time, and for a timer, which may have set itself again.
fn is_repeatable(command: &Command, first: &Decision) -> bool {
    let is_absorbed = matches!(
        first.outcome,
        Ok(Reply::CreateExecution(CreateOutcome::Duplicate { .. })
            | Reply::Admit(AdmitOutcome::Admitted(CreateOutcome::Duplicate { .. })))
    );
    match command {
        Command::AppendFrame(args) => args.sequence.is_some(),
        Command::SendMessage(args) => args.idempotency_key.is_some(),
        Command::CreateExecution(args) => !(is_absorbed && args.changes_holder()),
        Command::Admit(args) => !(is_absorbed && args.create().is_ok_and(CreateExecution::changes_holder)),
        Command::RunDeferred(_) => false,
        _ => true,
    }
}

/// The fence a call proves itself by, where it needs one.
fn fence_of(command: &Command) -> Option<(FenceTriple, CommandSource)> {
    let holder = CommandSource::LeaseHolder;
    match command {
        Command::RenewLease(args) => Some((args.fence, holder)),
        Command::UpdateProgress(args) => Some((args.fence, holder)),
        Command::CompleteExecution(args) => Some((args.fence, args.source.clone())),
        Command::FailExecution(args) => Some((args.fence, args.source.clone())),
        Command::Delay(args) => Some((args.fence, args.source.clone())),
        Command::WaitChildren(args) => Some((args.fence, args.source.clone())),
        Command::Suspend(args) => Some((args.fence, holder)),
        Command::AppendSteps(args) => Some((args.write.fence.into(), holder)),
        Command::FinishMessages(args) => Some((args.fence.into(), holder)),
        Command::AwaitHandler(args) => Some((args.call.fence.into(), holder)),
        Command::CreateWaitpoint(args) => Some((args.fence, holder)),
        Command::CancelExecution(args) if args.source.is_worker() => Some((args.fence, holder)),
        _ => None,
    }
}

/// By score is by priority, highest first, then by age, lane by lane.
fn assert_eligible_order(world: &World) {
    let mut ready: Vec<_> = world
        .records
        .values()
        .filter_map(Record::as_execution)
        .filter_map(|execution| match index_entries(execution).queue {
            // A message ranks by the time at which it became the front.
            Queue::Ready { rank } if execution.is_message() => Some((rank, execution.priority, execution.ranked_at())),
            Queue::Ready { rank } => Some((rank, execution.priority, execution.spec.created_at)),
            _ => None,
        })
        .collect();
    ready.sort_unstable();
    let by_meaning = |entry: &(i64, i32, leasehold_core::time::TimestampMs)| (std::cmp::Reverse(entry.1), entry.2);
    assert!(ready.is_sorted_by_key(by_meaning), "{ready:?}");
}

/// Asserts that a record's derived data and stored form agree with the record.
fn assert_derived(decision: &Decision) {
    for change in &decision.changes.changes {
        let Some(Record::Execution(execution)) = &change.new else { continue };
        let entries = index_entries(execution);
        if execution.vector().is_terminal() {
            assert_eq!((entries.due_at, entries.held_by, entries.queue.name()), (None, None, "terminal"));
            assert_eq!(execution.grant, None);
        }
        let bytes = leasehold_core::codec::encode(&**execution).unwrap();
        assert_eq!(leasehold_core::codec::decode::<Execution>(&bytes).unwrap(), **execution);
    }
    for event in &decision.changes.events {
        let bytes = leasehold_core::codec::encode(event).unwrap();
        assert_eq!(leasehold_core::codec::decode::<leasehold_core::log::LogEntry>(&bytes).unwrap(), *event);
    }
}
