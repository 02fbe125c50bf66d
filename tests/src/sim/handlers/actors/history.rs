//! Works out anew what each wallet must be, from the commits of the store in their order.
//!
//! A commit may hold several decisions. Its records show only their sum, and its events show their order.

use super::Ledger;
use super::callers::SKIPPING;
use super::wallets::{Fate, KEYS, Order, Wallet};
use leasehold_contract::{ActorSnapshot, JsonText, OnFailure};
use leasehold_core::decision::ChangeSet;
use leasehold_core::ids::ExecutionId;
use leasehold_core::log::Notice;
use leasehold_core::mailbox::{ActorState, Mailbox};
use leasehold_core::record::{BlobKind, Execution, Intent, Record, RecordKey};
use leasehold_core::state::{PublicState, TerminalOutcome};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;

const FOLD: &str = "Each state is the fold of its completed messages and edits";
const TURNS: &str = "A mailbox runs one message at a time, in order";
const TELLS: &str = "Each tell makes one execution, and transfers keep their sum";
const REMINDERS: &str = "Only the last reminder runs, once and never early";
pub const REST: &str = "All work comes to rest, and only a cycle is a deadlock";

const OURS: &str = "the act has written it";

/// Reads a state.
pub fn wallet(json: Option<&JsonText>) -> Wallet {
    json.map_or_else(Wallet::default, |json| serde_json::from_slice(json.bytes()).expect(OURS))
}

fn method(execution: &Execution) -> &str {
    execution.spec.kind.trim_start_matches("wallet.")
}

fn key_of(execution: &Execution) -> Option<usize> {
    execution.message().expect(OURS)?.address.key.parse().ok()
}

fn is_of_client(execution: &Execution) -> bool {
    ["send", "plan", "pay", "visit"].contains(&method(execution))
}

fn is_told(execution: &Execution) -> bool {
    method(execution) == "add" && !execution.is_posted()
}

/// All that is known of one wallet.
#[derive(Default)]
struct Account {
    /// The fold of its completed messages.
    folded: Wallet,
    /// Its stored states with their versions, after that of no state.
    states: Vec<(Option<u128>, Wallet)>,
    /// The index of the state that its watcher has seen last.
    watched: usize,
    mailbox: Option<Arc<Mailbox>>,
    /// The message that was freed and has not settled.
    running: Option<ExecutionId>,
    poison: Option<ExecutionId>,
    /// The place, among all creations, of the last message that has completed in its turn.
    last_turn: usize,
    /// The numbers of each client's messages.
    sent: BTreeMap<u64, BTreeSet<u64>>,
    /// The tells on their way from each wallet.
    told: BTreeMap<u64, VecDeque<Order>>,
    /// The number and the date of the reminder that is to run.
    reminder: Option<(u64, TimestampMs)>,
}

pub struct History {
    ledger: Arc<Ledger>,
    asks_in_order: bool,
    accounts: Vec<Account>,
    executions: BTreeMap<ExecutionId, Arc<Execution>>,
    /// Those that have not settled, each with its wallet.
    unsettled: BTreeMap<ExecutionId, Option<usize>>,
    /// The argument of each execution, and its place among all creations.
    orders: BTreeMap<ExecutionId, (Order, usize)>,
    completed: BTreeSet<ExecutionId>,
    /// The asks that have passed a message which yielded.
    passed: BTreeSet<ExecutionId>,
    created: usize,
    intents: isize,
    pub trace: String,
}

impl History {
    pub fn new(ledger: Arc<Ledger>, asks_in_order: bool) -> Self {
        let account = |_| Account { states: vec![(None, Wallet::default())], ..Account::default() };
        let (accounts, (executions, unsettled, orders, completed, trace)) =
            ((0..KEYS).map(account).collect(), Default::default());
        Self {
            ledger,
            asks_in_order,
            accounts,
            executions,
            unsettled,
            orders,
            completed,
            passed: BTreeSet::new(),
            created: 0,
            intents: 0,
            trace,
        }
    }

    /// Takes in one commit of a partition.
    pub fn apply(&mut self, set: &ChangeSet) {
        let created = self.store(set);
        for entry in &set.events {
            entry.all_notices().for_each(|notice| self.hear(entry.execution_id, entry.at, &notice));
        }
        for execution in created {
            self.arrives(&execution);
        }
        if !set.changes.is_empty() {
            (0..self.accounts.len()).for_each(|key| self.judge(key));
        }
    }

    /// Follows the records, and returns the new executions.
    fn store(&mut self, set: &ChangeSet) -> Vec<Arc<Execution>> {
        let mut created = Vec::new();
        for change in &set.changes {
            let Some(record) = change.new.as_ref().or(change.old.as_ref()) else { continue };
            if let (RecordKey::Execution(uuid), Record::Execution(execution)) = (&change.key, record) {
                if change.old.is_none() {
                    let blob =
                        set.blobs.iter().find(|one| (one.key.execution, one.key.kind) == (*uuid, BlobKind::Payload));
                    let order = serde_json::from_slice(blob.and_then(|blob| blob.bytes.as_ref()).expect(OURS));
                    self.created += 1;
                    self.orders.insert(execution.id, (order.expect(OURS), self.created));
                    created.push(execution.clone());
                }
                self.unsettled.remove(&execution.id);
                if change.new.is_none() || execution.is_being_removed() {
                    self.executions.remove(&execution.id);
                    if is_told(execution) {
                        self.ledger.meet("message_removed");
                    }
                } else {
                    self.executions.insert(execution.id, execution.clone());
                    if !execution.is_settled().expect(OURS) {
                        self.unsettled.insert(execution.id, key_of(execution));
                    }
                }
            } else if let Some(mailbox) = record.named::<Mailbox>() {
                let key: usize = mailbox.address.key.parse().expect(OURS);
                self.accounts[key].mailbox = change.new.as_ref().map(|_| mailbox);
            } else if let Some(state) = record.named::<ActorState>() {
                let account = &mut self.accounts[state.address.key.parse::<usize>().expect(OURS)];
                let stored = wallet(Some(&state.json));
                if stored.edits.starts_with(&account.folded.edits) {
                    account.folded.edits.clone_from(&stored.edits);
                }
                account.states.push((Some(state.version), stored));
            } else if record.named::<Intent>().is_some() {
                self.intents += isize::from(change.new.is_some()) - isize::from(change.old.is_some());
            }
        }
        created
    }

    fn hear(&mut self, id: ExecutionId, at: TimestampMs, notice: &Notice) {
        let execution = self.executions.get(&id).cloned();
        let about = execution.as_ref().map(|one| (key_of(one), method(one), self.orders[&id].0.number));
        writeln!(self.trace, "{} {id} {about:?} {notice:?}", at.0).expect("writing to a string");
        match (notice, execution.and_then(|one| Some((key_of(&one)?, one)))) {
            (Notice::Completed { outcome: TerminalOutcome::Success, .. }, Some((key, one))) => {
                self.completes(key, &one);
            }
            (Notice::Completed { outcome: TerminalOutcome::Cancelled, .. }, _) => self.ledger.meet("message_cancelled"),
            (Notice::Completed { .. }, Some((key, one))) => {
                let pauses = one.message().expect(OURS).is_some_and(|message| message.on_failure == OnFailure::Pause);
                if pauses && !one.is_rejected() {
                    self.ledger.meet("poison");
                    self.accounts[key].poison = Some(id);
                }
            }
            (Notice::Replayed { .. }, Some((key, one))) if one.has_yielded() => self.yields(key, id),
            (Notice::Replayed { .. }, Some((key, _))) => {
                self.ledger.meet("message_replayed");
                self.accounts[key].poison.take_if(|poison| *poison == id);
            }
            (Notice::MailboxResumed { key, .. }, _) if *key == SKIPPING.to_string() => {
                self.accounts[SKIPPING as usize].poison = None;
            }
            (Notice::DeadlockBroken { cycle }, _) if self.asks_in_order => self.ledger.violate(REST, cycle),
            (Notice::DeadlockBroken { .. }, _) => self.ledger.meet("deadlock"),
            _ => {}
        }
    }

    /// Notes the messages that have passed one that yields. Only the asks of steps may.
    fn yields(&mut self, key: usize, id: ExecutionId) {
        self.ledger.meet("message_yielded");
        let listed = self.accounts[key].mailbox.iter().flat_map(|mailbox| &mailbox.first);
        for passing in listed.take_while(|listed| **listed != id) {
            if self.executions[passing].parent().expect(OURS).is_none() {
                self.ledger.violate(TURNS, &format!("{passing} has passed {id}, and is no step's ask"));
            }
            self.passed.insert(*passing);
        }
    }

    fn completes(&mut self, key: usize, message: &Execution) {
        let ((order, turn), account, ledger) = (self.orders[&message.id], &mut self.accounts[key], &self.ledger);
        let ensure = |holds: bool, promise, fault: &str| {
            if !holds {
                ledger.violate(promise, &format!("{} {} {fault}: {order:?}", method(message), message.id));
            }
        };
        ensure(self.completed.insert(message.id), FOLD, "has completed twice");
        account.folded.book(method(message), &order);
        // A replay and a tell to the own wallet join at other places, and an ask passes a message that yields.
        if message.replay_count == 0
            && !self.passed.contains(&message.id)
            && !(is_told(message) && order.from == order.to)
        {
            ensure(std::mem::replace(&mut account.last_turn, turn) < turn, TURNS, "was overtaken");
        }
        if account.running != Some(message.id) {
            ledger.meet("follower");
        }
        match method(message) {
            "send" => self.accounts[order.to as usize].told.entry(order.from).or_default().extend(order.halves()),
            "plan" => {
                let due_at = message.completed_at.filter(|_| order.after_ms > 0).map(|at| at.plus(order.after_ms));
                if std::mem::replace(&mut account.reminder, due_at.map(|at| (order.number, at))).is_some() {
                    ledger.meet("reminder_replaced");
                }
            }
            "ring" => {
                let is_due = |(number, at)| number == order.number && at <= message.spec.created_at;
                ensure(account.reminder.take().is_some_and(is_due), REMINDERS, "was not due");
                ledger.meet("reminder_fired");
            }
            "take" => ledger.meet("ask_undone"),
            _ => {}
        }
    }

    /// Judges a new message by the order of its sender.
    fn arrives(&mut self, message: &Execution) {
        let Some(key) = key_of(message) else { return };
        let ((order, _), account) = (self.orders[&message.id], &mut self.accounts[key]);
        if is_told(message) {
            self.ledger.meet("tell_landed");
            let next = account.told.entry(order.from).or_default().pop_front();
            if next != Some(order) {
                self.ledger.violate(TELLS, &format!("{order:?} has arrived in place of {next:?}"));
            }
        } else if is_of_client(message) {
            // Retention frees an idempotency key, so a repeat may be a further message.
            let sent = account.sent.entry(order.client).or_default();
            if sent.insert(order.number) && sent.last() != Some(&order.number) {
                self.ledger.violate(TURNS, &format!("{order:?} has arrived after {sent:?}"));
            }
        }
    }

    /// Judges the records of a wallet.
    fn judge(&mut self, key: usize) {
        let account = &mut self.accounts[key];
        let unsettled = self.unsettled.iter().filter(|(_, wallet)| **wallet == Some(key));
        let unsettled: BTreeMap<_, _> = unsettled.map(|(id, _)| (*id, &self.executions[id])).collect();
        let listed = account.mailbox.as_ref().map_or(&[][..], |mailbox| &mailbox.first);
        let open = unsettled.values().filter(|one| !one.vector().is_terminal());
        let free: Vec<_> = open.clone().filter(|one| !one.is_behind_in_mailbox()).map(|one| one.id).collect();
        let goes_on = |id: &ExecutionId| unsettled.get(id).is_some_and(|one| !one.is_behind_in_mailbox());
        account.running = account.running.filter(goes_on).or(free.first().copied());
        let is_paused = account.mailbox.as_ref().is_some_and(|mailbox| mailbox.pause.is_some());
        let has_reminder = account.mailbox.as_ref().is_some_and(|mailbox| !mailbox.reminders.is_empty());
        let front_waits = listed.first().and_then(|id| unsettled.get(id)).is_some_and(|one| one.is_behind_in_mailbox());
        let is_listed = open.map(|one| &one.id).chain(&account.running).all(|id| listed.contains(id));
        let stored = account.states.last().map(|(_, stored)| stored);
        let verdicts = [
            (stored == Some(&account.folded), FOLD, "another state is stored"),
            (is_listed && listed.iter().all(|id| unsettled.contains_key(id)), TURNS, "it lists other messages"),
            (free.iter().all(|id| account.running == Some(*id)), TURNS, "two messages are free"),
            (account.poison.is_none() || free.is_empty(), TURNS, "a message has passed poison"),
            (is_paused || !front_waits, TURNS, "its front is not free"),
            (account.reminder.is_some() == has_reminder, REMINDERS, "it has another reminder"),
        ];
        for (_, promise, fault) in verdicts.iter().filter(|(holds, ..)| !holds) {
            let Account { folded, mailbox, .. } = &account;
            self.ledger.violate(promise, &format!("wallet {key}: {fault}: {folded:?}, {stored:?}, {mailbox:?}"));
        }
    }

    /// Judges an answer that must have these orders. Returns the index of its state.
    pub fn shows(&self, key: u64, shown: &ActorSnapshot, completed: &[u64]) -> usize {
        let shown = (shown.version.map(|version| version.as_u128()), wallet(shown.state.as_ref()));
        let index = self.accounts[key as usize].states.iter().position(|stored| *stored == shown);
        if index.is_none() || !completed.iter().all(|number| shown.1.log.contains(number)) {
            self.ledger.violate(FOLD, &format!("wallet {key} shows {shown:?}, state {index:?}, after {completed:?}"));
        }
        index.unwrap_or_default()
    }

    /// Judges the item of a watch whose last state had this index. Returns the new one.
    pub fn watched(&mut self, key: u64, shown: &ActorSnapshot, last: usize) -> usize {
        let index = self.shows(key, shown, &[]);
        if index < last {
            self.ledger.violate(FOLD, &format!("a watch of wallet {key} goes back from state {last} to {index}"));
        }
        self.accounts[key as usize].watched = index;
        index
    }

    /// Judges an edit that was answered.
    pub fn edited(&self, key: u64, number: u64) {
        self.ledger.meet("state_edited");
        if !self.accounts[key as usize].folded.edits.contains(&number) {
            self.ledger.violate(FOLD, &format!("wallet {key} lacks edit {number}"));
        }
    }

    fn any(&self, fits: impl Fn(&Execution) -> bool) -> Option<ExecutionId> {
        let all: Vec<_> = self.executions.values().filter(|one| fits(one)).collect();
        all.get(self.ledger.below(all.len().max(1) as u64) as usize).map(|one| one.id)
    }

    /// Returns an open execution whose cancellation must keep the sum. It prefers those that have begun.
    pub fn any_open(&self) -> Option<ExecutionId> {
        let fits = |one: &Execution| {
            !one.vector().is_terminal() && (is_of_client(one) || (one.is_posted() && method(one) != "take"))
        };
        self.any(|one| fits(one) && one.attempt.is_some() && self.ledger.below(3) > 0).or_else(|| self.any(fits))
    }

    /// Returns a message to replay. The operator retries a failed undo, which a replayed parent would refuse.
    pub fn any_lost(&self) -> Option<ExecutionId> {
        self.any(|one| {
            let is_lost = matches!(one.vector().public_state(), PublicState::Failed | PublicState::Cancelled);
            is_lost && is_of_client(one) && self.orders[&one.id].0.fate != Fate::UndoFails
        })
    }

    /// Lists the paused wallets with their poison.
    pub fn paused(&self) -> Vec<(u64, Option<ExecutionId>)> {
        (0..)
            .zip(&self.accounts)
            .filter_map(|(key, one)| Some((key, one.mailbox.as_ref()?.pause.as_ref()?.poison)))
            .collect()
    }

    /// Returns true for a message that asks its own wallet. No replay can mend that.
    pub fn asks_itself(&self, id: ExecutionId) -> bool {
        self.orders.get(&id).is_some_and(|(order, _)| order.from == order.to)
            && self.executions.get(&id).is_some_and(|message| message.is_rejected())
    }

    /// Counts the executions so far.
    pub const fn created(&self) -> usize {
        self.created
    }

    /// Describes what is still to happen.
    pub fn unrest(&self) -> Option<String> {
        let open = self.unsettled.keys().map(|id| &self.executions[id]);
        let open: Vec<_> =
            open.map(|one| format!("{} {} {}", method(one), one.id, one.vector().public_state())).collect();
        let reminders = self.accounts.iter().filter(|one| one.reminder.is_some()).count();
        let behind = self.accounts.iter().filter(|one| one.watched + 1 < one.states.len()).count();
        let (paused, intents) = (self.paused(), self.intents);
        (open.len() + paused.len() + reminders + behind > 0 || intents > 0).then(|| {
            format!("{open:?}, paused {paused:?}, {intents} intents, {reminders} reminders, {behind} watchers behind")
        })
    }

    /// Judges what holds only once no post is on its way.
    pub fn judge_at_rest(&self) {
        let lost: Vec<_> = self.accounts.iter().flat_map(|account| account.told.values().flatten()).collect();
        let sum: i64 = self.accounts.iter().map(|account| account.folded.balance).sum();
        if sum != 0 || !lost.is_empty() {
            self.ledger.violate(TELLS, &format!("the sum has changed by {sum}, and {lost:?} never arrived"));
        }
    }
}
