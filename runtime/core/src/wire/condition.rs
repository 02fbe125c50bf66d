//! Encodes a suspension's resume condition, which is a tree, for a command between nodes. It travels as a flat list,
//! with each parent before its members.
//!
//! The condition's JSON form would not do. Serde buffers an internally tagged enum, which hides unknown fields. And a
//! tree that is too deep would fail the whole request with all its commands, whereas the partition's owner should
//! reject only that one command.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use crate::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher};

/// The deepest tree that can be sent. Dropping a tree uses stack space for each level.
const LEVELS_MAX: usize = 1024;

const TOO_DEEP: &str = "the resume condition is nested too deeply";

/// One node of the tree. An `AllOf` has only the number of its members, which follow it in the list.
#[derive(Serialize, Deserialize)]
enum Item {
    Single { waitpoint_key: String, matcher: SignalMatcher },
    OperatorOnly,
    TimeoutOnly,
    AllOf { members: usize },
    Count { n: u32, count_kind: CountKind, matcher: Option<SignalMatcher>, waitpoints: Vec<String> },
}

pub(crate) fn serialize<S: Serializer>(condition: &ResumeCondition, serializer: S) -> Result<S::Ok, S::Error> {
    flatten(condition).map_err(ser::Error::custom)?.serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ResumeCondition, D::Error> {
    build(Vec::deserialize(deserializer)?).map_err(de::Error::custom)
}

/// Lists the nodes of a tree, without recursion.
fn flatten(condition: &ResumeCondition) -> Result<Vec<Item>, &'static str> {
    let mut items = Vec::new();
    let mut pending = vec![(condition, 1)];
    while let Some((condition, level)) = pending.pop() {
        if level > LEVELS_MAX {
            return Err(TOO_DEEP);
        }
        items.push(match condition {
            ResumeCondition::Single { waitpoint_key, matcher } => {
                Item::Single { waitpoint_key: waitpoint_key.clone(), matcher: matcher.clone() }
            }
            ResumeCondition::OperatorOnly => Item::OperatorOnly,
            ResumeCondition::TimeoutOnly => Item::TimeoutOnly,
            ResumeCondition::Composite(CompositeBody::AllOf { members }) => {
                pending.extend(members.iter().rev().map(|member| (member, level + 1)));
                Item::AllOf { members: members.len() }
            }
            ResumeCondition::Composite(CompositeBody::Count { n, count_kind, matcher, waitpoints }) => {
                Item::Count { n: *n, count_kind: *count_kind, matcher: matcher.clone(), waitpoints: waitpoints.clone() }
            }
        });
    }
    Ok(items)
}

/// Rebuilds the tree from the list that `flatten` made, without recursion.
fn build(items: Vec<Item>) -> Result<ResumeCondition, &'static str> {
    const NO_TREE: &str = "the items of the resume condition are not one tree";
    // The finished trees with their heights. The list is read backwards, so a parent finds its members on top.
    let mut trees: Vec<(ResumeCondition, usize)> = Vec::new();
    for item in items.into_iter().rev() {
        let mut height = 1;
        let tree = match item {
            Item::Single { waitpoint_key, matcher } => ResumeCondition::Single { waitpoint_key, matcher },
            Item::OperatorOnly => ResumeCondition::OperatorOnly,
            Item::TimeoutOnly => ResumeCondition::TimeoutOnly,
            Item::AllOf { members } => {
                let first = trees.len().checked_sub(members).ok_or(NO_TREE)?;
                height += trees[first..].iter().map(|(_, height)| *height).max().unwrap_or(0);
                let members = trees.drain(first..).rev().map(|(member, _)| member).collect();
                ResumeCondition::Composite(CompositeBody::AllOf { members })
            }
            Item::Count { n, count_kind, matcher, waitpoints } => {
                ResumeCondition::Composite(CompositeBody::Count { n, count_kind, matcher, waitpoints })
            }
        };
        if height > LEVELS_MAX {
            return Err(TOO_DEEP);
        }
        trees.push((tree, height));
    }
    trees.pop().filter(|_| trees.is_empty()).map(|(tree, _)| tree).ok_or(NO_TREE)
}
