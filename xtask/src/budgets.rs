//! `cargo xtask budgets`: compares the weight of the tests' build with the limits in `xtask/budgets.txt`.
//!
//! It counts, because the time of one build varies more than any change of the code would move it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, output};
use crate::{demo, table, test};

const FILE: &str = "xtask/budgets.txt";

const SERVER: &str = "--edges normal,build --package leasehold";

/// The arguments of `cargo tree` for what users build.
const SELECTIONS: [(&str, &str); 3] = [
    ("the server", SERVER),
    ("an embedded SQLite node", "--edges normal,build --package leasehold --no-default-features --features sqlite"),
    ("a remote worker", "--edges normal,build --package leasehold-sdk --no-default-features --features remote"),
];

/// The libraries that have a limit of their own.
const LARGEST: [&str; 3] = ["leasehold-actors", "leasehold-core", "leasehold-http"];

type Counts = BTreeMap<String, usize>;

/// The features of packages, by name and version.
type Packages = BTreeMap<(String, String), BTreeSet<String>>;

/// Builds what is missing, prints each count beside its limit, and fails if one is above it.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("budgets"));
    }
    let limits = parse(&fs::read_to_string(workspace.root().join(FILE)).during(FILE)?)?;
    let server = packages(workspace, SERVER)?;
    let all = artifacts(workspace, test::ALL_TARGETS)?;
    let mut counts = count_packages(workspace, &server)?;
    counts.extend(count_units(workspace, &all)?);
    counts.extend(count_functions(&server, &all)?);
    let limit = |name: &String| limits.get(name).map_or("none".to_owned(), usize::to_string);
    let rows: Vec<_> = counts.iter().map(|(name, count)| vec![name.clone(), count.to_string(), limit(name)]).collect();
    println!("{}", table::render(&["budget", "count", "limit"], &rows));
    verdict(&counts, &limits)
}

fn parse(text: &str) -> Outcome<Counts> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let limit = |line: &str| {
        let (name, number) = line.split_once('=')?;
        Some((name.trim().to_owned(), number.trim().parse().ok()?))
    };
    lines
        .map(|line| limit(line).ok_or_else(|| Failure::new(format!("{FILE}: `{line}` is not NAME = NUMBER"))))
        .collect()
}

fn verdict(counts: &Counts, limits: &Counts) -> Outcome {
    let over = counts.iter().filter(|(name, count)| limits.get(*name).is_none_or(|limit| *count > limit));
    let over = over.map(|(name, count)| format!("{name} = {count}: lower it, or raise its limit and say why"));
    let unused = limits.keys().filter(|name| !counts.contains_key(*name));
    let faults: Vec<_> = over.chain(unused.map(|name| format!("{name}: nothing was counted"))).collect();
    if faults.is_empty() { Ok(()) } else { Err(Failure::new(format!("{FILE}:\n{}", faults.join("\n")))) }
}

fn count_packages(workspace: &Workspace, server: &Packages) -> Outcome<Counts> {
    let lock = fs::read_to_string(workspace.root().join("Cargo.lock")).during("Cargo.lock")?;
    let mut counts = Counts::from([("packages in Cargo.lock".to_owned(), lock.matches("[[package]]").count())]);
    for (name, selection) in SELECTIONS {
        counts.insert(format!("packages of {name}"), packages(workspace, selection)?.len());
    }
    for (package, tested) in packages(workspace, "--workspace")? {
        let added = server.get(&package).map_or(0, |shipped| tested.difference(shipped).count());
        if added > 0 {
            *counts.entry(format!("features that the tests add to {}", package.0)).or_default() += added;
        }
    }
    Ok(counts)
}

/// Returns the packages that `cargo tree` lists for these arguments.
pub fn packages(workspace: &Workspace, selection: &str) -> Outcome<Packages> {
    // One platform gives the same counts on every machine.
    let mut tree = workspace.cargo(&["tree", "--target=x86_64-unknown-linux-gnu", "--prefix=none", "--format={f} {p}"]);
    let mut packages = Packages::new();
    for line in output(tree.args(selection.split(' ')))?.lines() {
        if let [features, name, version, ..] = line.split(' ').collect::<Vec<_>>()[..] {
            let features = features.split_terminator(',').map(str::to_owned);
            packages.entry((name.to_owned(), version.to_owned())).or_default().extend(features);
        }
    }
    Ok(packages)
}

/// Returns cargo's message about each unit of a build.
pub fn artifacts(workspace: &Workspace, targets: &str) -> Outcome<Vec<Value>> {
    let messages = output(workspace.build("debug", targets).arg("--message-format=json-render-diagnostics"))?;
    let messages: Result<Vec<Value>, _> = messages.lines().map(serde_json::from_str).collect();
    let messages = messages.during("the messages of cargo")?;
    Ok(messages.into_iter().filter(|message| message["reason"] == "compiler-artifact").collect())
}

fn count_units(workspace: &Workspace, all: &[Value]) -> Outcome<Counts> {
    let quick = artifacts(workspace, test::QUICK_TARGETS)?;
    let is_in = |build: &[Value], unit: &Value| build.iter().any(|other| other["filenames"] == unit["filenames"]);
    let demo = artifacts(workspace, demo::TARGETS)?;
    let repeated = demo.iter().filter(|unit| !is_in(&quick, unit) || !is_in(all, unit));
    let of_kind = |kind: &'static str| all.iter().filter(move |unit| unit["target"]["kind"][0] == kind);
    let optimised = of_kind("proc-macro").filter(|unit| unit["profile"]["opt_level"] != "0");
    Ok(Counts::from([
        ("units of the demo that the tests build again".to_owned(), repeated.count()),
        ("optimised procedural macros".to_owned(), optimised.count()),
        ("test programs".to_owned(), all.iter().filter(|unit| unit["profile"]["test"] == true).count()),
        ("examples".to_owned(), of_kind("example").filter(|unit| unit["profile"]["test"] == false).count()),
    ]))
}

fn count_functions(server: &Packages, all: &[Value]) -> Outcome<Counts> {
    let mut counts = Counts::new();
    for unit in all {
        let name = unit["target"]["name"].as_str().unwrap_or_default().replace('_', "-");
        let file = unit["filenames"][0].as_str().unwrap_or_default();
        let is_library = unit["target"]["kind"][0] == "lib" && unit["profile"]["test"] == false;
        if !is_library || !name.starts_with("leasehold") || !server.keys().any(|package| package.0 == name) {
            continue;
        }
        let symbols =
            output(Command::new("nm").args(["--quiet", "--defined-only", "--print-size", "--radix=d", file]))?;
        let sizes = function_sizes(&symbols);
        if sizes.is_empty() {
            return Err(Failure::new(format!("nm lists no function in {file}")));
        }
        *counts.entry("functions in all libraries".to_owned()).or_default() += sizes.len();
        *counts.entry("kilobytes of code in all libraries".to_owned()).or_default() +=
            sizes.values().sum::<usize>() / 1000;
        if LARGEST.contains(&&*name) {
            counts.insert(format!("functions in {name}"), sizes.len());
        }
    }
    Ok(counts)
}

/// Returns the bytes of each function in a listing of `nm`. A copy in a further codegen unit does not count.
fn function_sizes(symbols: &str) -> BTreeMap<&str, usize> {
    let functions = symbols.lines().filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
        [_, size, "t" | "T" | "W", name] => Some((name, size.parse().ok()?)),
        _ => None,
    });
    functions.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_fails_above_its_limit_without_one_and_if_it_is_missing() {
        let limits = parse("# A reason.\n\ntest programs = 2\n").unwrap();
        let judged = |counts| verdict(&parse(counts).unwrap(), &limits);
        assert_eq!(judged("test programs = 2"), Ok(()));
        for counts in ["test programs = 3", "test programs = 2\nexamples = 1", ""] {
            assert!(judged(counts).is_err(), "{counts}");
        }
        assert!(parse("test programs = 2,000").is_err());
    }

    #[test]
    fn only_functions_are_counted_and_each_once() {
        let symbols = "a.o:\n0000 0012 T first\n0000 0090 r table\n0000 0030 t second\n\nb.o:\n0000 0030 t second\n";
        assert_eq!(function_sizes(symbols), BTreeMap::from([("first", 12), ("second", 30)]));
    }
}
