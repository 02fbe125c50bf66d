//! Reservations whose lease ends unheard.

use crate::fixture::World;
use leasehold_core::command::limits::{DefineBudget, SpendBudget, Spending, UsageOutcome};
use leasehold_core::ids::{BudgetId, ExecutionId, LeaseEpoch};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{Amounts, Budget, BudgetTerms, LimitId, StopWork};
use std::sync::Arc;
use uuid::Uuid;

const HOME: Partition = Partition::SYSTEM;
const BUDGET: BudgetId = BudgetId::from_uuid(Uuid::nil());

fn tokens(amount: u64) -> Amounts {
    [("tokens".to_owned(), amount)].into()
}

fn define(w: &mut World, stop_work: StopWork) {
    let terms = BudgetTerms { hard_limits: tokens(1000), stop_work, ..BudgetTerms::default() };
    w.run(DefineBudget { home: HOME, id: BUDGET, terms, name: None, calendar: None, finish_started: None }).unwrap();
}

fn spend(w: &mut World, spending: Spending, amount: u64, key: &str, epoch: u64) -> UsageOutcome {
    let (execution_id, lease_epoch) = (Some(ExecutionId::from_parts(0, Uuid::nil())), Some(LeaseEpoch(epoch)));
    let (amounts, key) = (tokens(amount), key.to_owned());
    w.run(SpendBudget { home: HOME, id: BUDGET, spending, amounts, key, execution_id, lease_epoch }).unwrap().outcome
}

fn budget(w: &World) -> Arc<Budget> {
    w.records[&LimitId::Budget(BUDGET).key()].named().unwrap()
}

#[test]
fn a_rerun_does_not_meet_the_reservation_of_its_earlier_lease() {
    for key in ["first", "second"] {
        let mut w = World::new();
        define(&mut w, StopWork::Fail);
        spend(&mut w, Spending::Reserve(None), 600, "first", 1);
        assert_eq!(spend(&mut w, Spending::Reserve(None), 700, key, 2), UsageOutcome::Ok);
        assert_eq!(budget(&w).reserved, tokens(700));
    }
}
