//! Calls live actors within the caller's timeout. A call that may have run is never sent again.

use super::HttpEngine;
use crate::servers::Times;
use leasehold_contract::{CallLiveActor, EngineError, EngineResult, LiveActorCalled};
use std::time::Duration;

/// The wait for a response after the call's timeout. That response is worth waiting for, because only the node
/// can tell that the method has not run.
const RESPONSE_TIME: Duration = Duration::from_secs(2);

pub(super) async fn call_live_actor(engine: &HttpEngine, args: CallLiveActor) -> EngineResult<LiveActorCalled> {
    let timeout = args.timeout();
    // During a failover, the node itself waits for most of the timeout. So retry only in the first half of it.
    let times = Times {
        deadline: timeout + RESPONSE_TIME,
        patience: engine.times.patience.min(timeout / 2),
        overload: engine.times.overload.min(timeout / 2),
    };
    let engine = HttpEngine { times, ..engine.clone() };

    // This overall limit cuts a retry short. It is later than the first request's deadline, so that a silent address is
    // recorded as failed, and the next call avoids it.
    let limit = times.deadline + RESPONSE_TIME;
    let called = tokio::time::timeout(limit, engine.call(call!(call_live_actor, args.name).json(&args))).await;
    called.unwrap_or(Err(EngineError::Timeout { op: "call_live_actor", elapsed_ms: limit.as_millis() as u64 }))
}
