//! Generates the ids that a caller leaves out.

use crate::api::Api;
use crate::error::Refusal;
use leasehold_core::error::RefusalCause;
use leasehold_core::ids::{ExecutionId, Namespace, Runs, SignalId};
use leasehold_core::mailbox::MailboxPolicy;
use leasehold_core::partition::PartitionFamily;
use leasehold_wire::fields::{or_default, parse, parse_optional};

/// The fields of a request that determine its execution's partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Placement<'a> {
    pub execution_id: Option<&'a str>,
    pub partition_id: Option<u16>,
    pub namespace: &'a Namespace,
    pub idempotency_key: Option<&'a str>,
    pub policy_json: Option<&'a [u8]>,
    /// The generator of a large batch, which has its own.
    pub runs: Option<&'a Runs>,
}

impl Api {
    /// Parses a request's namespace. The default is the namespace to which the caller is restricted, or else `default`.
    pub fn namespace(&self, text: Option<&str>) -> Result<Namespace, Refusal> {
        Ok(or_default("namespace", text.or(self.caller.namespace().map(Namespace::as_str)))?)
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
        let uuid = self.options.entropy.ordered_uuid(now.0);
        if let Some(partition) = placement.partition_id {
            self.check_partition("partition_id", partition)?;
            return Ok(ExecutionId::from_parts(partition, uuid));
        }
        if let Some(mailbox) = MailboxPolicy::from_policy(placement.policy_json.unwrap_or_default())? {
            return Ok(mailbox.address(placement.namespace)?.place(uuid, &self.options.partitions));
        }
        let runs = placement.runs.unwrap_or(&self.new_executions);
        Ok(runs.execution_id(placement.namespace, placement.idempotency_key, uuid))
    }

    fn check_partition(&self, field: &str, partition: u16) -> Result<(), Refusal> {
        let count = self.options.partitions.count(PartitionFamily::Flow);
        if partition < count {
            return Ok(());
        }
        Err(RefusalCause::UnknownPartition
            .of(field)
            .error(format!("{field}: partition {partition}, below {count}"))
            .into())
    }

    /// Parses the signal id of a request, or generates one if the request has none.
    pub fn signal_id(&self, text: Option<&str>) -> Result<SignalId, Refusal> {
        let given = parse_optional("signal_id", text)?;
        Ok(given.unwrap_or_else(|| self.options.entropy.uuid().into()))
    }
}
