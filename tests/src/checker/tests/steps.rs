//! Tests the rules of journals, schedules and mailboxes with stores that violate them.

use super::workbench::{Workbench, alter, completion};
use super::{broken_by, told};
use crate::checker::Rule;
use leasehold_contract::{ChildRequest, EntryKind, NewEntry, STEPS_CAPABILITY, ScheduledExecution, WriteSteps};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::schedules::{ChangeSchedule, ScheduleChange, StoreSchedule};
use leasehold_core::command::{AppendSteps, Claim, ClaimedExecution, MarkLeaseExpired, StopMailbox};
use leasehold_core::decision::ChangeSet;
use leasehold_core::mailbox::MailboxAddress;
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_core::schedule::{Address, Definition, RunPolicy, Target, Timing};

fn write(bench: &mut Workbench, held: &ClaimedExecution, kind: EntryKind) -> AppendSteps {
    let (mut write, mut entry) = (WriteSteps::new(held.execution_id, held.fence(), 1, 0), NewEntry::named(kind, "a"));
    entry.child = (kind == EntryKind::Spawn).then(|| Box::new(ChildRequest::new("work")));
    write.entries.push(entry);
    AppendSteps::new(write, vec![bench.mint()])
}

fn schedule(bench: &mut Workbench) -> StoreSchedule {
    let (timing, target) = (Timing { every_ms: Some(1000), ..Timing::default() }, ScheduledExecution::new("work"));
    let definition = Definition::new(&timing, RunPolicy::default(), &Target::Execution(target)).unwrap();
    let address = Address::new(1, "default".parse().unwrap(), "a".to_owned());
    StoreSchedule { address, definition, salt: bench.mint(), set_number: None, is_rollback: None, if_version: None }
}

fn without(kind: RecordKind) -> impl FnOnce(&mut ChangeSet) {
    move |set| set.changes.retain(|change| change.key.kept().is_none_or(|(own, _)| own != kind))
}

/// Stores a result, and then reclaims its execution with this count.
async fn reclaimed_after_a_result(bench: &mut Workbench, count: u32) {
    let lapsed = bench.lapsed().await;
    let held = bench.claimed(lapsed.execution_id).await;
    bench.clock.advance(1);
    let result = write(bench, &held, EntryKind::Result);
    bench.run(result).await;
    bench.clock.advance(held.lease_ttl_ms);
    bench.run(MarkLeaseExpired { execution_id: held.execution_id }).await;
    let capabilities = CapabilitySet::parse_offered([STEPS_CAPABILITY]).unwrap();
    let claim = Claim { capabilities, ..bench.claim(held.execution_id) };
    bench.run_but(claim, |set| alter(set, |execution| execution.lease_reclaim_count = count)).await;
}

broken_by! {
    a_lost_entry_is_found: Journal, async |bench: &mut Workbench| {
        let held = bench.running().await;
        let result = write(bench, &held, EntryKind::Result);
        bench.run_but(result, without(RecordKind::StepEntry)).await;
    };
    a_spawn_whose_post_is_lost_is_found: Children, async |bench: &mut Workbench| {
        let held = bench.running().await;
        let mut spawn = write(bench, &held, EntryKind::Spawn);
        spawn.write.entries[0].child.as_mut().unwrap().policy = leasehold_contract::JsonText::new(r#"{"spread":true}"#);
        bench.run_but(spawn, |set| set.posts.clear()).await;
    };
    an_end_that_never_reached_its_parent_is_found: Children, async |bench: &mut Workbench| {
        let held = bench.running().await;
        let spawn = write(bench, &held, EntryKind::Spawn);
        let child = bench.run(spawn).await.items[0].child_id.unwrap();
        let (done, parent) = (completion(&bench.claimed(child).await), RecordKey::Execution(held.execution_id.uuid()));
        bench.run_but(done, |set| {
            set.changes.retain(|change| change.key != parent);
            without(RecordKind::StepEntry)(set);
        }).await;
    };
    a_paused_mailbox_that_is_not_listed_as_stuck_is_found: Mailbox, async |bench: &mut Workbench| {
        let address = MailboxAddress::new("default".parse().unwrap(), "cart", "ann").unwrap();
        bench.run_but(StopMailbox { address, reason: None }, without(RecordKind::StuckMailbox)).await;
    };
    a_schedule_without_its_timer_is_found: Schedule, async |bench: &mut Workbench| {
        let schedule = schedule(bench);
        bench.run_but(schedule, without(RecordKind::Timer)).await;
    };
    a_timer_that_outlives_its_schedule_is_found: Schedule, async |bench: &mut Workbench| {
        let schedule = schedule(bench);
        let deletion = ChangeSchedule { address: schedule.address.clone(), change: ScheduleChange::Delete };
        bench.run(schedule).await;
        bench.run_but(deletion, without(RecordKind::Timer)).await;
    };
}

#[tokio::test]
async fn exactly_the_reclaims_after_the_last_result_count() {
    for count in 0..3 {
        let report = told(async |bench| reclaimed_after_a_result(bench, count).await).await;
        assert_eq!(report.broken().contains(&Rule::ReclaimCount), count != 1, "{count}: {report:?}");
    }
}
