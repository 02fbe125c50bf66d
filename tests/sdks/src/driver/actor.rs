//! The one actor of all scenarios. Each method interprets its argument.

use super::handler::Driver;
use super::lines::Line;
use super::worker::Counted;
use super::{Answer, client, member};
use futures::future::try_join_all;
use leasehold_sdk::{
    AskError, Child, DurableActor, HandlerError, Me, Method, Remind, RemoteClient, RemoteWorker, Steps,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The actor `list`. Its schema is the version of its worker.
#[derive(Default, Serialize, Deserialize)]
pub struct List<const VERSION: u32 = 1> {
    items: Vec<Value>,
}

impl<const VERSION: u32> DurableActor for List<VERSION> {
    const NAME: &str = "list";
    const SCHEMA: u32 = VERSION;

    fn migrate(from: u32, mut state: Value) -> Result<Value, HandlerError> {
        state["items"].as_array_mut().expect("a list").push(format!("from {from}").into());
        Ok(state)
    }
}

type Lines = Vec<Value>;
type Outcome = Result<Vec<Value>, HandlerError>;

/// Returns the method of a name, or `plain`.
pub fn method<const V: u32>(name: Option<&str>) -> Method<List<V>, Lines, Vec<Value>> {
    Method::named(name.unwrap_or("plain").to_owned())
}

pub fn register<const V: u32>(worker: RemoteWorker) -> RemoteWorker {
    worker
        .pure_method(method(Some("pure")), pure::<V>)
        .method(method(None), plain::<V>)
        .method(method(Some("back")), back::<V>)
        .method_with_steps(method(Some("stepped")), stepped::<V>)
        .method_with_steps(method(Some("holding")).holds_key(), stepped::<V>)
}

/// Registers a version that has only one method, which does not accept a list of lines.
pub fn register_older(worker: RemoteWorker, name: &str) -> RemoteWorker {
    worker.method(Method::<List, Counted, ()>::named(name), async |_: &mut Me<List>, _: Counted| {
        Ok::<_, HandlerError>(())
    })
}

fn pure<const V: u32>(me: &mut Me<List<V>>, lines: Lines) -> Outcome {
    let values = lines.iter().map(|line| own(me, line).expect("a line that needs only the actor"));
    Ok(values.collect::<Result<Vec<_>, _>>()?.concat())
}

async fn plain<const V: u32>(me: &mut Me<List<V>>, lines: Lines) -> Outcome {
    interpret(me, lines, None).await
}

async fn stepped<const V: u32>(me: &mut Me<List<V>>, lines: Lines, steps: Steps) -> Outcome {
    interpret(me, lines, Some(steps)).await
}

async fn back<const V: u32>(me: &mut Me<List<V>>, lines: Lines) -> Outcome {
    let lines = lines.iter().filter_map(|line| line["back"].as_array()).flatten().cloned().collect();
    interpret(me, lines, None).await
}

async fn interpret<const V: u32>(me: &mut Me<List<V>>, lines: Lines, steps: Option<Steps>) -> Outcome {
    let (driver, mut values) = (me.ctx::<Driver>()?, Vec::new());
    for line in lines {
        if let Some(outcome) = own(me, &line) {
            values.extend(outcome?);
        } else if let (Some(name), Some(steps)) = (line["push_in"].as_str(), &steps) {
            let body = |_| {
                me.items.push(name.into());
                async { Ok::<_, HandlerError>(()) }
            };
            steps.run(name, body).await?;
        } else if let Some(effect) = line.get("by_now") {
            driver.record_now(effect, me.now()).await;
            let arms: [Vec<Line>; 2] = member(&line, "then");
            values.extend(driver.inner(steps.clone(), &arms[me.now().0 as usize % 2]).await?);
        } else {
            values.extend(driver.inner(steps.clone(), &[serde_json::from_value::<Line>(line)?]).await?);
        }
    }
    Ok(values)
}

/// Runs a line that needs only the actor. Returns none for any other.
fn own<const V: u32>(me: &mut Me<List<V>>, line: &Value) -> Option<Outcome> {
    let names = ["push", "push_bytes", "read", "raise", "post", "remind", "forget", "delete", "back"];
    let name = names.into_iter().find(|name| line.get(name).is_some())?;
    let (text, to) = (line[name].as_str().unwrap_or_default(), method::<V>(line["method"].as_str()));
    let time = |name: &str| line[name].as_u64().map(Duration::from_millis);
    match (name, text) {
        ("push", _) => me.items.push(line[name].clone()),
        ("push_bytes", _) => me.items.push("x".repeat(member(line, name)).into()),
        ("read", "items") => return Some(Ok(vec![json!(me.items)])),
        ("read", "key") => return Some(Ok(vec![json!(me.key())])),
        ("read", _) => return Some(Ok(vec![json!(me.now())])),
        ("raise", "refuses") => return Some(Err(HandlerError::permanent("it refuses"))),
        ("raise", _) => panic!("it throws"),
        ("post", key) => {
            let mut lines: Lines = member(line, "do");
            lines.extend(member::<Option<usize>>(line, "pad_bytes").map(|bytes| json!({"back": "x".repeat(bytes)})));
            me.tell(List::<V>::at(key), to, lines);
        }
        ("remind", name) => {
            let when = time("after_ms").map(Remind::After).or(time("within_ms").map(Remind::Within));
            me.remind(name, when.or(time("every_ms").map(Remind::Every)).expect("a time"), to, member(line, "do"));
        }
        ("forget", name) => me.forget(name),
        ("delete", _) => me.delete(),
        _ => {}
    }
    Some(Ok(Vec::new()))
}

/// Makes a client's call that names an actor.
pub async fn call(client: &RemoteClient, call: &Value) -> Answer {
    let actor = client.durable(List::<1>::at(member::<String>(call, "actor")));
    let to = || method::<1>(call["method"].as_str());
    match member::<String>(call, "call").as_str() {
        "submit" if call["tell"] == true => {
            let tell = actor.tell(to(), member(call, "payload"));
            let id = match call["idempotency_key"].as_str() {
                Some(key) => tell.idempotency_key(key).await,
                None => tell.await,
            };
            Ok(json!(id.map_err(client::error)?))
        }
        "submit" => {
            let sent = actor.submit(to(), member(call, "payload")).options(|message| with_options(message, call));
            Ok(json!(sent.await.map_err(client::error)?.id()))
        }
        "submit_many" => {
            let tells = member::<Vec<Lines>>(call, "payloads").into_iter().map(|lines| actor.tell(to(), lines));
            let tells: Vec<_> = tells.collect();
            Ok(json!(try_join_all(tells).await.map_err(client::error)?))
        }
        "ask" => {
            let timeout = Duration::from_millis(member(call, "timeout_ms"));
            actor.ask(to(), member(call, "payload")).timeout(timeout).await.map(Value::from).map_err(error)
        }
        "state" => Ok(json!(actor.state().await.map_err(client::error)?.items)),
        "watch" => {
            let mut states = actor.watch().await.map_err(client::error)?;
            while let Some(seen) = states.next().await {
                let items = seen.map_err(client::error)?.state.items;
                if items.len() >= member::<usize>(call, "until") {
                    return Ok(items.into());
                }
            }
            Err(json!({"kind": "other", "message": "the watch has ended"}))
        }
        unknown => panic!("there is no call {unknown:?} of an actor"),
    }
}

fn with_options(message: Child, call: &Value) -> Child {
    call.as_object().into_iter().flatten().fold(message, |message, (name, value)| match name.as_str() {
        "policy" => message.policy_json(value.to_string()),
        "quota" => message.quota(member(call, name)),
        "quota_key" => message.quota_key(member::<String>(call, name)),
        "start_within_ms" => message.start_within(Duration::from_millis(member(call, name))),
        "after_failure" => message.after_failure(member::<String>(call, name).as_str()),
        _ => message,
    })
}

fn error(error: AskError) -> Value {
    match error {
        AskError::Rejected { reason, .. } | AskError::Failed { reason, .. } => {
            json!({"kind": "execution_failed", "reason": reason})
        }
        AskError::Timeout { .. } => json!({"kind": "still_running"}),
        other => json!({"kind": "other", "message": other.to_string()}),
    }
}
