//! Loads the records of a command, decides it and holds the answer until it is durable.
//!
//! The actor never awaits the store. So a command whose records are not cached requests their load, and is
//! [parked](crate::write::partition::parked) in memory until the load ends. A rule that panics fails only its own
//! command and stages nothing.
//!
//! Commits are numbered, and `commit.durable` is the last one that the store has confirmed. After a commit has failed
//! because of one command, its commands are retried [one at a time](super::isolation), so that only that one fails. A
//! response that waits for no commit is sent only while the node's own lease in the store is valid.

use super::release::{Release, answer};
use crate::env::store_error;
use crate::supervision::Role;
use crate::write::failover;
use crate::write::partition::leases::table::MemoryRenewal;
use crate::write::partition::parked::{Parked, Tried};
use crate::write::partition::scanners::scans::RETRY_PAUSE;
use crate::write::partition::state::State;
use crate::write::partition::{PartitionMsg, Submit, Watcher};
use leasehold_backend::{Loaded, StoreResult, Wanted};
use leasehold_contract::EngineResult;
use leasehold_core::command::{self, Command, Operation, Renewed, Reply, Subject, Verdict};
use leasehold_core::decision::{Context, Decision};
use leasehold_core::error::{BugKind, EngineError};
use leasehold_core::record::{BlobKey, Record, RecordKey, WaitKey};
use leasehold_core::time::TimestampMs;
use leasehold_core::view::{Need, Source};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use uuid::Uuid;

impl State {
    /// Accepts a command. While the commands of a failed commit are retried in isolation, it queues behind them.
    pub(crate) fn accept(&mut self, submit: Submit) {
        if self.commit.isolation.is_active() {
            self.commit.isolation.push(submit);
        } else {
            self.begin(submit);
        }
    }

    /// Decides a command, or parks it until its records are here.
    fn begin(&mut self, submit: Submit) {
        // Freshly generated ids cannot be in the store, so they need no load.
        if submit.minted {
            for key in submit.command.minted() {
                self.generation.cache.absent(key);
            }
        }

        // Once a commit reaches its size limit, all commands but renewals wait until it is durable.
        let awaits_room = self.generation.full_commit.is_some() && !matches!(submit.command, Command::RenewLease(_));
        if !self.serves() || awaits_room || self.want(&submit.command.keys()) {
            self.parked.push_back(Parked::Command(Box::new(submit)));
        } else {
            self.decide_and_hold(submit);
        }
    }

    /// Requests the records that are not cached. Returns true if any is missing.
    pub(crate) fn want(&mut self, keys: &[RecordKey]) -> bool {
        let mut missing = false;
        for key in keys {
            if !self.generation.cache.knows(key) {
                missing = true;
                self.generation.loads.want(key);
            }
        }
        missing
    }

    /// Requests the records and blobs that a rule needed but did not find in the cache.
    fn want_all(&mut self, needs: Vec<Need>) {
        for need in needs {
            match need {
                Need::Record(key) => {
                    self.want(&[key]);
                }
                Need::Blob(key) => self.generation.loads.want_blob(key),
            }
        }
    }

    /// Starts loading the requested records, unless a load is running. Requests made meanwhile share the next load.
    pub(crate) fn load_wanted(&mut self) {
        if !self.serves() {
            return;
        }
        let Some((keys, blobs)) = self.generation.loads.begin(&self.env) else { return };
        let myself = self.myself.clone();
        let generation = self.generation.number;
        let wanted = Wanted::new(self.partition, keys, blobs);
        let done = Box::new(move |Wanted { partition, keys, blobs, .. }: Wanted, result: StoreResult<Loaded>| {
            if myself.cast(PartitionMsg::Loaded { keys, blobs, result, generation }).is_err() {
                tracing::debug!(%partition, "a load finished after the partition's actor had stopped");
            }
        });

        if !self.generation.loads.must_pause() {
            return self.env.load(wanted, done);
        }
        // Pause to avoid a busy loop: claims and flows retry immediately, and a store that is down may fail
        // immediately.
        let env = self.env.clone();
        let pause = self.env.clock.sleep(RETRY_PAUSE);
        self.generation.tasks.spawn(Role::Scan, async move {
            pause.await;
            env.load(wanted, done);
        });
    }

    /// Caches the result of a load and resumes parked work. If the load failed, the waiting callers get the error.
    pub(crate) fn loaded(&mut self, keys: Vec<RecordKey>, blobs: Vec<BlobKey>, result: StoreResult<Loaded>) {
        self.generation.loads.end(result.is_ok());
        match result {
            Ok(loaded) => {
                for (key, record) in keys.into_iter().zip(loaded.records) {
                    self.generation.cache.loaded(key.clone(), record);
                    // If this is a lane's record, apply whether the lane may hand out work.
                    self.note_lane(&key);
                }
                for (key, blob) in blobs.into_iter().zip(loaded.blobs) {
                    self.generation.cache.loaded_blob(key, blob);
                }
                // Deferred flow work may have been waiting for this load.
                self.generation.flows.loaded();
                self.run_parked();
            }
            Err(error) => {
                self.env.store_health.note(&error);
                // Pause the shifting of timers after a clock jump, which also needs the store.
                self.scanners.rebasing.stall(true);
                let error = store_error::engine_error("load", self.env.backend.tag(), error);
                self.fail_parked(&error);
            }
        }
    }

    /// Runs parked work in order. Work that still cannot run is parked again.
    pub(crate) fn run_parked(&mut self) {
        self.generation.loads.end_partial_decisions();
        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Command(submit) => self.begin(*submit),
                Parked::Claim(request, sink, candidates) => self.claim_candidates(request, sink, candidates),
                Parked::Due(ids) => self.settle_all(ids),
                Parked::Internal(command) => self.run_internal(*command),
                Parked::ClaimedBefore(request, reply_to) => self.claimed_before(request, reply_to),
                Parked::Watch(id, reply_to) => self.watch(id, reply_to),
            }
        }
    }

    /// Fails the callers that wait for a load which has failed.
    fn fail_parked(&mut self, error: &EngineError) {
        self.generation.loads.end_partial_decisions();
        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Command(submit) => answer(*submit, Err(error.clone())),
                Parked::Claim(_, sink, candidates) => {
                    self.generation.ready.unreserve(&candidates, &self.generation.cache);
                    sink(Err(error.clone()));
                }
                Parked::Due(ids) => {
                    for id in ids {
                        // Unmark the timers, so that the next tick fires them again.
                        self.generation.timers.end_settling(id);
                    }
                }
                // Retry after the next successful load.
                Parked::Internal(command) => self.parked.push_back(Parked::Internal(command)),
                Parked::ClaimedBefore(request, reply_to) => self.claimed_before(request, reply_to),
                Parked::Watch(_, reply_to) => drop(reply_to.send(Err(error.clone()))),
            }
        }

        // A failed load also ends the wait of deferred flow work, so that it can retry.
        self.generation.flows.loaded();
        // If the isolated command was waiting for records, it has just failed. Let the next one start.
        self.commit.isolation.answered(None);
    }

    /// Decides a command whose records are cached, and holds the response until it is durable.
    fn decide_and_hold(&mut self, submit: Submit) {
        if self.env.clock.monotonic() > submit.deadline {
            self.isolated_command_decided(0);
            let elapsed_ms = u64::try_from(self.env.options.command_deadline.as_millis()).unwrap_or(u64::MAX);
            let op = submit.command.name();
            answer(submit, Err(EngineError::Timeout { op, elapsed_ms }));
            return;
        }

        // Drop posts whose sender has stopped waiting. A failover of the store may have lost the commit that sent them,
        // and the sender retries if they still exist.
        if matches!(submit.command, Command::ReceivePosts(_)) && submit.port.is_closed() {
            return self.isolated_command_decided(0);
        }

        // The router checks this too, but the store may have filled up since.
        if submit.command.grows() && self.env.backend.is_full() {
            self.isolated_command_decided(0);
            answer(submit, Err(store_error::full()));
            return;
        }

        if let Some((renewed, commit)) = self.renew_from_memory(&submit.command) {
            self.isolated_command_decided(commit);
            self.hold(submit, Ok(renewed), commit);
            return;
        }

        // A command that issues waitpoint tokens needs a signing key.
        if submit.command.mints() {
            self.ensure_key();
        }
        let Tried::Decided(outcome, commit) = self.decide_submitted(&submit) else {
            self.parked.push_back(Parked::Command(Box::new(submit)));
            return;
        };
        self.isolated_command_decided(commit);

        // An answer that waits for no commit rests on memory alone. Without the node's lease, another owner may have
        // changed the records since.
        let uncertain = commit <= self.commit.durable && !self.node_lease.holds();
        self.hold(submit, if uncertain { Err(self.unavailable()) } else { outcome }, commit);
    }

    /// Decides a caller's command. If it delivers an intent, its changes commit only while the store still has the
    /// sender's commit (the *cause*).
    fn decide_submitted(&mut self, submit: &Submit) -> Tried {
        let Some(cause) = &submit.cause else { return self.decide(&submit.command) };
        self.commit.slot.set_cause(Some(**cause));
        let tried = self.decide(&submit.command);
        self.commit.slot.set_cause(None);
        tried
    }

    /// Notes that the isolated command, if any, is decided. The next one starts once `commit` is durable.
    /// A `commit` of 0 means that there is nothing to wait for.
    fn isolated_command_decided(&mut self, commit: u64) {
        self.commit.isolation.answered((commit > self.commit.durable).then_some(commit));
    }

    /// Sends a response once `commit` is durable.
    fn hold(&mut self, submit: Submit, outcome: EngineResult<Reply>, commit: u64) {
        self.commit.metrics.answer(&submit, outcome.as_ref(), (commit > self.commit.durable).then_some(commit));
        if commit <= self.commit.durable {
            answer(submit, outcome);
        } else {
            self.commit.waiting.add(commit, Release::Answer { submit: Box::new(submit), outcome });
        }
    }

    /// Decides a command and stages its changes, after applying any clock step, grace period or timeout that is due. If
    /// records are missing, it requests them and leaves the command undecided.
    pub(crate) fn decide(&mut self, command: &Command) -> Tried {
        let moment = self.moment();
        // Each call returns false only if records are missing. A grace period defers the timeout, so it comes first.
        if !self.rebase_for(command, &moment)
            || !self.grant_grace_for(command, moment.now)
            || !self.time_out_for(command, moment.now)
        {
            return Tried::Missing;
        }

        // Background commands draw no random number, so that their timing cannot change the numbers that callers get.
        // They address a whole partition. So does `TakeGuard`, but it comes from a caller of `check_admission`.
        let needs_random =
            matches!(command, Command::TakeGuard(_)) || !matches!(command.subject(), Subject::Partition(_));
        self.decide_at(command, moment.now, if needs_random { self.env.entropy.unit() } else { 0.0 })
    }

    /// Decides and stages at a given time. `random` is between 0 and 1, and rules use it for jitter.
    pub(crate) fn decide_at(&mut self, command: &Command, now: TimestampMs, random: f64) -> Tried {
        let (changes, outcome, touched) = match self.verdict(command, now, random) {
            Ok(Verdict::Decided(decision)) => {
                #[cfg(any(test, feature = "chaos"))]
                self.env.observe(|| {
                    crate::env::observer::Observation::Decided(self.node, self.partition, self.commit.slot.epoch())
                });
                #[cfg(any(test, feature = "chaos"))]
                if let Some(audit) = &self.env.auditor {
                    audit(command, &decision, now);
                }
                let Decision { changes, outcome, touched } = decision;
                (changes, outcome, touched)
            }
            Ok(Verdict::Needs(needs)) => {
                self.load_for_decision(needs);
                return Tried::Missing;
            }
            Err(_) => {
                tracing::error!(
                    partition = %self.partition,
                    op = command.name(),
                    "the engine panicked while processing a command; the command failed and changed nothing. Please \
                     report this bug"
                );
                return Tried::Decided(Err(EngineError::bug(BugKind::Panic, command.name())), self.commit.durable);
            }
        };

        // Reject new work for other partitions while too much of it is still undelivered.
        if let Err(full) = self.generation.work.outbox.check_room(command, &changes) {
            return Tried::Decided(Err(full), self.commit.durable);
        }

        // Even a rejection or a read must wait for the staged changes that it has seen.
        let mut commit = self.generation.cache.staged_in(&touched);
        if !changes.is_empty() || failover::needs_commit(&self.env, command) {
            commit = commit.max(self.stage(changes, now));
        }
        Tried::Decided(outcome, commit)
    }

    /// Requests the records that a command will need, without staging anything.
    pub(crate) fn look_ahead(&mut self, command: &Command) {
        let now = self.env.time.now();
        // A panic is reported later, when the command is actually decided.
        if let Ok(Verdict::Needs(needs)) = self.verdict(command, now, 0.0) {
            self.load_for_decision(needs);
        }
    }

    /// Runs the command's rule on the cached records, catching a panic.
    fn verdict(&self, command: &Command, now: TimestampMs, random: f64) -> std::thread::Result<Verdict> {
        // The rule must see a lease's confirmed expiry, which may be later than the stored one.
        let promised_until = match command.subject() {
            Subject::Execution(id) => self.generation.leases.promised_until(id.uuid()),
            Subject::Flow(_) | Subject::Partition(_) => None,
        };
        let context = Context { now, random, promised_until };

        let cache = &self.generation.cache;
        let limits = self.env.options.step_limits;
        std::panic::catch_unwind(AssertUnwindSafe(|| command::decide_within(command, cache, &context, limits)))
    }

    /// Requests the records that a decision lacks, and pauses eviction so that those it has read stay cached.
    fn load_for_decision(&mut self, needs: Vec<Need>) {
        self.want_all(needs);
        self.generation.loads.begin_partial_decision();
    }

    /// Runs a command that the partition issued itself, or parks it until its records are loaded.
    pub(crate) fn run_internal(&mut self, command: Command) {
        match self.decide(&command) {
            Tried::Decided(Ok(_), _) => {
                if let Command::HoldBack(held) = &command {
                    // If this command had to wait for records, claims have skipped the refused execution meanwhile. It
                    // is blocked now, so claims must be able to choose it as soon as its limit wakes it.
                    self.end_cooldown(held.execution_id.uuid());
                }
            }
            Tried::Decided(Err(error), _) => {
                let op = command.name();
                tracing::error!(partition = %self.partition, op, %error, "an internal command of a partition failed");
            }
            Tried::Missing => self.parked.push_back(Parked::Internal(Box::new(command))),
        }
    }

    /// Creates the partition's first key for signing waitpoint tokens, if it has none.
    fn ensure_key(&mut self) {
        // `Some(None)` means that the record is known not to exist.
        if !matches!(self.generation.cache.find(&WaitKey::Keyring.into()), Some(None)) {
            return;
        }
        if let Some(seed) = self.env.options.waitpoint_key.seed(self.partition.index, self.env.entropy.as_ref()) {
            tracing::debug!(
                partition = %self.partition,
                kid = seed.kid,
                "creating the partition's first waitpoint key"
            );
            self.run_internal(seed.into_command());
        }
    }

    /// Renews a lease without a commit, if possible. This requires a valid node lease. Returns the reply, and the
    /// commit that stores the expiry on which the renewal is based.
    fn renew_from_memory(&mut self, command: &Command) -> Option<(Reply, u64)> {
        let Command::RenewLease(args) = command else { return None };
        let fence = args.fence.shape().ok().flatten()?;
        let id = args.execution_id.uuid();
        let execution = self.generation.cache.execution(id)?;
        let same = execution.id == args.execution_id && execution.current_attempt_index() == args.attempt_index;
        if !same || !self.node_lease.holds() {
            return None;
        }

        let moment = self.moment();
        // Use the normal path if a jump of the clock cannot be applied yet, or if this renewal times the attempt out.
        if !self.rebase_for(command, &moment) || self.triggered_timeout(command, moment.now).is_some() {
            return None;
        }

        match self.generation.leases.renew(id, &fence, args.lease_ttl_ms, moment.now) {
            MemoryRenewal::Promised(expires_at) => Some((
                Reply::RenewLease(Renewed { expires_at, lease_epoch: fence.lease_epoch }),
                self.generation.leases.get(id)?.stored_in,
            )),
            MemoryRenewal::MustCommit => None,
        }
    }

    /// Parks the work of a failed commit ahead of everything that arrived later.
    pub(crate) fn retry_together(&mut self, parked: Vec<Parked>) {
        for parked in parked.into_iter().rev() {
            self.parked.push_front(parked);
        }
    }

    /// Starts the next isolated command, once the previous one has finished.
    pub(crate) fn run_alone(&mut self) {
        while self.serves()
            && let Some(submit) = self.commit.isolation.begin_next()
        {
            self.begin(submit);
        }
    }

    /// Replies when an execution has ended and that is durable, which may be immediately.
    pub(crate) fn watch(&mut self, id: Uuid, reply_to: Watcher) {
        let key = RecordKey::Execution(id);
        if !self.serves() || self.want(std::slice::from_ref(&key)) {
            self.parked.push_back(Parked::Watch(id, reply_to));
            return;
        }

        let staged_in = self.generation.cache.staged_in(std::slice::from_ref(&key));
        match self.generation.cache.find(&key).flatten().as_ref().and_then(Record::as_execution) {
            None => drop(reply_to.send(Err(EngineError::execution_not_found()))),
            Some(execution) if execution.has_ended_for_good() && staged_in <= self.commit.durable => {
                drop(reply_to.send(Ok(Arc::clone(execution))));
            }
            Some(_) => {
                let watchers = self.generation.watchers.entry(id).or_default();
                watchers.retain(|reply_to| !reply_to.is_closed());
                watchers.push(reply_to);
            }
        }
    }
}
