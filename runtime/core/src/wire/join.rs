//! Carries the policy of a join. Its JSON form refuses an invalid quorum, which is the task of the owner's rule here.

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
