//! Implements the [calls that a cluster needs](leasehold_backend::Membership): listing live nodes, publishing their
//! addresses, handing partitions over and sharing settings, such as the operators' placement overrides (`wishes`).
//!
//! A cluster has no leader, so its nodes learn of each other only through these calls. Each partition's owner and epoch
//! are read from its hash `head`.

use crate::connection::SendOptions;
use crate::library::Function;
use crate::nodes::{self, Seen, read};
use crate::values::Origin;
use crate::{RedisBackend, lease};
use leasehold_backend::{Member, Membership, Owner, Roster, Setting, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use redis::Value;

#[async_impl]
impl Membership for RedisBackend {
    async fn publish_card(&self, node: NodeId, card: &[u8]) -> StoreResult<()> {
        let mut call = Function::PublishCard.about_nodes(&self.keys);
        call.arg(node.to_string()).arg(card);
        // This need not be durable: if the server loses it in a restart, the node rejoins and publishes again.
        nodes::system(self, None, call).await.map(drop)
    }

    async fn heartbeat_member(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<Roster>> {
        let call = Function::HeartbeatMember.about_nodes(&self.keys);
        lease::send(self, call, node, ttl_ms).await?.map(roster).transpose()
    }

    async fn roster(&self) -> StoreResult<Roster> {
        let mut call = Function::Roster.about_nodes(&self.keys);
        call.arg(self.given_time());
        roster(read(self, call).await?)
    }

    async fn owners(&self) -> StoreResult<Vec<Owner>> {
        let heads = nodes::owners(self, &SendOptions::READ, &self.config()?.all().collect()).await?;
        let owner = |seen: Seen| Some(Owner { partition: seen.partition, node: seen.owner?, epoch: seen.epoch? });
        Ok(heads.into_iter().filter_map(owner).collect())
    }

    async fn take_given(&self, node: NodeId, nonce: u64, given: &[Owner], epoch_floor: u64) -> StoreResult<Vec<Taken>> {
        let config = self.config()?;
        // Skip a partition that the store does not have, and an epoch that cannot be incremented.
        let mut heads: Vec<Seen> = given
            .iter()
            .filter(|given| config.contains(given.partition) && given.epoch < u64::MAX)
            .map(|given| Seen { partition: given.partition, owner: Some(given.node), epoch: Some(given.epoch) })
            .collect();
        heads.sort_by_key(|head| head.partition);

        // A dead node must get nothing. It can be buried at any moment, so check before and after the takeover.
        if !nodes::living(self).await?.contains(&node) {
            return Ok(Vec::new());
        }
        let taken = nodes::take_free(self, node, nonce, &heads, epoch_floor).await?;
        if !taken.is_empty() && !nodes::living(self).await?.contains(&node) {
            return Ok(Vec::new());
        }
        Ok(taken)
    }

    async fn swap_setting(
        &self,
        setting: Setting,
        expected: Option<&[u8]>,
        new: &[u8],
    ) -> StoreResult<Option<Vec<u8>>> {
        // This write would create its key on a server that has lost the store, so check that first.
        nodes::require_same_store(self).await?;
        let mut call = Function::SwapSetting.call(&[&self.keys.settings()]);
        call.arg(setting.name()).arg(new);
        if let Some(expected) = expected {
            call.arg(expected);
        }
        let value = nodes::system(self, self.wait(), call).await?;
        Origin::new("settings", &setting.name()).maybe_bytes(value)
    }

    async fn read_setting(&self, setting: Setting) -> StoreResult<Option<Vec<u8>>> {
        let value = read(self, redis::cmd("HGET").arg(self.keys.settings()).arg(setting.name()).clone()).await?;
        Origin::new("settings", &setting.name()).maybe_bytes(value)
    }
}

/// Decodes the answer of `lua/roster.lua`: the time, the placement overrides, and then each node's id, lease and card.
fn roster(answer: Value) -> StoreResult<Roster> {
    let origin = Origin::new("nodes", &"roster");
    let mut values = origin.list(answer)?.into_iter();
    let now = origin.maybe_number("now", &values.next().unwrap_or(Value::Nil))?;
    let now = TimestampMs(now.ok_or_else(|| origin.corrupt("now", "it is missing"))?);
    let wishes = origin.maybe_bytes(values.next().unwrap_or(Value::Nil))?;
    let mut members = Vec::new();
    while let (Some(node), Some(entry), Some(card)) = (values.next(), values.next(), values.next()) {
        let row = nodes::node_row(&[origin.bytes(node)?, origin.bytes(entry)?])?;
        members.push(Member { row, card: origin.maybe_bytes(card)? });
    }
    members.sort_by_key(|member| member.row.node);
    Ok(Roster { now, members, wishes, has_inbox: false })
}
