//! Forwards commands together with the commit that has caused them (`docs/design/cluster.md`).
//!
//! A failover of the store can lose the commit that stored an intent, after the intent has been sent to another node.
//! So the request also identifies that commit. The receiver makes it a prerequisite of its own commit, so that an
//! effect is never stored without its cause.

use super::protocol::COMMANDS_ROUTE;
use bytes::Bytes;
use leasehold_backend::{Acknowledged, Expected};
use leasehold_contract::EngineResult;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::wire::{self, Commands};
use serde::{Deserialize, Serialize};

/// The route of such commands. Its response is that of [`COMMANDS_ROUTE`].
pub(super) const CAUSED_ROUTE: &str = "caused-commands";

/// The fields of the causing [`Acknowledged`] commit, and the encoded commands.
#[derive(Serialize, Deserialize)]
struct CausedCommands {
    node: NodeId,
    committer: usize,
    batch: u64,
    partition: Partition,
    epoch: u64,
    nonce: u64,
    seq: u64,
    commands: Bytes,
}

/// Returns the route and the body of the request for encoded commands.
pub(super) fn request(commands: Bytes, cause: Option<&Acknowledged>) -> EngineResult<(&'static str, Bytes)> {
    let Some(&cause) = cause else { return Ok((COMMANDS_ROUTE, commands)) };

    let Acknowledged { node, committer, batch, expected: Expected { partition, epoch, nonce, seq } } = cause;
    let body = wire::encode(&CausedCommands { node, committer, batch, partition, epoch, nonce, seq, commands })?;
    Ok((CAUSED_ROUTE, body))
}

/// Decodes a body that [`request`] has built. Returns the commands, and the commit that caused them, if any.
pub(super) fn decode(route: &str, body: &[u8]) -> EngineResult<(Commands, Option<Acknowledged>)> {
    if route == COMMANDS_ROUTE {
        return Ok((leasehold_protocol::decode_commands(body)?, None));
    }

    let CausedCommands { node, committer, batch, partition, epoch, nonce, seq, commands } = wire::decode_request(body)?;
    let cause = Acknowledged { node, committer, batch, expected: Expected { partition, epoch, nonce, seq } };
    Ok((leasehold_protocol::decode_commands(&commands)?, Some(cause)))
}
