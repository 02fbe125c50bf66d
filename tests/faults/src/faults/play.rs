//! Plays one round on the [rig](crate::rig). A case blocks while the load runs on the round's own runtime.

use super::account::Account;
use super::spec::{self, NODE_LEASE, PARTITIONS, WORK_LEASE};
use crate::Fallible;
use crate::rig::audit::Audit;
use crate::rig::ledger::{Entry, Ledger, Outcome};
use crate::rig::load::{Load, RATE};
use crate::rig::nodes::{self, Seat};
use crate::rig::site::Store;
use crate::rig::time;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// Time limit until calls are acknowledged again.
const SERVED_MAX: Duration = Duration::from_secs(30);

/// The pause between two looks at a process or at something it has done.
const LOOK: Duration = Duration::from_millis(20);

/// A round under way. A node that ends by itself fails it.
pub struct Play {
    /// The random generator of the plan.
    pub rng: StdRng,
    pub nodes: Vec<Seat>,
    pub ledger: Arc<Ledger>,
    load: Option<Load>,
    pub runtime: Runtime,
    folder: TempDir,
    /// The times from and to which acknowledged changes may be lost.
    loose: Vec<(i64, i64)>,
    /// The cause with which the node may fail calls.
    expected: Option<&'static str>,
    account: Account,
    has_passed: bool,
}

impl Play {
    /// Returns a round without processes.
    pub fn new(seed: u64) -> Fallible<Self> {
        Ok(Self {
            rng: StdRng::seed_from_u64(seed),
            nodes: Vec::new(),
            ledger: Arc::default(),
            load: None,
            runtime: leasehold::embed::runtime()?,
            folder: tempfile::tempdir()?,
            loose: Vec::new(),
            expected: None,
            account: Account::default(),
            has_passed: false,
        })
    }

    /// Returns a round with one node under load.
    pub fn begin(seed: u64, store: &Store) -> Fallible<Self> {
        Self::new(seed)?.with_load(store)
    }

    /// Starts one node and the load.
    pub fn with_load(self, store: &Store) -> Fallible<Self> {
        self.with_nodes(store, &[NODE_LEASE])
    }

    /// Describes a node for each lease and starts the first. Then it waits until a load that knows all is under way.
    pub fn with_nodes(mut self, store: &Store, leases: &[Duration]) -> Fallible<Self> {
        self.nodes = leases.iter().map(|lease| spec::seat(store, *lease)).collect::<Fallible<_>>()?;
        self.start_node(0)?;
        let load = {
            let _inside = self.runtime.enter();
            Load::through(&[nodes::bare_route(&self.nodes)?], PARTITIONS, WORK_LEASE, RATE)?.with_operators()
        };
        self.ledger = Arc::clone(load.ledger());
        self.load = Some(load);
        self.until("a load under way", SERVED_MAX, |play| Ok(play.ledger.is_warm()))?;
        Ok(self)
    }

    /// Returns wall-clock milliseconds.
    pub fn now(&self) -> i64 {
        time::wall().0
    }

    /// Draws a duration between two.
    pub fn draw(&mut self, from_ms: u64, to_ms: u64) -> Duration {
        Duration::from_millis(self.rng.random_range(from_ms..=to_ms))
    }

    /// Returns the folder of the round's files.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts a node, and waits until it listens.
    pub fn start_node(&mut self, node: usize) -> Fallible {
        self.runtime.block_on(self.nodes[node].listen()).map(drop)
    }

    /// Ends a node in order.
    pub fn end_node(&mut self, node: usize) -> Fallible {
        self.runtime.block_on(self.nodes[node].end(Signal::TERM))
    }

    /// Waits until the log of the first node holds a text.
    pub fn logged(&mut self, text: &str) -> Fallible {
        self.until(&format!("{text:?} in the node's log"), SERVED_MAX, |play| Ok(play.nodes[0].log().contains(text)))
    }

    pub fn signal(&self, node: usize, signal: Signal) -> Fallible {
        Ok(self.nodes[node].running()?.signal(signal)?)
    }

    /// Lets time pass. Fails if a node has ended meanwhile.
    pub fn pass(&self, length: Duration) -> Fallible {
        self.runtime.block_on(time::pause(length));
        self.nodes.iter().filter(|node| node.is_started()).try_for_each(|node| node.running().map(drop))
    }

    /// Waits for something that processes do.
    pub fn until(
        &mut self,
        what: &str,
        limit: Duration,
        mut seen: impl FnMut(&mut Self) -> Fallible<bool>,
    ) -> Fallible {
        let began = time::now();
        let limit = time::stretched(limit);
        while !seen(self)? {
            if time::since(began) > limit {
                return Err(format!("not within {limit:?}: {what}").into());
            }
            self.pass(LOOK)?;
        }
        Ok(())
    }

    /// Waits until a new execution is acknowledged, which needs a commit.
    pub fn served_again(&mut self) -> Fallible {
        let (began, since) = (time::now(), self.now() + 1);
        self.until("an acknowledged create after the fault", SERVED_MAX, |play| {
            Ok(play.answered(since, Entry::is_fresh_create) > 0)
        })?;
        self.account.slowest = self.account.slowest.max(time::since(began));
        Ok(())
    }

    /// Counts the wanted responses since a time.
    pub fn answered(&self, since: i64, wanted: fn(&Entry) -> bool) -> u64 {
        self.ledger.count(|entry| entry.at >= since && wanted(entry))
    }

    /// Allows the store to lose what is acknowledged between two times.
    pub fn loosen(&mut self, from: i64, to: i64) {
        self.loose.push((from, to));
    }

    /// Counts the node's errors that name this cause as refusals, not as violations.
    pub fn expect_failures(&mut self, cause: &'static str) {
        self.expected = Some(cause);
    }

    /// Adds to a counter of the report.
    pub fn count(&mut self, what: &str, times: u64) {
        *self.account.notes.entry(what.to_owned()).or_default() += times;
    }

    /// Lets all work end, stops the nodes and audits the store.
    pub fn settle(mut self, store: &Store) -> Fallible<Account> {
        self.runtime.block_on(self.load.as_ref().ok_or("the round has no load")?.settle());
        for node in self.nodes.iter_mut().filter(|node| node.is_started()) {
            self.runtime.block_on(node.end(Signal::TERM))?;
        }
        let (mut account, mut entries) = (std::mem::take(&mut self.account), self.ledger.entries());
        for entry in &mut entries {
            if let (Outcome::Fault(detail), Some(cause)) = (&entry.outcome, self.expected)
                && detail.contains(cause)
            {
                entry.outcome = Outcome::Refused(cause.to_owned());
            }
            // A call that was under way during such a time may have been carried out in it.
            entry.may_be_lost = self.loose.iter().any(|(from, to)| entry.sent <= *to && entry.at >= *from);
            account.add(&entry.outcome);
        }
        let store = self.runtime.block_on(store.prepared(PARTITIONS))?;
        let Audit { lost, checked, problems, .. } = self.runtime.block_on(Audit::run(store, PARTITIONS, &entries))?;
        self.has_passed = problems.is_empty();
        Ok(Account { lost, executions: checked.executions, problems, ..account })
    }
}

impl Drop for Play {
    #[expect(clippy::print_stderr, reason = "whoever looks for the cause needs the files")]
    fn drop(&mut self) {
        if self.has_passed {
            return;
        }
        self.folder.disable_cleanup(true);
        let folder = self.folder();
        match self.ledger.save(folder).and(std::fs::write(folder.join("nodes.log"), nodes::logs(&self.nodes))) {
            Ok(()) => eprintln!("the files of this round are kept in {}", folder.display()),
            Err(error) => eprintln!("the files of this round cannot be kept in {}: {error}", folder.display()),
        }
    }
}
