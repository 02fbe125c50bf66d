//! Makes the calls of a client.

use super::handler::KIND;
use super::{Answer, actor, member, worker};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use leasehold_sdk::contract::{DeliverApproval, WaitpointName};
use leasehold_sdk::ids::{ExecutionId, LaneId};
use leasehold_sdk::policy::{ExecutionPolicy, RetryPolicy};
use leasehold_sdk::time::TimestampMs;
use leasehold_sdk::{
    DEFAULT_LANE, EngineError, FollowItem, OnSatisfied, RemoteClient, RemoteError, Schedule, Submission, Transcript,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

pub async fn call(call: &Value) -> Answer {
    let client = addresses(call, |url| RemoteClient::new(url, None), RemoteClient::or)?;
    let answer = match member::<String>(call, "call").as_str() {
        _ if call["actor"].is_string() => return actor::call(&client, call).await,
        "result" => result(&client, call).await,
        name => other(&client, name, call).await.map(Ok),
    };
    answer.map_err(error)?
}

/// Builds a client or a worker with all addresses of a call.
pub fn addresses<T>(
    call: &Value,
    first: impl FnOnce(&str) -> Result<T, RemoteError>,
    or: impl FnMut(T, &str) -> Result<T, RemoteError>,
) -> Result<T, Value> {
    let urls: String = member(call, "url");
    let mut urls = urls.split(',');
    first(urls.next().unwrap_or_default()).and_then(|one| urls.try_fold(one, or)).map_err(worker::error)
}

pub fn error(error: EngineError) -> Value {
    let kind = match error.code() {
        "transport" => "unreachable",
        "outcome_unknown" => "outcome_unknown",
        "timeout" => "still_running",
        _ => "refused",
    };
    json!({"kind": kind, "code": error.code(), "message": error.to_string()})
}

async fn result(client: &RemoteClient, call: &Value) -> Result<Answer, EngineError> {
    let id = member(call, "execution");
    let outcome = client.wait(id, Duration::from_millis(member(call, "timeout_ms"))).await?;
    Ok(if !outcome.is_success() {
        let reason = client.status(id).await?.and_then(|status| status.failure_reason);
        Err(json!({"kind": "execution_failed", "state": outcome.public_state.as_str(), "reason": reason}))
    } else if call["bytes"] == true {
        Ok(json!(outcome.result.map(|bytes| BASE64_STANDARD.encode(bytes))))
    } else {
        outcome.json().map_err(|error| json!({"kind": "other", "message": error.to_string()}))
    })
}

async fn other(client: &RemoteClient, name: &str, call: &Value) -> Result<Value, EngineError> {
    let id = || member::<ExecutionId>(call, "execution");
    let text = |name| member::<String>(call, name);
    match name {
        "submit" => return Ok(json!(submission(client, call).await?.execution_id)),
        "submit_many" => {
            let all: Vec<_> = member::<Vec<_>>(call, "submissions").iter().map(|one| submission(client, one)).collect();
            return client.submit_many(all).await.into_iter().map(|one| Ok(json!(one?.execution_id))).collect();
        }
        "status" => {
            let status = client.status(id()).await?;
            return Ok(json!(status.map(|status| status.info.public_state.as_str())));
        }
        "steps" => return Ok(client.steps(id()).await?.iter().map(|entry| entry.kind.as_str()).collect()),
        "follow" => return frames(client, id()).await,
        "text" => return final_text(client, id()).await,
        "flow" => return flow(client, member(call, "members")).await,
        "send" => {
            let message = client.send(id(), text("topic"), &call["value"]);
            match call["key"].as_str() {
                Some(key) => message.idempotency_key(key).await?,
                None => message.await?,
            };
        }
        "approve" => vote(client, call, "approved").await?,
        "reject" => vote(client, call, "rejected").await?,
        "cancel" => _ = client.cancel(id(), "by the script").await?,
        "cancel_all" => return Ok(json!(client.cancel_all(text("group")).reason("by the script").await?)),
        "promote" => _ = client.promote(id()).await?,
        "replay" => _ = client.replay(id(), "by the script").await?,
        "force_replay" => _ = client.replay(id(), "by the script").force().if_replays(member(call, "replays")).await?,
        "replay_from" => _ = client.replay_from(id(), &text("step")).await?,
        "put_schedule" => _ = client.put_schedule(schedule(&call["schedule"])).await?,
        "pause_schedule" => _ = client.schedule(text("name")).pause().await?,
        "resume_schedule" => _ = client.schedule(text("name")).resume().await?,
        "trigger_schedule" => _ = client.schedule(text("name")).trigger(None).await?,
        "delete_schedule" => _ = client.schedule(text("name")).delete().await?,
        unknown => panic!("there is no call {unknown:?}"),
    }
    Ok(Value::Null)
}

fn submission(client: &RemoteClient, members: &Value) -> Submission {
    let kind: String = member(members, "kind");
    let bare = match members["bytes"].as_str() {
        Some(text) => client.submit(kind, BASE64_STANDARD.decode(text).expect("base64")),
        None => client.submit_json(kind, &members["payload"]),
    };
    members.as_object().into_iter().flatten().fold(bare, |submission, (name, value)| {
        let text = || member::<String>(members, name);
        match name.as_str() {
            "lane" => submission.lane(text()),
            "priority" => submission.priority(member(members, name)),
            "tags" => member::<BTreeMap<String, String>>(members, name)
                .into_iter()
                .fold(submission, |submission, (key, value)| submission.tag(key, value)),
            "policy" => submission.policy_json(value.to_string()),
            "idempotency_key" => submission.idempotency_key(text()),
            "keep_key" => submission.keep_key(),
            "delay_ms" => submission.delay(Duration::from_millis(member(members, name))),
            "budget" => submission.budget(member(members, name)),
            "quota" => submission.quota(member(members, name)),
            "quota_key" => submission.quota_key(text()),
            "ordered_by" => submission.ordered_by(text()),
            "fair_key" => submission.fair_key(text()),
            "group" => submission.group(text()),
            "start_within_ms" => submission.start_within(Duration::from_millis(member(members, name))),
            "start_by_ms" => submission.start_by(TimestampMs(member(members, name))),
            "after_failure" => submission.after_failure(text().as_str()),
            "singleton" => submission.singleton(text()),
            "replacing" => submission.replacing(text()),
            "debounce" => {
                let debounced =
                    submission.debounce(member::<String>(value, "key"), Duration::from_millis(member(value, "ms")));
                if value["after_end"] == true { debounced.after_end() } else { debounced }
            }
            _ => submission,
        }
    })
}

async fn flow(client: &RemoteClient, members: Vec<Value>) -> Result<Value, EngineError> {
    let mut flow = client.flow("scenario");
    for one in &members {
        let names = |name| member::<Option<Vec<String>>>(one, name).unwrap_or_default();
        flow = flow.node(member::<String>(one, "name"), submission(client, one));
        flow = flow.after(names("after")).takes(names("takes"));
        if let Some(count) = member(one, "quorum") {
            flow = flow.quorum(count, OnSatisfied::LetRun);
        }
    }
    Ok(json!(flow.await?.members))
}

pub fn schedule(members: &Value) -> Schedule {
    let name: String = member(members, "name");
    let mut schedule = match members["cron"].as_str() {
        Some(text) => Schedule::cron(name, text),
        None => Schedule::every(name, Duration::from_millis(member(members, "every_ms"))),
    };
    if let Some(zone) = members["time_zone"].as_str() {
        schedule = schedule.time_zone(zone);
    }
    if let Some(overlap) = member(members, "overlap") {
        schedule = schedule.overlap(overlap);
    }

    let bare = schedule.submit(KIND, &members["payload"]);
    members.as_object().into_iter().flatten().fold(bare, |schedule, (name, value)| match name.as_str() {
        "policy" => schedule.policy(&typed_policy(value)),
        "quota" => schedule.quota(member(members, name)),
        "quota_key" => schedule.quota_key(member::<String>(members, name)),
        "group" => schedule.group(member::<String>(members, name)),
        "start_within_ms" => schedule.start_within(Duration::from_millis(member(members, name))),
        "after_failure" => schedule.after_failure(member::<String>(members, name).as_str()),
        _ => schedule,
    })
}

fn typed_policy(policy: &Value) -> ExecutionPolicy {
    let retries = member::<Option<u32>>(policy, "max_retries");
    ExecutionPolicy {
        retry_policy: retries.map(|max_retries| RetryPolicy { max_retries, ..RetryPolicy::default() }),
        timeout_policy: member(policy, "timeout_policy"),
        ..ExecutionPolicy::default()
    }
}

#[expect(clippy::disallowed_methods, reason = "the id only has to differ from all others")]
async fn vote(client: &RemoteClient, call: &Value, vote: &str) -> Result<(), EngineError> {
    let (lane, waitpoint) = (LaneId::try_new(DEFAULT_LANE)?, WaitpointName::Key(member(call, "step")));
    let (id, by) = (uuid::Uuid::new_v4(), member::<String>(call, "by"));
    let mut vote = DeliverApproval::new(member(call, "execution"), lane, waitpoint, id.into(), vote, id.to_string());
    vote.source_identity = by;
    client.engine().deliver_approval_signal(vote).await.map(drop)
}

/// Returns the frames of each attempt that has some, once the execution has ended.
async fn frames(client: &RemoteClient, id: ExecutionId) -> Result<Value, EngineError> {
    let mut feed = client.follow(id).await?;
    let mut attempts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    while let Some(item) = feed.next().await {
        if let FollowItem::Frame(frame) = item? {
            attempts.entry(frame.attempt_index.0).or_default().push(frame.payload);
        }
    }
    Ok(attempts.into_values().collect())
}

async fn final_text(client: &RemoteClient, id: ExecutionId) -> Result<Value, EngineError> {
    let mut feed = client.follow(id).await?;
    let mut transcript = Transcript::default();
    while let Some(item) = feed.next().await {
        transcript.add(&item?)?;
    }
    Ok(transcript.text().into())
}
