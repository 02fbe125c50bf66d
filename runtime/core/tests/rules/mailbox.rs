//! The queue of a mailbox against a plain list, and the limits and costs that no public answer shows.

use crate::fixture::{World, holder, instance, offered, operator, refused, worker};
use leasehold_core::command::{
    CancelExecution, Claim, ClaimOutcome, CreateExecution, FailExecution, FenceTriple, FinishMessages, ReadMailbox,
    ReplayExecution, StartMailbox, StopMailbox,
};
use leasehold_core::ids::{ExecutionId, LeaseFence, Namespace};
use leasehold_core::mailbox::{
    FinishOutcome, FinishedMessage, Mailbox, MailboxAddress, MailboxPage, OPEN_MESSAGES_MAX, PoisonChoice, thin_events,
};
use leasehold_core::partition::{PartitionConfig, fnv1a64};
use leasehold_core::record::{Holder, Kinded, Named, RecordKey, RecordKind};
use leasehold_core::state::PublicState;
use std::sync::Arc;

const POLICY: &str =
    r#"{"mailbox": {"name": "cart", "key": "ann", "actor": true}, "retry_policy": {"max_retries": 0}}"#;

fn address() -> MailboxAddress {
    MailboxAddress::new(Namespace::new("tests"), "cart", "ann").unwrap()
}

fn message(world: &mut World) -> CreateExecution {
    let execution_id = address().place(world.mint(), &PartitionConfig::default());
    let (execution_kind, input_payload, policy_json) = ("cart.add".into(), "1".into(), Some(POLICY.into()));
    CreateExecution { execution_id, execution_kind, input_payload, policy_json, ..world.create_args() }
}

fn send(world: &mut World) -> ExecutionId {
    let create = message(world);
    world.run(create).unwrap().execution_id()
}

fn lease(world: &mut World, execution_id: ExecutionId) -> LeaseFence {
    let claim = Claim {
        execution_id,
        worker_id: worker(),
        worker_instance_id: instance(),
        holder: Holder::Remote,
        capabilities: offered(&["leasehold.actor.cart"]),
        request_id: None,
        lease_id: world.lease_id(),
        attempt_id: world.attempt_id(),
        lease_ttl_ms: 1000,
    };
    let Ok(ClaimOutcome::Claimed(claimed)) = world.run(claim) else { panic!("{execution_id} is not free") };
    claimed.fence()
}

fn finish(world: &mut World, ids: &[ExecutionId], fence: LeaseFence) {
    let mut finish = FinishMessages::new(ids[0], fence, None);
    (finish.pure, finish.messages) = (true, ids.iter().copied().map(FinishedMessage::new).collect());
    assert_eq!(world.run(finish).unwrap().outcome, FinishOutcome::Finished);
}

fn fail(world: &mut World, execution_id: ExecutionId) {
    let fail = FailExecution {
        execution_id,
        fence: lease(world, execution_id).into(),
        attempt_index: None,
        failure_reason: "a bug".to_owned(),
        failure_category: "bug".to_owned(),
        failure_class: None,
        retry_policy_json: None,
        source: holder(),
    };
    world.run(fail).unwrap();
}

fn read(world: &mut World) -> Arc<Mailbox> {
    world.run(ReadMailbox { address: address(), with_state: false }).unwrap().mailbox
}

/// Returns all messages in order, and checks the links between their pages.
fn listed(world: &mut World) -> Vec<ExecutionId> {
    let mailbox = read(world);
    let (mut ids, mut pages, mut previous) = (mailbox.first.clone(), mailbox.pages, None);
    assert!(pages.is_none() || ids.len() >= 64);
    while let Some((number, last)) = pages {
        let page = world.records[&MailboxPage::key_of(&address(), number)].named::<MailboxPage>().unwrap();
        assert!(!page.ids.is_empty() && previous.replace(number).is_none_or(|previous| previous == page.previous));
        ids.extend(&page.ids);
        pages = (number != last).then_some((page.next, last));
    }
    assert_eq!(mailbox.count, ids.len() as u64);
    ids
}

#[test]
fn a_long_queue_keeps_its_order_whichever_pages_are_emptied() {
    // The first 128 messages lie in the mailbox itself, and the others in four pages.
    for emptied in [[128, 128, 256], [256, 256, 256], [512, 256, 128], [100, 200, 0]] {
        let (mut world, mut cancelled) = (World::new(), Vec::new());
        let mut model: Vec<_> = (0..640).map(|_| send(&mut world)).collect();
        for from in emptied {
            let mut ids: Vec<_> = model.drain(from..from + 128).collect();
            ids.sort_by_key(|id| fnv1a64(id.uuid().as_bytes()));
            for execution_id in ids {
                let (reason, source, fence) = (String::new(), operator(), FenceTriple::NONE);
                world.run(CancelExecution { execution_id, reason, source, fence, if_replays: None }).unwrap();
                cancelled.push(execution_id);
            }
            assert_eq!(listed(&mut world), model);
        }
        for &execution_id in &cancelled[..130] {
            world.run(ReplayExecution::new(execution_id)).unwrap();
            model.push(execution_id);
        }
        assert!(world.largest < 10, "no change grows with the queue: {}", world.largest);
        while !model.is_empty() {
            assert_eq!(listed(&mut world), model);
            assert!(model[1..].iter().all(|id| world.public_state(*id) == PublicState::WaitingChildren));
            let batch: Vec<_> = model.drain(..model.len().min(64)).collect();
            let fence = lease(&mut world, batch[0]);
            finish(&mut world, &batch, fence);
        }
        let is_left = |key: &&RecordKey| matches!(key, RecordKey::Named(key) if key.kind != RecordKind::Reminder);
        assert_eq!(world.records.keys().find(is_left), None);
    }
}

#[test]
fn a_completed_message_logs_only_its_completion() {
    let (mut world, mut told) = (World::new(), Vec::new());
    let mut note = |world: &mut World| {
        thin_events(&mut world.last);
        told.push((world.last.events.len(), world.told()));
    };
    let id = send(&mut world);
    note(&mut world);
    let fence = lease(&mut world, id);
    note(&mut world);
    finish(&mut world, &[id], fence);
    note(&mut world);
    assert_eq!(told, [(0, vec![]), (0, vec![]), (1, vec!["completed: success".to_owned()])]);
}

#[test]
fn a_full_mailbox_refuses_a_client_and_names_the_remedy() {
    let mut world = World::new();
    send(&mut world);
    let mut mailbox = Arc::unwrap_or_clone(read(&mut world));
    mailbox.count = OPEN_MESSAGES_MAX - 1;
    world.records.insert(mailbox.key(), Arc::new(mailbox).into_record());
    send(&mut world);
    let create = message(&mut world);
    let error = refused(world.run(create), "resource_exhausted").to_string();
    assert!(error.contains("cart/ann is full") && error.contains("leasehold actor show"), "{error}");
}

#[test]
fn poison_can_be_retried_beyond_the_limit_of_replays() {
    let mut world = World::new();
    let ids = [(); 2].map(|()| send(&mut world));
    for _ in 0..12 {
        fail(&mut world, ids[0]);
        assert_eq!(read(&mut world).poison(), Some(ids[0]));
        world.run(StartMailbox { address: address(), poison: Some(PoisonChoice::Retry) }).unwrap();
        assert_eq!(listed(&mut world), ids);
    }
}

#[test]
fn only_a_resume_ends_the_pause_of_an_operator_in_which_the_front_has_failed() {
    for replays in [true, false] {
        let mut world = World::new();
        let [execution_id, next] = [(); 2].map(|()| send(&mut world));
        world.run(StopMailbox { address: address(), reason: Some("audit".to_owned()) }).unwrap();
        fail(&mut world, execution_id);
        if replays {
            world.run(ReplayExecution::new(execution_id)).unwrap();
        }
        assert_eq!(read(&mut world).pause.as_ref().unwrap().reason.as_deref(), Some("audit"));
        world.run(StartMailbox { address: address(), poison: (!replays).then_some(PoisonChoice::Retry) }).unwrap();
        assert_eq!(
            (listed(&mut world), world.public_state(execution_id)),
            (vec![execution_id, next], PublicState::Waiting)
        );
    }
}
