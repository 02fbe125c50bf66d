//! The messages of every protocol that this build must read, from `tests/protocols/<number>.txt`.
//!
//! A line has `request` or `answer`, the variants that it is the first to show, and the message in base64. Lines are
//! never changed. `docs/internals/developing.md` says how to add lines or a file.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use leasehold_core::command::Reply;
use leasehold_core::wire::{Commands, Outcome, PROTOCOL};

use super::sample::Draw;
use super::tree::Tree;
use super::{answer, request};

fn path(protocol: u32) -> String {
    format!("{}/tests/protocols/{protocol}.txt", env!("CARGO_MANIFEST_DIR"))
}

fn columns(line: &str) -> [&str; 3] {
    line.split(' ').collect::<Vec<_>>().try_into().unwrap()
}

/// Returns new lines for the variants that `file` does not show.
fn missing_lines(file: &str) -> String {
    let mut shown: BTreeSet<_> = file.lines().flat_map(|line| columns(line)[1].split(',')).collect();
    let (draw, mut lines) = (Draw::plain(1), String::new());
    for round in 0..120_000 {
        let (kind, bytes) = match round % 4 {
            0 => ("request", request(&draw.any())),
            1 => ("answer", answer(&Outcome::Decided(Reply::Flow(draw.any())))),
            _ => ("answer", answer(&draw.any())),
        };
        let new: Vec<_> = draw.reached.take().into_iter().filter(|name| shown.insert(name)).collect();
        if !new.is_empty() {
            writeln!(lines, "{kind} {} {}", new.join(","), STANDARD.encode(bytes)).unwrap();
        }
    }
    assert_eq!(draw.known.take().into_iter().find(|name| !shown.contains(name)), None, "it was never drawn");
    lines
}

#[test]
fn the_messages_of_this_protocol_and_the_one_before_keep_their_content() {
    for protocol in (1..=PROTOCOL).rev().take(2) {
        for line in fs::read_to_string(path(protocol)).unwrap().lines() {
            let [kind, variants, message] = columns(line);
            let message = STANDARD.decode(message).unwrap();
            let again = match kind {
                "request" => Commands::decode(&message)
                    .and_then(|read| Commands::encode(read.deadline, &read.commands.iter().collect::<Vec<_>>())),
                _ => Outcome::decode_all(&message).and_then(|read| Outcome::encode_all(&read)),
            };
            let again = again.unwrap_or_else(|error| panic!("protocol {protocol}, {variants}: {error}"));
            assert_eq!(Tree::of(&again).without_nils(), Tree::of(&message).without_nils(), "{protocol} {variants}");
        }
    }
}

#[test]
fn every_variant_has_a_sample_in_this_protocol() {
    let file = fs::read_to_string(path(PROTOCOL)).unwrap_or_default();
    let missing = missing_lines(&file);
    if std::env::var_os("ADD_WIRE_SAMPLES").is_some() {
        fs::write(path(PROTOCOL), format!("{file}{missing}")).unwrap();
    }
    assert!(missing.is_empty(), "run this test once with ADD_WIRE_SAMPLES=1, which adds:\n{missing}");
}
