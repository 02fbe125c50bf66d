//! Requests and answers about the keys that sign waitpoint tokens.

use crate::error::ItemError;
use crate::request::{Request, Route};
use crate::values::partition_number;
use leasehold_contract::{EngineResult, PartitionRotation, RotateHmacSecret, SecretHex, SeedHmacSecret};
use leasehold_core::partition::Partition;
use leasehold_core::token::Rotated;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

/// Reads a secret into a `SecretHex`, so that the `Debug` output of a request does not show it.
fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretHex, D::Error> {
    String::deserialize(deserializer).map(SecretHex::new)
}

fn reveal<S: Serializer>(secret: &SecretHex, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(secret.reveal())
}

/// The request of `seed_waitpoint_hmac_secret`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SeedWaitpointHmacSecretRequest {
    /// The id of the key.
    pub kid: String,
    /// 64 hexadecimal digits.
    #[serde(serialize_with = "reveal", deserialize_with = "secret")]
    #[schema(value_type = String, format = Password)]
    pub secret_hex: SecretHex,
}

impl From<SeedHmacSecret> for SeedWaitpointHmacSecretRequest {
    fn from(args: SeedHmacSecret) -> Self {
        Self { kid: args.kid, secret_hex: args.secret_hex }
    }
}

/// The request of `rotate_waitpoint_hmac_secret_all`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RotateWaitpointHmacSecretAllRequest {
    /// The id of the new key.
    pub new_kid: String,
    /// An even number of hexadecimal digits.
    #[serde(serialize_with = "reveal", deserialize_with = "secret")]
    #[schema(value_type = String, format = Password)]
    pub new_secret_hex: SecretHex,
    /// The time for which the previous key still verifies tokens.
    pub grace_ms: Option<u64>,
    /// Lists the result of each partition, also if all have failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub per_partition: bool,
}

impl From<RotateHmacSecret> for RotateWaitpointHmacSecretAllRequest {
    fn from(args: RotateHmacSecret) -> Self {
        Self {
            new_kid: args.new_kid,
            new_secret_hex: args.new_secret_hex,
            grace_ms: Some(args.grace_ms),
            per_partition: true,
        }
    }
}

/// The response of `rotate_waitpoint_hmac_secret_all`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RotateWaitpointHmacSecretAllAnswer {
    /// The number of partitions that now mint with the key.
    pub rotated: u16,
    /// The others.
    pub failed: Vec<u16>,
    /// The id of the new key.
    pub new_kid: String,
    /// Present with `per_partition`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<RotationView>,
}

/// The result of a rotation in one partition.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum RotationView {
    /// The engine carried it out.
    Accepted {
        /// The number of the partition.
        partition: u16,
        /// The effect of the rotation.
        result: Rotated,
    },
    /// The engine refused it.
    Refused {
        /// The number of the partition.
        partition: u16,
        /// The refusal.
        error: Box<ItemError>,
    },
}

impl From<RotationView> for PartitionRotation {
    fn from(view: RotationView) -> Self {
        match view {
            RotationView::Accepted { partition, result } => Self { partition, result: Ok(result) },
            RotationView::Refused { partition, error } => {
                Self { partition, result: Err(error.into_error("rotate_waitpoint_hmac_secret_all")) }
            }
        }
    }
}

/// The query of `list_waitpoint_hmac_kids`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListWaitpointHmacKidsQuery {
    /// The number of the partition.
    #[serde(default)]
    pub partition: u16,
}

impl Request<Partition> for ListWaitpointHmacKidsQuery {
    fn write(partition: Partition, _: &mut Vec<String>) -> EngineResult<Self> {
        Ok(Self { partition: partition_number(partition)? })
    }

    fn read(self, _: &Route) -> EngineResult<Partition> {
        Ok(Partition::flow(self.partition))
    }
}
