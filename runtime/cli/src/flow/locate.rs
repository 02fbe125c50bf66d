//! Rewrites the server's error about a submitted flow, so that it names the member and its line in the flow file.
//!
//! A *part* is a slice of the file's text, from which [`FlowFile::place`] computes the line.

use super::file::FlowFile;
use super::object::{Object, items};
use crate::refusal::Refusal;
use leasehold_core::error::RefusalCause;
use leasehold_input::{nearest, shown};

/// A dependency, with the part of the file that declares it.
struct Dependency<'a> {
    upstream: String,
    downstream: String,
    part: &'a str,
}

/// Returns `file:line: cause` for a refusal that concerns the file.
pub(super) fn reword(file: &FlowFile<'_>, refusal: &Refusal) -> Option<String> {
    let message = &refusal.fields().message?;
    let is_input = matches!(refusal.status.as_u16(), 400 | 422);
    let (part, cause) = match refusal.code() {
        "cycle_detected" | "self_referencing_edge" => cycle(&dependencies(file))?,
        _ if !is_input => return None,
        // The server's index also counts the dependencies from `after`, so it does not match the file's `edges`. Search
        // the file instead.
        _ if refusal.field_with(RefusalCause::UnknownMember).is_some() => unknown_member(file)?,
        _ => by_path(file, detail(refusal, message)),
    };
    Some(format!("{}: {cause}", file.place(part)))
}

/// Removes the code and the general words that open a message.
fn detail<'a>(refusal: &Refusal, message: &'a str) -> &'a str {
    [refusal.code(), "invalid JSON", "an argument was refused"].into_iter().fold(message, |rest, opening| {
        rest.strip_prefix(opening).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(rest)
    })
}

/// Finds the part that a path in the message names, such as `members[2].join.k`. Returns it with the reworded message.
fn by_path<'a>(file: &FlowFile<'a>, detail: &str) -> (&'a str, String) {
    let in_list = |list: &str| {
        let (before, rest) = detail.split_once(list)?;
        let (index, rest) = rest.split_once(']')?;
        let (index, rest) = (index.parse::<usize>().ok()?, rest.trim_start_matches(['.', ':', ' ']));
        let (part, label) = if list == "edges[" {
            (*items(file.top.get("edges")?)?.get(index)?, "edge".to_owned())
        } else {
            let (part, member) = file.members.get(index)?;
            (
                *part,
                member.text("name").map_or_else(|| "member".to_owned(), |name| format!("member `{}`", shown(&name))),
            )
        };
        // The paths in a policy's refusal start at the policy.
        let policy = Object::parse(part)?.get("policy").filter(|_| before.contains("policy"));
        Some((descend(policy.unwrap_or(part), rest), format!("{label}: {before}{rest}")))
    };
    // The server may call the members `nodes`. A path that names no item of a list starts at the top of the file.
    ["members[", "nodes[", "edges["].into_iter().find_map(in_list).unwrap_or_else(|| {
        let detail = detail.strip_prefix("nodes:").map_or_else(|| detail.to_owned(), |rest| format!("members:{rest}"));
        (descend(file.text.trim_start(), &detail), detail)
    })
}

/// Descends into the fields that a message names, up to the first name in backticks.
fn descend<'a>(part: &'a str, message: &str) -> &'a str {
    let words = message.split('`').take(2).flat_map(|text| text.split(['.', ':', '[']));
    words.fold(part, |part, word| Object::parse(part).and_then(|object| object.get(word.trim())).unwrap_or(part))
}

/// Lists the dependencies from the file's `edges`, and from each member's `after`.
fn dependencies<'a>(file: &FlowFile<'a>) -> Vec<Dependency<'a>> {
    let list = |object: &Object<'a>, name| object.get(name).and_then(items).into_iter().flatten();
    let edges = list(&file.top, "edges").filter_map(|part| {
        let edge = Object::parse(part)?;
        Some(Dependency { upstream: edge.text("upstream")?, downstream: edge.text("downstream")?, part })
    });
    let after = file.members.iter().flat_map(|(_, member)| {
        list(member, "after").filter_map(|part| {
            Some(Dependency { upstream: serde_json::from_str(part).ok()?, downstream: member.text("name")?, part })
        })
    });
    edges.chain(after).collect()
}

/// Finds the first dependency that names a missing member, and suggests a similar name.
fn unknown_member<'a>(file: &FlowFile<'a>) -> Option<(&'a str, String)> {
    let mut names: Vec<String> = file.members.iter().filter_map(|(_, member)| member.text("name")).collect();
    names.sort_unstable();
    dependencies(file).into_iter().find_map(|Dependency { upstream, downstream, part }| {
        let unknown = [&upstream, &downstream].into_iter().find(|name| names.binary_search(name).is_err())?;
        let hint = nearest(unknown, names.iter().map(String::as_str));
        let hint = hint.map_or_default(|name| format!("; did you mean `{name}`?"));
        let [downstream, upstream, unknown] = [&downstream, &upstream, unknown].map(|name| shown(name));
        Some((part, format!("`{downstream}` comes after `{upstream}`, but no member is named `{unknown}`{hint}")))
    })
}

/// Finds a cycle, and returns one of its dependencies with a description.
fn cycle<'a>(dependencies: &[Dependency<'a>]) -> Option<(&'a str, String)> {
    let ends: Vec<_> = dependencies.iter().map(|given| (&*given.upstream, &*given.downstream)).collect();
    leasehold_input::circle(&ends).map(|(index, message)| (dependencies[index].part, message))
}
