//! Encodes the policy that says how many of a flow member's dependencies must succeed, for a command between nodes.
//!
//! The type's own deserialiser rejects an invalid quorum, which would fail the whole request. This form checks nothing,
//! so that the rule on the partition's owner rejects only that command.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::flow::{EdgeGroupPolicy, OnSatisfied};

#[derive(Serialize, Deserialize)]
#[serde(remote = "EdgeGroupPolicy")]
enum Unchecked {
    AllOf,
    AnyOf { on_satisfied: OnSatisfied },
    Quorum { k: u32, on_satisfied: OnSatisfied },
    Always,
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Policy(#[serde(with = "Unchecked")] EdgeGroupPolicy);

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
pub(crate) fn serialize<S: Serializer>(policy: &Option<EdgeGroupPolicy>, serializer: S) -> Result<S::Ok, S::Error> {
    policy.map(Policy).serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<EdgeGroupPolicy>, D::Error> {
    Ok(Option::<Policy>::deserialize(deserializer)?.map(|policy| policy.0))
}
