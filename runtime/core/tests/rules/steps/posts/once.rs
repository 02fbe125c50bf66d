//! Each post takes effect once, in order, and a refused one holds up no other.

use super::{ask, call};
use crate::fixture::World;
use crate::steps::fixture::running;
use leasehold_core::command::flow::Limits;
use leasehold_core::explain::{Facts, Tree, explain_in};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::RecordKey;
use leasehold_core::state::PublicState::{Cancelled, Waiting, WaitingChildren};
use leasehold_core::time::TimestampMs;
use serde_json::json;
use std::sync::Arc;

fn asked(count: usize) -> (World, ExecutionId, Vec<ExecutionId>) {
    let (mut world, id) = running();
    let children = world.write(id, vec![ask("ann"); count]);
    (world, id, children)
}

#[test]
fn a_repeat_creates_nothing_even_after_retention() {
    let (mut world, _, children) = asked(1);
    let parcel = world.parcel(children[0].home());
    world.run(parcel.clone()).unwrap();
    world.answer_call(children[0]);
    world.records.remove(&RecordKey::Execution(children[0].uuid()));
    assert_eq!(world.run(parcel), Ok(1));
    assert!(world.last.is_empty());
}

#[test]
fn a_post_is_new_by_its_place_or_by_its_time() {
    for (epoch, later_ms, is_new) in [(3, -5, true), (1, 5, true), (1, 0, false)] {
        let (mut world, id, children) = asked(1);
        world.land_all();
        let next = world.write(id, [ask("ann")])[0];
        let mut parcel = world.parcel(children[0].home());
        let (place, post) = &mut parcel.posts[0];
        (place.epoch, Arc::make_mut(post).at) = (epoch, TimestampMs(world.now.0 + later_ms));
        world.run(parcel.clone()).unwrap();
        assert_eq!(world.has_landed(next), is_new, "epoch {epoch}");
        world.run(parcel).unwrap();
        assert!(world.last.is_empty());
    }
}

#[test]
fn a_decision_takes_the_posts_that_fit_and_keeps_their_order() {
    for (rows, first) in [(Limits::DEFAULT.rows, 12), (8, 1)] {
        let (mut world, _, children) = asked(12);
        world.limits.rows = rows;
        let parcel = world.parcel(children[0].home());
        assert_eq!(world.run(parcel.clone()), Ok(first));
        assert!(world.asked.len() <= 2, "{:?}", world.asked);
        while world.run(parcel.clone()).unwrap() < children.len() {}
        for child in &children {
            world.answer_call(*child);
        }
    }
}

#[test]
fn a_cancel_follows_its_spawn_in_one_delivery() {
    let (mut world, id, children) = asked(1);
    world.give_up(id);
    world.land_all();
    assert_eq!(world.public_state(children[0]), Cancelled);
    assert_eq!((world.kinds(id).as_str(), world.entries(id)[1].by_parent), ("spawn ended", true));
}

#[test]
fn a_refused_spawn_ends_as_failed_between_two_that_land() {
    let (mut world, id, children) = asked(3);
    world.create_with(|args| args.execution_id = children[1]);
    world.land_all();
    assert_eq!([children[0], children[2]].map(|child| world.public_state(child)), [Waiting, WaitingChildren]);
    let end = world.last_entry(id);
    assert_eq!((end["of"].as_u64(), end["outcome"].as_str()), (Some(2), Some("failed")));
    assert!(end["reason"].as_str().unwrap().contains("is taken"), "{end}");
    assert_eq!((world.head(id).open_children, world.execution(children[1]).parent()), (2, Ok(None)));
    assert_ne!(world.landed(id, super::adopting(ask("ann"), 2)), children[1]);
}

#[test]
fn a_spawn_that_its_partition_refuses_is_noted_as_a_loss() {
    let (mut world, _, children) = asked(1);
    world.create_with(|args| args.execution_id = children[0]);
    world.land_all();
    assert!(world.noted_loss().is_some_and(|reason| reason.contains("is taken")));
}

#[test]
fn explain_warns_of_a_spawn_that_its_partition_has_refused() {
    let (mut world, id, children) = asked(1);
    world.create_with(|args| args.execution_id = children[0]);
    world.land_all();
    let mut tree = Tree::default();
    world.entries(id).iter().for_each(|entry| tree.review.push(entry));
    let warnings = explain_in(&world.execution(id), &Facts::default(), &tree).warnings;
    assert!(warnings.iter().any(|one| one.cause == "step_refused" && one.detail.contains("is taken")), "{warnings:?}");
}

#[test]
fn a_tell_that_its_partition_refuses_is_noted_as_a_loss() {
    let mut world = World::new();
    let id = world.send_call("ann", "pay", "pause");
    world.take_call(id);
    world.end_call(id, None, json!({"tells": [call("bob", "mail")]})).unwrap();
    // The sender has made all other checks, so the receiver's address must move.
    world.partitions.num_flow_partitions += 1;
    world.land_at(world.posts[0].to);
    assert!(world.noted_loss().is_some_and(|reason| reason.contains("not in the partition")));
}
