//! Defines partitions, and the hash that assigns a key to one.
//!
//! A partition is identified by a *family* and an index. The families hold flows and executions, budgets, quotas, and
//! the global records of the system partition. The partitions of all executions are called *flow partitions*, even for
//! executions without a flow. The number of partitions in each family is fixed for the life of a store.
//!
//! A key belongs to the partition given by its CRC-16 modulo that number. A CRC can be steered: the last two bytes of
//! the input can give it any value. `beside` and `moved` use that to put a uuid into a chosen partition.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::error::EngineError;

const CRC16_POLYNOMIAL: u16 = 0x1021;
const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// The remainder of every possible byte, so that hashing costs one step a byte.
const CRC16_TABLE: [u16; 256] = crc16_table();

const fn crc16_table() -> [u16; 256] {
    let mut table = [0_u16; 256];
    let mut byte = 0_usize;
    while byte < 256 {
        let mut remainder = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            let carry = remainder & 0x8000 != 0;
            remainder <<= 1;
            if carry {
                remainder ^= CRC16_POLYNOMIAL;
            }
            bit += 1;
        }
        table[byte] = remainder;
        byte += 1;
    }
    table
}

/// CRC-16/XMODEM: polynomial 0x1021, start 0, no reflection, no final xor.
pub fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc: u16, byte| {
        let slot = usize::from((crc >> 8) ^ u16::from(*byte));
        (crc << 8) ^ CRC16_TABLE[slot]
    })
}

/// Returns the two bytes that must follow an input with the CRC `before`, so that the whole has the CRC `wanted`.
fn crc16_ending(before: u16, wanted: u16) -> [u8; 2] {
    // Two input bytes shift the remainder 16 times, so undo 16 shifts. The low bit shows whether a shift applied the
    // polynomial.
    let turned_back = (0..16).fold(wanted, |crc, _| match crc & 1 {
        0 => crc >> 1,
        _ => (crc ^ CRC16_POLYNOMIAL) >> 1 | 0x8000,
    });
    (before ^ turned_back).to_be_bytes()
}

/// Replaces the last two bytes of a uuid, so that it shares the partition of another under any count of partitions.
pub(crate) fn beside(mut bytes: [u8; 16], other: uuid::Uuid) -> uuid::Uuid {
    let (before, ending) = bytes.split_at_mut(14);
    ending.copy_from_slice(&crc16_ending(crc16(before), crc16(other.as_bytes())));
    uuid::Uuid::from_bytes(bytes)
}

/// FNV-1a with 64 bits.
pub fn fnv1a64(bytes: &[u8]) -> u64 {
    bytes.iter().fold(FNV_OFFSET, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(FNV_PRIME))
}

/// FNV-1a of the text with its two halves folded together, as 8 hex digits.
/// A short name for a capability set in logs; it proves nothing.
pub fn fnv_digest8(text: &str) -> String {
    let hash = fnv1a64(text.as_bytes());
    format!("{:08x}", (hash >> 32) as u32 ^ hash as u32)
}

/// The number of partitions in each family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct PartitionConfig {
    /// Partitions of flows and their executions.
    pub num_flow_partitions: u16,
    /// Partitions of budgets.
    pub num_budget_partitions: u16,
    /// Partitions of quota policies.
    pub num_quota_partitions: u16,
}

impl Default for PartitionConfig {
    fn default() -> Self {
        Self { num_flow_partitions: 256, num_budget_partitions: 32, num_quota_partitions: 32 }
    }
}

impl PartitionConfig {
    /// Refuses a family without partitions: nothing could be placed in it.
    pub fn validate(&self) -> Result<(), EngineError> {
        let counts = [
            ("num_flow_partitions", self.num_flow_partitions),
            ("num_budget_partitions", self.num_budget_partitions),
            ("num_quota_partitions", self.num_quota_partitions),
        ];
        match counts.into_iter().find(|(_, count)| *count == 0) {
            Some((name, _)) => Err(EngineError::invalid_input(format!("{name} must be at least 1"))),
            None => Ok(()),
        }
    }

    /// Returns the number of partitions in the family; the system family has exactly one.
    pub const fn count(&self, family: PartitionFamily) -> u16 {
        match family {
            PartitionFamily::Flow | PartitionFamily::Execution => self.num_flow_partitions,
            PartitionFamily::Budget => self.num_budget_partitions,
            PartitionFamily::Quota => self.num_quota_partitions,
            PartitionFamily::System => 1,
        }
    }

    /// Returns the flow partitions in order.
    pub fn flows(&self) -> impl Iterator<Item = Partition> + Clone + use<> {
        (0..self.num_flow_partitions).map(Partition::flow)
    }

    /// Returns the partitions of every family in order.
    pub fn all(&self) -> impl Iterator<Item = Partition> + Clone + use<> {
        use PartitionFamily::{Budget, Flow, Quota, System};
        [Flow, Budget, Quota, System].map(|family| self.of_family(family)).into_iter().flatten()
    }

    /// Returns the partitions of one family in order.
    pub fn of_family(&self, family: PartitionFamily) -> impl Iterator<Item = Partition> + Clone + use<> {
        (0..self.count(family)).map(move |index| Partition { family, index })
    }

    /// Returns true if a store with these counts has the partition.
    pub const fn contains(&self, partition: Partition) -> bool {
        partition.index < self.count(partition.family)
    }

    /// The partition in which a flow lives, and with it all its members.
    pub fn of_flow(&self, flow_id: crate::ids::FlowId) -> u16 {
        self.partition_of(PartitionFamily::Flow, flow_id.as_uuid().as_bytes()).index
    }

    /// The partition of the family that these bytes hash to.
    pub fn partition_of(&self, family: PartitionFamily, bytes: &[u8]) -> Partition {
        // A count of zero is refused at start by `validate`; the floor of one
        // only keeps an unvalidated configuration from dividing by zero.
        let index = crc16(bytes) % self.count(family).max(1);
        Partition { family, index }
    }

    /// Replaces the last two bytes of a uuid so that it hashes to this flow partition.
    ///
    /// Several CRC values map to that partition. The old bytes choose among them, which keeps some of their randomness.
    pub(crate) fn moved(&self, uuid: uuid::Uuid, partition: u16) -> uuid::Uuid {
        let count = u32::from(self.num_flow_partitions.max(1));
        let mut bytes = uuid.into_bytes();
        let (before, ending) = bytes.split_at_mut(14);

        let choice = u32::from(u16::from_be_bytes([ending[0], ending[1]]));
        let choices = (u32::from(u16::MAX) - u32::from(partition)) / count + 1;
        let hash = u32::from(partition) + choice % choices * count;
        ending.copy_from_slice(&crc16_ending(crc16(before), hash as u16));
        uuid::Uuid::from_bytes(bytes)
    }
}

/// The kind of record that a partition holds.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, bincode::Encode, bincode::Decode,
)]
#[serde(rename_all = "snake_case")]
pub enum PartitionFamily {
    /// Flow records and execution records.
    Flow,
    /// Another name for [`Self::Flow`]: the same tag and the same place, yet unequal in memory.
    Execution,
    /// Budgets.
    Budget,
    /// Quota policies.
    Quota,
    /// Records of the cluster as a whole, such as workers and lanes.
    System,
}

impl PartitionFamily {
    /// The letters in front of the index in a hash tag.
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::Flow | Self::Execution => "fp",
            Self::Budget => "b",
            Self::Quota => "q",
            Self::System => "s",
        }
    }

    fn from_prefix(prefix: &str) -> Option<Self> {
        match prefix {
            "fp" => Some(Self::Flow),
            "b" => Some(Self::Budget),
            "q" => Some(Self::Quota),
            "s" => Some(Self::System),
            _ => None,
        }
    }
}

/// One partition.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, bincode::Encode, bincode::Decode,
)]
pub struct Partition {
    /// The kind of record that a partition holds.
    pub family: PartitionFamily,
    /// Its number within the family.
    pub index: u16,
}

impl Partition {
    /// The partition that holds the records of the cluster as a whole.
    pub const SYSTEM: Self = Self { family: PartitionFamily::System, index: 0 };

    /// The flow partition with this number.
    pub const fn flow(index: u16) -> Self {
        Self { family: PartitionFamily::Flow, index }
    }

    /// Returns true for a partition of flows and executions.
    pub const fn holds_executions(self) -> bool {
        matches!(self.family, PartitionFamily::Flow | PartitionFamily::Execution)
    }

    /// Returns the number that SQL stores keep: the family times 65,536, plus the index.
    pub const fn number(self) -> i32 {
        let family = match self.family {
            PartitionFamily::Flow | PartitionFamily::Execution => 0,
            PartitionFamily::Budget => 1,
            PartitionFamily::Quota => 2,
            PartitionFamily::System => 3,
        };
        family << 16 | self.index as i32
    }

    /// Returns the partition with this [number](Self::number), if there is one.
    pub const fn from_number(number: i64) -> Option<Self> {
        let family = match number >> 16 {
            0 => PartitionFamily::Flow,
            1 => PartitionFamily::Budget,
            2 => PartitionFamily::Quota,
            3 => PartitionFamily::System,
            _ => return None,
        };
        Some(Self { family, index: number as u16 })
    }

    /// Returns the partition's name, `{prefix:index}`. The braces make it a hash tag for a Valkey or Redis cluster.
    pub fn hash_tag(self) -> String {
        self.to_string()
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}:{}}}", self.family.prefix(), self.index)
    }
}

/// A hash tag as consumers see it: an opaque text they only hand back.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    bincode::Encode,
    bincode::Decode,
    utoipa::ToSchema,
)]
#[serde(transparent)]
pub struct PartitionKey(String);

impl PartitionKey {
    /// Wraps a text without checking it. [`Self::parse`] validates it.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The partition the key names. `{fp:N}` always reads as the flow family,
    /// because the tag does not tell the two names of that family apart.
    pub fn parse(&self) -> Result<Partition, PartitionKeyError> {
        let body = self.0.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
        let body = body.ok_or(PartitionKeyError::MissingBraces)?;
        let (prefix, index) = body.split_once(':').ok_or(PartitionKeyError::MalformedBody)?;
        let family = PartitionFamily::from_prefix(prefix)
            .ok_or_else(|| PartitionKeyError::UnknownFamilyPrefix(prefix.to_owned()))?;
        let index = parse_index(index).ok_or_else(|| PartitionKeyError::InvalidIndex(index.to_owned()))?;
        Ok(Partition { family, index })
    }
}

impl From<Partition> for PartitionKey {
    fn from(partition: Partition) -> Self {
        Self(partition.hash_tag())
    }
}

impl fmt::Display for PartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Why a text is not a partition key.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PartitionKeyError {
    /// It is not enclosed in braces.
    #[error("a partition key must be enclosed in braces")]
    MissingBraces,
    /// There is no colon inside the braces.
    #[error("a partition key must have the form {{prefix:index}}")]
    MalformedBody,
    /// The letters before the colon name no family.
    #[error("no partition family has the prefix {0:?}")]
    UnknownFamilyPrefix(String),
    /// The text after the colon is not an index in canonical form.
    #[error("{0:?} is not a partition index")]
    InvalidIndex(String),
}

impl From<PartitionKeyError> for EngineError {
    fn from(error: PartitionKeyError) -> Self {
        Self::invalid_input(error.to_string())
    }
}

/// Reads a partition index in its one spelling: digits only, no leading zero.
/// A second spelling would give one record two addresses.
pub(crate) fn parse_index(text: &str) -> Option<u16> {
    let canonical = text.bytes().all(|byte| byte.is_ascii_digit()) && (text == "0" || !text.starts_with('0'));
    if canonical { text.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{ExecutionId, LaneId};

    #[test]
    fn stored_numbers_never_change() {
        use PartitionFamily::{Budget, Flow, Quota, System};
        for (family, index, number) in
            [(Flow, 65_535, 65_535), (Budget, 0, 65_536), (Quota, 1, 131_073), (System, 0, 196_608)]
        {
            assert_eq!(Partition { family, index }.number(), number);
            assert_eq!(Partition::from_number(number.into()), Some(Partition { family, index }));
        }
        assert_eq!([-1, 262_144].map(Partition::from_number), [None; 2]);
    }

    #[test]
    fn each_family_ends_at_its_count() {
        let config = PartitionConfig { num_flow_partitions: 2, ..PartitionConfig::default() };
        assert!(config.flows().eq([0, 1].map(Partition::flow)));
        assert!(config.contains(Partition::SYSTEM) && !config.contains(Partition::flow(2)));
    }

    #[test]
    fn crc16_gives_the_published_check_values() {
        assert_eq!(crc16(b""), 0);
        assert_eq!(crc16(b"123456789"), 0x31C3);
        assert_eq!(crc16(b"A"), 0x58E5);
    }

    #[test]
    fn fnv_gives_the_published_check_values() {
        assert_eq!(fnv1a64(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(fnv1a64(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(fnv1a64(b"foobar"), 0x8594_4171_f739_67e8);
        assert_eq!(fnv_digest8("foobar"), format!("{:08x}", 0x8594_4171_u32 ^ 0xf739_67e8));
        assert_eq!(fnv_digest8("").len(), 8);
    }

    #[test]
    fn a_family_without_partitions_is_refused() {
        assert_eq!(PartitionConfig::default().validate(), Ok(()));
        let broken = PartitionConfig { num_quota_partitions: 0, ..PartitionConfig::default() };
        let error = broken.validate().unwrap_err();
        assert_eq!(error.code(), "invalid_input");
        assert!(error.to_string().contains("num_quota_partitions"));
        assert_eq!(broken.partition_of(PartitionFamily::Quota, b"x").index, 0);
    }

    #[test]
    fn hash_tags_read_back_and_the_execution_alias_collapses() {
        for (family, tag) in [
            (PartitionFamily::Flow, "{fp:7}"),
            (PartitionFamily::Execution, "{fp:7}"),
            (PartitionFamily::Budget, "{b:7}"),
            (PartitionFamily::Quota, "{q:7}"),
            (PartitionFamily::System, "{s:7}"),
        ] {
            let partition = Partition { family, index: 7 };
            assert_eq!(partition.hash_tag(), tag);
            let read = PartitionKey::from(partition).parse().unwrap();
            assert_eq!(read.hash_tag(), tag);
            assert_eq!(read == partition, family != PartitionFamily::Execution);
        }
    }

    #[test]
    fn malformed_partition_keys_name_their_fault() {
        let index = |text: &str| PartitionKeyError::InvalidIndex(text.to_owned());
        for (text, expected) in [
            ("", PartitionKeyError::MissingBraces),
            ("fp:1", PartitionKeyError::MissingBraces),
            ("{fp:1", PartitionKeyError::MissingBraces),
            ("{", PartitionKeyError::MissingBraces),
            ("{}", PartitionKeyError::MalformedBody),
            ("{fp1}", PartitionKeyError::MalformedBody),
            ("{x:1}", PartitionKeyError::UnknownFamilyPrefix("x".to_owned())),
            ("{fp:}", index("")),
            ("{fp:+1}", index("+1")),
            ("{fp:01}", index("01")),
            ("{fp:65536}", index("65536")),
            ("{fp:1:2}", index("1:2")),
        ] {
            assert_eq!(PartitionKey::new(text).parse(), Err(expected), "{text}");
        }
        assert_eq!(PartitionKey::new("{fp:65535}").parse(), Ok(Partition::flow(65535)));
        assert_eq!(PartitionKey::new("{fp:0}").parse(), Ok(Partition::flow(0)));
    }

    #[test]
    fn a_lane_hashes_to_one_partition() {
        let config = PartitionConfig::default();
        let lane = LaneId::new("default");
        assert_eq!(ExecutionId::solo(&lane, &config).partition(), crc16(b"default") % 256);
    }
}
