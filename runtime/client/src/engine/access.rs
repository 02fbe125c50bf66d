//! The calls that exist only over HTTP, and so are not in the engine's traits: the caller's identity, the number of
//! partitions, and read tokens.

use super::HttpEngine;
use crate::call::Call;
use hyper::Method;
use leasehold_contract::EngineResult;
use leasehold_core::ids::ExecutionId;
use leasehold_wire::{READ_TOKEN_PATH, ReadTokenAnswer, ReadTokenRequest, WHOAMI_PATH, WhoamiAnswer, millis};
use serde::Deserialize;
use std::num::NonZeroU16;
use std::time::Duration;

impl HttpEngine {
    /// Returns the name, the scopes and the namespace that the server gives this client's token.
    pub async fn whoami(&self) -> EngineResult<WhoamiAnswer> {
        self.call(Call::route("whoami", Method::GET, WHOAMI_PATH, &[]).reading()).await
    }

    /// Returns the number of partitions that hold the store's executions and flows.
    pub async fn partition_count(&self) -> EngineResult<u16> {
        #[derive(Deserialize)]
        struct Placement {
            partition_count: NonZeroU16,
        }

        let placement: Placement =
            self.call(Call::route("placement", Method::GET, "/v1/placement", &[]).reading()).await?;
        Ok(placement.partition_count.get())
    }

    /// Returns a token with which a browser follows one execution. It lasts 15 minutes by default, and a day at most.
    ///
    /// It needs the scope `payloads`.
    pub async fn read_token(&self, id: ExecutionId, ttl: Option<Duration>) -> EngineResult<ReadTokenAnswer> {
        let call = Call::route("issue_read_token", Method::POST, READ_TOKEN_PATH, &[&id]).reading();
        self.call(call.json(&ReadTokenRequest { ttl_ms: ttl.map(millis) })).await
    }
}
