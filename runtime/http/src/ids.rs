//! Parses the ids and numbers in requests, and generates the ids that a caller leaves out.

use crate::api::Api;
use crate::error::Refusal;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::error::RefusalCause;
use leasehold_core::ids::{AttemptId, ExecutionId, LeaseId, Namespace, SignalId};
use leasehold_core::mailbox::MailboxPolicy;
use leasehold_core::partition::PartitionFamily;
use std::fmt;
use std::str::FromStr;

/// Parses a lane or a namespace, which is `default` if absent.
pub(crate) fn or_default<T>(field: &str, text: Option<&str>) -> Result<T, Refusal>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    parse(field, text.unwrap_or("default"))
}

/// Checks the range of a priority.
pub(crate) fn priority(field: &str, given: i64) -> Result<i32, Refusal> {
    leasehold_input::priority(given).map_err(|error| Refusal::invalid_input(format!("{field}: {error}")))
}

/// Reads an identifier.
pub(crate) fn parse<T>(field: &str, text: &str) -> Result<T, Refusal>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    text.parse().map_err(|error| Refusal::invalid_input(format!("{field}: {error}")))
}

/// As [`parse`], for a field that may be absent.
pub(crate) fn parse_optional<T>(field: &str, text: Option<&str>) -> Result<Option<T>, Refusal>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    text.map(|text| parse(field, text)).transpose()
}

/// Reads a worker's or a process's name. Stricter than the engine: a name
/// with a space or a control character has been configured by mistake.
pub(crate) fn worker<T>(field: &str, text: &str) -> Result<T, Refusal>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    if text.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Err(Refusal::invalid_input(format!("{field}: must not contain whitespace or a control character")));
    }
    parse(field, text)
}

/// Parses a worker's capabilities.
pub(crate) fn offered(tokens: &[String]) -> Result<CapabilitySet, Refusal> {
    Ok(CapabilitySet::parse_offered(tokens.iter().map(String::as_str))?)
}

/// Checks that a number is between `least` and `most`.
pub(crate) fn within(field: &str, value: u64, least: u64, most: u64) -> Result<u64, Refusal> {
    if (least..=most).contains(&value) {
        return Ok(value);
    }
    Err(Refusal::invalid_input(format!("{field}: must be from {least} to {most}, but is {value}")))
}

/// The fields of a request that determine its execution's partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Placement<'a> {
    pub execution_id: Option<&'a str>,
    pub partition_id: Option<u16>,
    pub namespace: &'a Namespace,
    pub idempotency_key: Option<&'a str>,
    pub policy_json: Option<&'a [u8]>,
}

impl Api {
    /// Reads a namespace. An absent one is that of a confined caller, or else `default`.
    pub fn namespace(&self, text: Option<&str>) -> Result<Namespace, Refusal> {
        or_default("namespace", text.or(self.caller.namespace().map(Namespace::as_str)))
    }

    /// Returns the id that a create names, or generates one.
    ///
    /// A generated id is in the requested partition, or else in that of the mailbox or the idempotency key, so that a
    /// retry finds the first execution.
    pub async fn place(&self, placement: Placement<'_>) -> Result<ExecutionId, Refusal> {
        if let Some(text) = placement.execution_id {
            let id: ExecutionId = parse("execution_id", text)?;
            self.check_partition("execution_id", id.partition())?;
            if placement.partition_id.is_some_and(|partition| partition != id.partition()) {
                return Err(Refusal::invalid_input(format!(
                    "partition_id: does not match the partition of {id}; leave partition_id out"
                )));
            }
            return Ok(id);
        }

        let now = self.engine.server_time_ms().await?;
        let uuid = self.entropy.ordered_uuid(now.0);
        if let Some(partition) = placement.partition_id {
            self.check_partition("partition_id", partition)?;
            return Ok(ExecutionId::from_parts(partition, uuid));
        }
        if let Some(mailbox) = MailboxPolicy::from_policy(placement.policy_json.unwrap_or_default())? {
            return Ok(mailbox.address(placement.namespace)?.place(uuid, &self.partitions));
        }
        Ok(self.new_executions.execution_id(placement.namespace, placement.idempotency_key, uuid))
    }

    fn check_partition(&self, field: &str, partition: u16) -> Result<(), Refusal> {
        let count = self.partitions.count(PartitionFamily::Flow);
        if partition < count {
            return Ok(());
        }
        Err(RefusalCause::UnknownPartition
            .of(field)
            .error(format!("{field}: partition {partition}, below {count}"))
            .into())
    }

    /// The lease id a claim names, or a new one.
    pub fn lease_id(&self, text: Option<&str>) -> Result<LeaseId, Refusal> {
        let given = parse_optional("lease_id", text)?;
        Ok(given.unwrap_or_else(|| LeaseId::from_uuid(self.entropy.uuid())))
    }

    /// The attempt id a claim names, or a new one.
    pub fn attempt_id(&self, text: Option<&str>) -> Result<AttemptId, Refusal> {
        let given = parse_optional("attempt_id", text)?;
        Ok(given.unwrap_or_else(|| AttemptId::from_uuid(self.entropy.uuid())))
    }

    /// The signal id a sender names, or a new one.
    pub fn signal_id(&self, text: Option<&str>) -> Result<SignalId, Refusal> {
        let given = parse_optional("signal_id", text)?;
        Ok(given.unwrap_or_else(|| self.entropy.uuid().into()))
    }
}
