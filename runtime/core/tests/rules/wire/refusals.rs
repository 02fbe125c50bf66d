//! Messages of a newer node, and messages that are broken.

use leasehold_core::command::{Command, Operation, Reply, Suspend};
use leasehold_core::error::{BackendErrorKind, EngineError, ValidationKind};
use leasehold_core::suspension::{CompositeBody, ResumeCondition};
use leasehold_core::wire::{Commands, Outcome};

use super::sample::Draw;
use super::tree::Tree;
use super::{DEADLINE, answer, forward, request};

fn refusal(request: &[u8]) -> String {
    match Commands::decode(request) {
        Err(EngineError::Validation { kind: ValidationKind::InvalidInput, detail, .. }) => detail,
        other => panic!("{other:?}"),
    }
}

fn unreadable(answer: &[u8]) -> String {
    match Outcome::decode_all(answer) {
        Err(EngineError::Transport { kind: BackendErrorKind::Protocol, message, .. }) => message,
        other => panic!("{other:?}"),
    }
}

/// Returns one copy of the message for each struct in it, with an unknown field there.
fn with_a_later_field(message: &[u8]) -> Vec<Tree> {
    let tree = Tree::of(message);
    let copy = |target: usize| {
        let (mut copy, mut seen) = (tree.clone(), 0);
        copy.each_map(&mut |map| {
            // A plain sample has one entry in a map of tags or amounts, as in a variant.
            if map.len() > 1 {
                if seen == target {
                    map.insert("later_field".into(), Tree::List(vec![Tree::Unsigned(7)]));
                }
                seen += 1;
            }
        });
        (seen > target).then_some(copy)
    };
    (0..).map_while(copy).collect()
}

#[test]
fn an_unknown_field_refuses_a_request_and_is_ignored_in_an_answer() {
    let draw = Draw::plain(20);
    let (mut requests, mut answers) = (0, 0);
    for _ in 0..2_000 {
        let (command, outcome): (Command, Outcome) = draw.any();
        for later in with_a_later_field(&request(&command)) {
            let detail = refusal(&later.bytes());
            // A trace context refuses the field by itself, and also lists its own.
            let detail = detail.trim_end_matches(", expected `traceparent` or `tracestate`");
            assert!(detail.contains("unknown field") && detail.ends_with("later_field`"), "{detail}");
            requests += 1;
        }
        for later in with_a_later_field(&answer(&outcome)) {
            assert_eq!(Outcome::decode_all(&later.bytes()), Ok(vec![outcome.clone()]));
            answers += 1;
        }
    }
    assert!(requests > 4_000 && answers > 200, "{requests} {answers}");
}

#[test]
fn an_unknown_command_refuses_the_whole_request_by_name() {
    let draw = Draw::plain(21);
    let mut tree =
        Tree::of(&Commands::encode(DEADLINE, &[&Command::Age(draw.any()), &Command::Delay(draw.any())]).unwrap());
    tree.each_map(&mut |map| {
        if let Some(arguments) = map.remove("Delay") {
            map.insert("Teleport".into(), arguments);
        }
    });
    let detail = refusal(&tree.bytes());
    assert!(detail.contains("unknown variant `Teleport`") && detail.len() <= 200, "{detail}");
}

#[test]
fn a_length_beyond_the_message_is_refused_before_decoding() {
    // An array, a map, a text and bytes of 2^32 - 1 items.
    for marker in [0xdd, 0xdf, 0xdb, 0xc6] {
        let hostile = [marker, 0xff, 0xff, 0xff, 0xff, 0xc0];
        assert!(refusal(&[b"\x81\xa8commands", &hostile[..]].concat()).contains("shorter than its lengths"));
        assert!(unreadable(&hostile).contains("shorter than its lengths"));
    }
}

#[test]
fn a_message_that_is_cut_or_continued_is_refused() {
    let whole = request(&Command::CreateExecution(Draw::plain(22).any()));
    for length in 0..whole.len() {
        assert!(refusal(&whole[..length]).contains("shorter than its lengths"));
    }
    assert!(refusal(&[&whole[..], b"\xc0"].concat()).contains("left over"));
    assert!(refusal(b"\xd4\x01\x01").contains("extension type"));
}

#[test]
fn deep_nesting_is_refused_before_decoding() {
    let nested =
        |levels: usize| [&b"\x91\x81\xa7Decided"[..], &b"\x81\xa8Admitted".repeat(levels), b"\x81\xa3Age\xc3"].concat();
    let deepest = (0..61).fold(Reply::Age(true), |reply, _| Reply::Admitted(Box::new(reply)));
    assert_eq!(Outcome::decode_all(&nested(61)), Ok(vec![Outcome::Decided(deepest)]));
    for levels in [62, 100_000] {
        assert!(unreadable(&nested(levels)).contains("nested too deeply"));
    }
    assert!(refusal(&vec![0x91; 100_000]).contains("nested too deeply"));
}

fn suspend_on(levels: usize) -> Command {
    let wrap = |member, _| ResumeCondition::Composite(CompositeBody::AllOf { members: vec![member] });
    let resume_condition = (1..levels).fold(ResumeCondition::TimeoutOnly, wrap);
    Suspend { resume_condition, ..Draw::plain(23).any() }.into_command()
}

#[test]
fn a_resume_condition_far_too_deep_for_the_rule_still_travels() {
    forward(&suspend_on(200));
    assert!(Commands::decode(&request(&suspend_on(1024))).is_ok());
    let error = Commands::encode(DEADLINE, &[&suspend_on(1025)]).unwrap_err();
    assert!(error.to_string().contains("nested too deeply"), "{error}");
}

#[test]
fn a_list_of_conditions_that_is_no_tree_or_too_deep_is_refused() {
    let changed = |change: fn(&mut Vec<Tree>)| {
        let mut tree = Tree::of(&request(&suspend_on(1024)));
        tree.each_map(&mut |map| {
            if let Some(Tree::List(items)) = map.get_mut("resume_condition") {
                change(items);
            }
        });
        refusal(&tree.bytes())
    };
    assert!(changed(|items| items.insert(0, items[0].clone())).contains("nested too deeply"));
    assert!(changed(Vec::clear).contains("not one tree"));
    assert!(changed(|items| items.truncate(5)).contains("not one tree"));
    assert!(changed(|items| items.push(items[1023].clone())).contains("not one tree"));
}
