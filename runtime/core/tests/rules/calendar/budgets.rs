//! Budgets that reset by a calendar.

use super::at;
use crate::fixture::{World, detail, refused};
use leasehold_core::command::limits::{
    AdjustBudget, CalendarChange, DefineBudget, DeleteLimit, LimitOutcome, ResetUsage, SpendBudget, Spending, TendLimit,
};
use leasehold_core::error::EngineError;
use leasehold_core::ids::BudgetId;
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{Amounts, Budget, BudgetTerms, LimitId};
use std::sync::Arc;

const HOME: Partition = Partition::SYSTEM;
const ID: BudgetId = BudgetId::from_uuid(uuid::Uuid::nil());
const LIMIT: LimitId = LimitId::Budget(ID);

fn define(reset_interval_ms: u64) -> DefineBudget {
    DefineBudget {
        home: HOME,
        id: ID,
        terms: BudgetTerms { reset_interval_ms, ..BudgetTerms::default() },
        name: None,
        calendar: None,
        finish_started: None,
    }
}

fn adjust(reset_interval_ms: Option<u64>) -> AdjustBudget {
    let (hard_limits, soft_limits) = (Amounts::new(), Amounts::new());
    AdjustBudget {
        home: HOME,
        id: ID,
        hard_limits,
        remove_hard_limits: Vec::new(),
        soft_limits,
        reset_interval_ms,
        stop_work: None,
        calendar: None,
        finish_started: None,
    }
}

fn calendar(cron: Option<&str>, zone: Option<&str>) -> Option<CalendarChange> {
    CalendarChange::of(cron.map(Into::into), zone.map(Into::into))
}

fn create(w: &mut World, interval: u64, cron: Option<&str>, zone: Option<&str>) -> Result<LimitOutcome, EngineError> {
    w.run(DefineBudget { calendar: calendar(cron, zone), ..define(interval) })
}

fn update(w: &mut World, cron: Option<&str>, zone: Option<&str>) {
    w.run(AdjustBudget { calendar: calendar(cron, zone), ..adjust(None) }).unwrap();
}

fn budget(w: &World) -> Arc<Budget> {
    w.records[&LIMIT.key()].named().unwrap()
}

fn monthly() -> World {
    let mut w = World::new();
    w.now = at("2027-01-20T12:00Z");
    assert_eq!(create(&mut w, 0, Some("0 0 1 * *"), Some("Europe/Berlin")), Ok(LimitOutcome::Created));
    w
}

#[test]
fn resets_keep_to_the_calendar_after_one_by_hand_and_after_an_outage() {
    let mut w = monthly();
    w.run(ResetUsage { home: HOME, id: ID }).unwrap();
    for (now, resets, next) in [
        ("2027-01-31T23:59:59+01", 1, "2027-02-01T00:00+01"),
        ("2027-02-01T00:00+01", 2, "2027-03-01T00:00+01"),
        ("2027-04-09T10:00Z", 3, "2027-05-01T00:00+02"),
    ] {
        w.now = at(now);
        // A repeated update does not skip the reset that is due.
        update(&mut w, Some("0 0 1 * *"), None);
        let (effects, emptied, audited) = (Vec::new(), None, None);
        w.run(TendLimit { home: HOME, limit: LIMIT, effects, woken: 0, absent: 0, emptied, audited }).unwrap();
        assert_eq!((budget(&w).reset_count, budget(&w).head.due_at), (resets, Some(at(next))), "{now}");
    }
}

#[test]
fn an_update_keeps_the_text_or_the_zone_that_it_does_not_name() {
    let mut w = monthly();
    for (cron, zone, next) in [
        (Some("@daily"), None, "2027-01-21T00:00+01"),
        (None, Some("Asia/Tokyo"), "2027-01-21T00:00+09"),
        (Some("CRON_TZ=UTC @weekly"), None, "2027-01-24T00:00Z"),
    ] {
        update(&mut w, cron, zone);
        assert_eq!(budget(&w).next_reset_at, Some(at(next)));
    }
    assert_eq!(create(&mut w, 0, Some("@hourly"), None), Ok(LimitOutcome::AlreadySatisfied));
    assert_eq!(budget(&w).reset_calendar().unwrap().unwrap().cron, "@weekly");
}

#[test]
fn a_calendar_ends_with_an_interval_and_with_a_deletion() {
    let mut w = monthly();
    assert_eq!(w.run(adjust(Some(0))).unwrap().next_reset_at, None);
    w.run(adjust(Some(5000))).unwrap();
    update(&mut w, Some("@daily"), None);
    assert_eq!((budget(&w).terms.reset_interval_ms, budget(&w).next_reset_at), (0, Some(at("2027-01-21T00:00Z"))));
    // Kept usage makes the record outlive its definition.
    let (spending, amounts) = (Spending::Report, [("tokens".to_owned(), 1)].into());
    let (key, execution_id, lease_epoch) = ("key".to_owned(), None, None);
    w.run(SpendBudget { home: HOME, id: ID, spending, amounts, key, execution_id, lease_epoch }).unwrap();
    w.run(DeleteLimit { home: HOME, limit: LIMIT }).unwrap();
    assert_eq!(budget(&w).reset_calendar(), Ok(None));
}

#[test]
fn a_wrong_calendar_creates_no_budget() {
    let mut w = World::new();
    for (interval, cron, zone, words) in [
        (5000, Some("@daily"), None, "only one"),
        (0, None, Some("UTC"), "give reset_cron too"),
        (0, Some("@daily"), Some("Berlin"), "reset_time_zone: `Berlin`"),
        (
            0,
            Some("@every 1h"),
            None,
            "reset_cron: @every is not supported; for a fixed interval give reset_interval_ms",
        ),
    ] {
        let error = refused(create(&mut w, interval, cron, zone), "invalid_input");
        assert!(detail(&error).contains(words), "{error}");
    }
    assert!(!w.records.contains_key(&LIMIT.key()));
}
