//! Answers the requests of other nodes: checks the caller, and passes each request to its handler.
//!
//! `protocol.rs` defines the requests. Only nodes in the [roster](crate::cluster) of this node's own store are served.
//! That keeps out a node that runs on a copy of the store.

use super::callers::NOT_A_MEMBER;
use super::caused::{self, CAUSED_ROUTE};
use super::member::Member;
use super::peer::transport_error;
use super::protocol::{
    AwaitActors, COMMANDS_ROUTE, Call, CheckMessage, Claim, ClaimedBefore, CountArrived, Ended, FollowLog, Go,
    HoldActor, LeaseExpiry, ListHung, Listen, Offer, OpenFeed, OrderFleets, Ping, PingActors, PingData, ReadHeads,
    Reload, Report, Request, Subscribe, ToActor, Want, Watch,
};
use super::{moves, peer_status, relay, remote_claims};
use crate::apps::live;
use crate::engine::remote_answers;
use crate::write::messages::PartitionMsg;
use bytes::Bytes;
use futures::future::ready;
use futures::{FutureExt, Stream, StreamExt, TryFutureExt, stream};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::NodeId;
use leasehold_core::wire::{self, Outcome};
use leasehold_link::{Answer, Handler};
use std::sync::Arc;

/// Returns the handler for incoming requests, which checks that the caller is a member of the cluster.
pub(super) fn handler(member: Arc<Member>) -> Handler {
    Arc::new(move |from, route: &str, body: Bytes| {
        // `leasehold cluster` requests reports without being a member.
        if route == Report::ROUTE || member.cluster.lists(from) {
            return answer(member.clone(), from, route, &body).unwrap_or_else(failure);
        }

        // The caller may just have joined, so `answer_unknown` waits for a new roster. The transport must know now
        // whether the response is a stream, and only these routes have one.
        let has_many =
            [Listen::ROUTE, FollowLog::ROUTE, OpenFeed::ROUTE, Subscribe::ROUTE, HoldActor::ROUTE].contains(&route);
        let answers = answer_unknown(member.clone(), from, route.to_owned(), body).flatten_stream().boxed();
        if has_many {
            let item =
                |answer: Result<Bytes, String>| ready(answer.or_else(|text| encoded_error(transport_error(text))).ok());
            Answer::Many(answers.filter_map(item).boxed())
        } else {
            Answer::One(answers.into_future().map(|(first, _)| first.unwrap_or(Ok(Bytes::new()))).boxed())
        }
    })
}

/// Returns a response that fails the call at the transport level, with the error's text.
fn failure(error: EngineError) -> Answer {
    Answer::One(ready(Err(text(error))).boxed())
}

/// Encodes an error as a regular response, which the caller can decode whatever type it expects.
fn encoded_error(error: EngineError) -> EngineResult<Bytes> {
    wire::encode(&EngineResult::<()>::Err(error))
}

/// Answers a caller that the last roster does not list, once a new roster has shown whether it is a member.
async fn answer_unknown(
    member: Arc<Member>,
    from: NodeId,
    route: String,
    body: Bytes,
) -> stream::BoxStream<'static, Result<Bytes, String>> {
    let is_member = member.cluster.admits(from).await;
    let answer = if is_member { answer(member, from, &route, &body) } else { refusal(&route, &body) };
    match answer.unwrap_or_else(failure) {
        Answer::One(answer) => answer.into_stream().boxed(),
        Answer::Many(answers) => answers.map(Ok).boxed(),
    }
}

/// Rejects a request in a form that every release understands as "not decided, try again".
fn refusal(route: &str, body: &[u8]) -> EngineResult<Answer> {
    let refusal = if matches!(route, COMMANDS_ROUTE | CAUSED_ROUTE) {
        let commands = caused::decode(route, body)?.0.commands;
        leasehold_protocol::encode_outcomes(&commands.iter().map(|_| Outcome::Elsewhere(None)).collect::<Vec<_>>())?
    } else {
        encoded_error(transport_error(NOT_A_MEMBER))?
    };
    Ok(Answer::One(ready(Ok(refusal)).boxed()))
}

/// Serves a request that has a single response.
fn one<R: Request, F>(body: &[u8], answer: impl FnOnce(R) -> F) -> EngineResult<Answer>
where
    F: Future<Output = EngineResult<R::Answer>> + Send + 'static,
{
    Ok(Answer::One(answer(wire::decode_request(body)?).map(encode_response::<R>).boxed()))
}

/// Encodes a single response. The request has already run, so one that cannot be encoded becomes an unknown outcome.
fn encode_response<R: Request>(response: EngineResult<R::Answer>) -> Result<Bytes, String> {
    wire::encode(&response).or_else(|_| encoded_error(EngineError::OutcomeUnknown { op: R::ROUTE })).map_err(text)
}

/// Serves a call of a live actor. All those calls share one task, so a large reply is copied on another thread.
async fn answer_actor(member: Arc<Member>, from: NodeId, request: ToActor) -> Result<Bytes, String> {
    let response = live::answer(&member.engine, from, request).await;
    if !matches!(&response, Ok(Some(reply)) if reply.len() > live::LARGE_BYTES) {
        return encode_response::<ToActor>(response);
    }
    let encode = async move { encode_response::<ToActor>(response) };
    let encoded = Box::pin(member.engine.env.tasks.background().begin_apart(encode.boxed())).await;
    encoded.unwrap_or_else(|| Err("the other node is stopping".to_owned()))
}

/// Serves a request with a stream of responses, which ends at the first one that cannot be encoded.
fn many<R: Request, S>(body: &[u8], answers: impl FnOnce(R) -> S) -> EngineResult<Answer>
where
    S: Stream<Item = EngineResult<R::Answer>> + Send + 'static,
{
    let answers = answers(wire::decode_request(body)?);
    let encode = |(): &mut (), answer| {
        let encoded = wire::encode(&answer);
        ready(
            encoded
                .inspect_err(
                    |error| tracing::error!(route = R::ROUTE, %error, "could not encode a response to another node"),
                )
                .ok(),
        )
    };
    Ok(Answer::Many(answers.scan((), encode).boxed()))
}

fn text(error: EngineError) -> String {
    error.to_string()
}

/// Decodes the request of a member, and starts its handler.
fn answer(member: Arc<Member>, from: NodeId, route: &str, body: &[u8]) -> EngineResult<Answer> {
    // The most frequent request comes first, and needs no router.
    if route == ToActor::ROUTE {
        return Ok(Answer::One(answer_actor(member, from, wire::decode_request(body)?).boxed()));
    }

    let engine = &member.engine;
    let router = member.engine.router.clone();

    match route {
        COMMANDS_ROUTE | CAUSED_ROUTE => {
            // Commands on `CAUSED_ROUTE` deliver an intent, and `cause` is the sender's commit that stored it. They
            // must commit only if the store still has that commit (`caused.rs`).
            let (commands, cause) = caused::decode(route, body)?;
            let router = cause.map(|cause| router.caused_by(cause)).unwrap_or(router);
            let decide = async move {
                // If the outcomes cannot be encoded, send an empty response, which the caller treats as an unknown
                // outcome. An error would wrongly tell it that the commands were not decided.
                let outcomes = router.decide_forwarded(&member.cluster, commands).await;
                Ok(outcomes
                    .inspect_err(|error| tracing::error!(%error, "could not encode a response to another node"))
                    .unwrap_or_default())
            };
            Ok(Answer::One(decide.boxed()))
        }
        Listen::ROUTE => many(body, |Listen {}| peer_status::stream_status(member, from)),
        Ping::ROUTE | PingData::ROUTE | PingActors::ROUTE => one(body, |Ping {}| ready(Ok(()))),
        Want::ROUTE => one(body, |Want { lanes }| async move {
            member.read_lanes(&lanes).await;
            Ok(())
        }),
        Offer::ROUTE => one(body, |offer: Offer| ready(Ok(moves::consider(&member, from, offer)))),
        Go::ROUTE => one(body, |go: Go| moves::receive(member, from, go)),
        Claim::ROUTE => one(body, |claim: Claim| remote_claims::claim_here(member, claim)),
        ClaimedBefore::ROUTE => one(body, |ClaimedBefore { request_id }| async move {
            Ok(remote_claims::leased_here(&member.engine, request_id).await)
        }),
        LeaseExpiry::ROUTE => {
            one(body, |LeaseExpiry { execution_id }| async move { router.lease_expires_here(execution_id).await })
        }
        Watch::ROUTE => one(body, |Watch { execution_id }| async move {
            router.watch_here(execution_id).await.map(|execution| Ended { execution })
        }),
        Reload::ROUTE => one(body, |Reload { partition }| {
            ready(router.handle(partition).and_then(|actor| actor.send(PartitionMsg::Reload)))
        }),
        ReadHeads::ROUTE => one(body, |ReadHeads {}| ready(Ok(engine.env.log.own_heads()))),
        FollowLog::ROUTE => many(body, |FollowLog {}| relay::stream_entries(member)),
        Call::ROUTE => one(body, |call: Call| remote_answers::answer(engine.clone(), call)),
        OpenFeed::ROUTE => many(body, |open: OpenFeed| remote_answers::feed(engine.clone(), open).try_flatten_stream()),
        CheckMessage::ROUTE => one(body, |request: CheckMessage| live::check_message(engine.clone(), request)),
        CountArrived::ROUTE => {
            one(body, |CountArrived { stamp }| async move { live::count_arrived(&member.engine, from, stamp).await })
        }
        AwaitActors::ROUTE => {
            one(body, |request: AwaitActors| async move { Ok(live::await_actors(&member.engine, &request).await) })
        }
        Subscribe::ROUTE => many(body, |request: Subscribe| live::stream_topic(engine.clone(), request)),
        HoldActor::ROUTE => many(body, |request: HoldActor| live::stream_hold(engine.clone(), request)),
        ListHung::ROUTE => one(body, |ListHung {}| ready(Ok(live::hung_actors(engine)))),
        OrderFleets::ROUTE => {
            one(
                body,
                |request: OrderFleets| async move { crate::apps::fleet_control::obey(&member.engine, &request).await },
            )
        }
        Report::ROUTE => {
            one(body, |Report {}| ready(engine.cluster_report().ok_or(EngineError::Unavailable { op: "report" })))
        }
        _ => Err(EngineError::invalid_input(format!(
            "route {route:?}: not supported by the version of the node that owns the partition; upgrade that node"
        ))),
    }
}
