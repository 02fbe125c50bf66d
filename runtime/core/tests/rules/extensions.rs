//! Tags that this program does not know.

use crate::fixture::{World, refused};
use crate::situation::{complete_args, fail_args};
use crate::waits::codec::hex;
use leasehold_core::codec::{decode, encode};
use leasehold_core::command::limits::{
    AdjustBudget, AdjustQuota, DefineBudget, DefineQuota, DeleteLimit, SpendBudget, Spending, UsageOutcome,
};
use leasehold_core::command::{ChangePriority, ChangeRetention, Operation, ReplayExecution, RuleChange};
use leasehold_core::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{About, Amounts, Budget, BudgetTerms, LimitId, Quota, QuotaTerms, Reservation};
use leasehold_core::record::{Extension, Extensions, Kinded, NamedRecord, Record, RecordKey};
use leasehold_core::retention::{Keep, RetentionRules};
use std::sync::Arc;
use uuid::Uuid;

const HOME: Partition = Partition::SYSTEM;
const BUDGET: BudgetId = BudgetId::from_uuid(Uuid::nil());
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::nil());

/// A field of a later program.
#[derive(Debug, PartialEq, bincode::Encode, bincode::Decode)]
struct Later(String);

impl Extension for Later {
    const TAG: u16 = 60_000;
}

#[derive(Debug, PartialEq, bincode::Encode, bincode::Decode)]
pub struct Count<const TAG: u16>(u8);

impl<const TAG: u16> Extension for Count<TAG> {
    const TAG: u16 = TAG;
}

pub fn unknown() -> Extensions {
    let mut extensions = Extensions::default();
    extensions.set(&Later("kept".into())).unwrap();
    extensions
}

fn bytes_of(record: &Record) -> Vec<u8> {
    record.kept_bytes().unwrap_or_else(|| encode(&**record.as_execution().unwrap())).unwrap()
}

fn extensions_of(record: &Record) -> Extensions {
    match record {
        Record::Execution(execution) => execution.extras.get().unwrap().extensions.clone(),
        Record::Named(NamedRecord::Budget(budget)) => budget.extensions.clone(),
        Record::Named(NamedRecord::BudgetReservation(reservation)) => reservation.extensions.clone(),
        Record::Named(NamedRecord::Quota(quota)) => quota.extensions.clone(),
        Record::Named(NamedRecord::RetentionRules(rules)) => rules.extensions.clone(),
        other => panic!("no test tags {other:?}"),
    }
}

/// The tags that records from before format 7 lack.
pub type StartOptions = Count<240>;
pub type Seed = Count<250>;
pub type ReminderOrigins = Count<252>;

impl World {
    /// Removes a tag from an execution, as if an earlier format had stored it.
    pub fn remove_tag<T: Extension>(&mut self, id: ExecutionId) {
        let mut execution = (*self.execution(id)).clone();
        execution.extras.change(|extras| extras.extensions.remove::<T>());
        self.records.insert(RecordKey::Execution(id.uuid()), Record::Execution(Arc::new(execution)));
    }

    /// Passes a record through its stored bytes.
    fn reload(&mut self, key: &RecordKey) -> Record {
        let bytes = bytes_of(&self.records[key]);
        let record = match key.kept() {
            Some((kind, name)) => Record::from_kept(kind, &name, &bytes).unwrap(),
            None => Record::Execution(Arc::new(decode(&bytes).unwrap())),
        };
        self.records.insert(key.clone(), record.clone());
        record
    }

    /// Tags a kept record, and checks that the tag is all that its bytes gain.
    fn tag<T: Kinded + Clone>(&mut self, key: &RecordKey, field: fn(&mut T) -> &mut Extensions) {
        let mut record = Arc::unwrap_or_clone(self.records[key].named::<T>().unwrap());
        *field(&mut record) = unknown();
        let before = self.records.insert(key.clone(), Arc::new(record).into_record()).unwrap();
        assert_eq!(hex(&bytes_of(&self.reload(key))), hex(&bytes_of(&before)) + "e101fb60ea05046b657074");
    }

    /// Checks that a command which writes the tagged record keeps the tag.
    fn keeps_tag(&mut self, key: &RecordKey, operation: impl Operation) {
        let before = self.reload(key);
        self.run(operation).unwrap();
        let after = self.reload(key);
        assert_ne!(after, before, "the command changes the record");
        assert_eq!(extensions_of(&after), unknown());
    }
}

fn spend(spending: Spending) -> SpendBudget {
    let (amounts, key) = (Amounts::from([("tokens".to_owned(), 3)]), "key".to_owned());
    SpendBudget { home: HOME, id: BUDGET, spending, amounts, key, execution_id: None, lease_epoch: None }
}

#[test]
fn each_tag_is_set_read_and_removed_alone() {
    let mut extensions = unknown();
    assert_eq!(extensions.get::<Count<1>>(), Ok(None));
    extensions.set(&Count::<1>(7)).unwrap();
    extensions.set(&Count::<1>(8)).unwrap();
    assert_eq!(extensions.get(), Ok(Some(Count::<1>(8))));
    assert_eq!(extensions.get(), Ok(Some(Later("kept".into()))));
    refused(extensions.get::<Count<{ Later::TAG }>>(), "corruption");
    extensions.remove::<Count<1>>();
    assert_eq!(extensions, unknown());
    extensions.remove::<Later>();
    assert_eq!(extensions, Extensions::default());
}

#[test]
fn an_execution_keeps_an_unknown_tag_through_its_ends_and_a_replay() {
    let mut w = World::new();
    let execution_id = w.create();
    let (key, mut execution) = (RecordKey::Execution(execution_id.uuid()), (*w.execution(execution_id)).clone());
    execution.extras.change(|extras| extras.extensions = unknown());
    w.records.insert(key.clone(), Record::Execution(Arc::new(execution)));
    w.keeps_tag(&key, ChangePriority { execution_id, new_priority: 9 });
    let fence = w.claim(execution_id).fence().into();
    w.keeps_tag(&key, fail_args(execution_id, fence));
    w.keeps_tag(&key, ReplayExecution::new(execution_id));
    let fence = w.claim(execution_id).fence().into();
    w.keeps_tag(&key, complete_args(execution_id, fence));
}

#[test]
fn a_budget_keeps_an_unknown_tag() {
    let (mut w, limit) = (World::new(), LimitId::Budget(BUDGET));
    w.run(DefineBudget {
        home: HOME,
        id: BUDGET,
        terms: BudgetTerms::default(),
        name: None,
        calendar: None,
        finish_started: None,
    })
    .unwrap();
    w.tag::<Budget>(&limit.key(), |budget| &mut budget.extensions);
    let (hard_limits, soft_limits) = (Amounts::from([("tokens".to_owned(), 9)]), Amounts::new());
    let adjust = AdjustBudget {
        home: HOME,
        id: BUDGET,
        hard_limits,
        remove_hard_limits: Vec::new(),
        soft_limits,
        reset_interval_ms: None,
        stop_work: None,
        calendar: None,
        finish_started: None,
    };
    w.keeps_tag(&limit.key(), adjust);
    w.keeps_tag(&limit.key(), spend(Spending::Report));
    // Its receipt keeps the record.
    w.keeps_tag(&limit.key(), DeleteLimit { home: HOME, limit });
}

/// No command changes a reservation in place.
#[test]
fn a_reservation_keeps_an_unknown_tag_until_it_is_settled() {
    let (mut w, limit) = (World::new(), LimitId::Budget(BUDGET));
    let key = About::Reservation("key".into()).key(limit);
    w.run(DefineBudget {
        home: HOME,
        id: BUDGET,
        terms: BudgetTerms::default(),
        name: None,
        calendar: None,
        finish_started: None,
    })
    .unwrap();
    w.run(spend(Spending::Reserve(None))).unwrap();
    w.tag::<Reservation>(&key, |reservation| &mut reservation.extensions);
    assert_eq!(w.run(spend(Spending::Reserve(None))).unwrap().outcome, UsageOutcome::AlreadyApplied);
    assert_eq!(extensions_of(&w.reload(&key)), unknown());
    assert_eq!(w.run(spend(Spending::Settle)).unwrap().outcome, UsageOutcome::Ok);
    let budget = w.records[&limit.key()].named::<Budget>().unwrap();
    assert_eq!((w.records.get(&key), budget.taken("tokens")), (None, 3));
}

#[test]
fn a_quota_keeps_an_unknown_tag() {
    let (mut w, key) = (World::new(), LimitId::Quota(QUOTA).key());
    let terms = QuotaTerms { window_seconds: 1, ..QuotaTerms::default() };
    w.run(DefineQuota { home: HOME, id: QUOTA, terms, name: None, total: None }).unwrap();
    w.tag::<Quota>(&key, |quota| &mut quota.extensions);
    let adjust = AdjustQuota {
        home: HOME,
        id: QUOTA,
        window_seconds: None,
        rate: None,
        cap: Some(2),
        jitter_ms: None,
        total: None,
    };
    w.keeps_tag(&key, adjust);
}

#[test]
fn the_rules_of_retention_keep_an_unknown_tag() {
    let (mut w, key) = (World::new(), RetentionRules::record_key());
    w.run(ChangeRetention { born_format: 3, change: RuleChange::Events(Keep::FOREVER), keep_failed_ms: None }).unwrap();
    w.tag::<RetentionRules>(&key, |rules| &mut rules.extensions);
    w.keeps_tag(
        &key,
        ChangeRetention { born_format: 3, change: RuleChange::Executions(Keep::FOREVER), keep_failed_ms: None },
    );
}
