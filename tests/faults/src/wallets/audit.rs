//! Compares the wallets of `proofs wallets` with the ends of their transfers.

use super::worker::{REGRETTED, Transfer, Wallet};
use crate::report::line;
use leasehold::AskError;
use leasehold_core::mailbox::DEADLOCK;
use leasehold_core::record::Execution;
use leasehold_core::state::PublicState;
use std::sync::Arc;

/// The ends of all transfers.
#[derive(Default)]
pub(super) struct Account {
    /// The cents that each wallet must hold. Their sum is 0.
    due: Vec<i64>,
    pub completed: u32,
    pub undone: u32,
    pub deadlocks: u32,
    unplanned: Vec<String>,
}

impl Account {
    pub fn new(wallets: u32) -> Self {
        Self { due: vec![0; wallets as usize], ..Self::default() }
    }

    pub fn enter(&mut self, transfer: Transfer, end: Result<(), AskError>) {
        match (transfer.method(), end) {
            (method, Ok(())) if method != "regret" => {
                self.due[transfer.from as usize] -= i64::from(transfer.number);
                self.due[transfer.to as usize] += i64::from(transfer.number);
                self.completed += 1;
            }
            ("regret", Err(AskError::Rejected { category, .. })) if category == REGRETTED => self.undone += 1,
            ("ask" | "regret", Err(AskError::Rejected { category, .. })) if category == DEADLOCK => self.deadlocks += 1,
            (_, end) => self.unplanned.push(format!("{transfer:?} has ended with {end:?}")),
        }
    }

    pub fn problems(&self, wallets: &[Wallet<2>]) -> Vec<String> {
        let mut problems = self.unplanned.clone();
        for (number, (wallet, due)) in wallets.iter().zip(&self.due).enumerate() {
            if wallet.balance != due * Wallet::<2>::CENT {
                problems.push(format!("wallet {number} holds {} mills, and {due} cents were due", wallet.balance));
            }
            problems.extend(wallet.disorder.iter().map(|late| format!("wallet {number} got {late:?} out of order")));
        }
        problems
    }
}

/// Checks that each told transfer has completed, although some have met a deadlock.
pub(super) fn told(messages: &[Arc<Execution>], transfers: u32) -> Vec<String> {
    let own: Vec<_> = messages.iter().filter(|message| &*message.spec.kind == "wallet.ask").collect();
    let completed = own.iter().filter(|message| message.vector().public_state() == PublicState::Completed).count();
    // Only the engine replays here, once for each deadlock in which a message yields.
    let yields: u32 = own.iter().map(|message| message.replay_count).sum();
    line(&format!("  told: {}, completed: {completed}, yields: {yields}", own.len()));
    let mut problems = Vec::new();
    if [own.len(), completed] != [transfers as usize; 2] {
        problems
            .push(format!("of {transfers} told transfers, {} are stored and {completed} have completed", own.len()));
    }
    if yields == 0 {
        problems.push("no told transfer has met a deadlock; raise --transfers".to_owned());
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_credit_a_missed_migration_and_a_wrong_order_are_problems() {
        let (mut account, transfer) = (Account::new(2), Transfer { number: 7, from: 0, to: 1, is_told: false });
        account.enter(transfer, Ok(()));
        let problems = |credit, disorder| {
            let [mut from, mut to] = <[Wallet<2>; 2]>::default();
            (from.balance, to.balance, to.disorder) = (-70, credit, vec![transfer; disorder]);
            account.problems(&[from, to]).len()
        };
        assert_eq!([problems(70, 0), problems(0, 0), problems(7, 0), problems(70, 1)], [0, 1, 1, 1]);
    }
}
