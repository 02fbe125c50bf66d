//! The one handler of all scenarios. It interprets its payload.

use super::actor::{self, List};
use super::lines::{Body, Info, Line, Plain, Rival, Stepped};
use futures::future::{BoxFuture, FutureExt, join_all, select_all, try_join_all};
use leasehold_sdk::time::TimestampMs;
use leasehold_sdk::{
    Branch, Call, Cancel, Child, Data, DurableActor, Frames, FromCall, HandlerError, HandlerOutcome, IntoOutcome, Json,
    Payload, Rejection, Spend, Step, StepFailed, Steps, TaskInfo, TimeoutBehavior, Wait,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The kind of the submitted execution, its children and its undos.
pub const KIND: &str = "scenario";

/// The time for which the line `reserve` reserves.
const RESERVATION: Duration = Duration::from_mins(2);

/// All that lies outside the engine and outlives workers.
pub trait World: Send + Sync {
    /// Returns the answer to a handler's question.
    fn ask(&self, question: Value) -> BoxFuture<'_, Value>;
}

/// The data of a worker.
pub struct Deployment {
    /// The receiver of its questions.
    pub world: Arc<dyn World>,
    /// Its name.
    pub worker: String,
    /// The version of its code.
    pub version: u32,
}

/// The reason for which the remaining lines do not run.
enum Stop {
    Return(Value),
    Step(StepFailed),
    Handler(HandlerError),
}

impl From<StepFailed> for Stop {
    fn from(failed: StepFailed) -> Self {
        Self::Step(failed)
    }
}

fn failed(error: impl Into<HandlerError>) -> Stop {
    Stop::Handler(error.into())
}

/// Interprets the payload with steps.
pub async fn handler(Payload(lines): Payload<Vec<Line>>, steps: Steps, driver: Driver) -> HandlerOutcome {
    outcome(driver.lines(Some(steps), &lines).await)
}

/// Interprets the payload without steps.
pub async fn plain(Payload(lines): Payload<Vec<Line>>, driver: Driver) -> HandlerOutcome {
    outcome(driver.lines(None, &lines).await)
}

fn outcome(values: Result<Vec<Value>, Stop>) -> HandlerOutcome {
    let result = match values {
        Ok(values) => Ok(values.into()),
        Err(Stop::Return(value)) => Ok(value),
        Err(Stop::Step(failed)) => Err(failed.into()),
        Err(Stop::Handler(error)) => Err::<Value, HandlerError>(error),
    };
    result.map(Json).into_outcome()
}

/// The other arguments of a handler.
pub struct Driver {
    deployment: Data<Deployment>,
    /// The version that the line `load` has given to this run.
    loaded: OnceLock<u64>,
    task: TaskInfo,
    cancel: Cancel,
    frames: Frames,
    spend: Spend,
}

impl FromCall for Driver {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self {
            deployment: Data::from_call(call)?,
            loaded: OnceLock::new(),
            task: TaskInfo::from_call(call)?,
            cancel: Cancel::from_call(call)?,
            frames: Frames::from_call(call)?,
            spend: Spend::from_call(call)?,
        })
    }
}

impl Driver {
    async fn ask(&self, mut question: Value) -> Value {
        question["worker"] = json!(self.deployment.worker);
        question["execution"] = json!(self.task.claimed.execution_id);
        self.deployment.world.ask(question).await
    }

    /// Records an effect, and returns how often it has happened.
    pub async fn record(&self, effect: &str, step: Option<&Step>) -> u64 {
        let (key, step, attempt) =
            (step.map(Step::idempotency_key), step.map(Step::name), self.task.claimed.attempt_index);
        self.ask(json!({"effect": effect, "key": key, "step": step, "attempt": attempt}))
            .await
            .as_u64()
            .expect("a count")
    }

    /// Records an effect with the `now` of a method.
    pub(super) async fn record_now(&self, effect: &Value, now: TimestampMs) {
        self.ask(json!({"effect": effect, "now": now, "attempt": self.task.claimed.attempt_index})).await;
    }

    /// Runs lines that cannot end their handler.
    pub(super) async fn inner(&self, steps: Option<Steps>, lines: &[Line]) -> Result<Vec<Value>, HandlerError> {
        self.lines(steps, lines).await.or_else(|stop| match stop {
            Stop::Return(value) => Ok(vec![value]),
            Stop::Step(failed) => Err(failed.into()),
            Stop::Handler(error) => Err(error),
        })
    }

    /// Runs lines in order, and returns their values.
    fn lines<'a>(&'a self, steps: Option<Steps>, lines: &'a [Line]) -> BoxFuture<'a, Result<Vec<Value>, Stop>> {
        async move {
            let mut values = Vec::new();
            for line in lines {
                match line {
                    Line::Plain(line) => self.plain(line, &mut values).await?,
                    Line::Stepped(line) => self.stepped(steps.as_ref().expect("steps"), line, &mut values).await?,
                }
            }
            Ok(values)
        }
        .boxed()
    }

    async fn plain(&self, line: &Plain, values: &mut Vec<Value>) -> Result<(), Stop> {
        match line {
            Plain::Effect { effect, refuses, fails, throws, typo } => {
                let count = self.record(effect, None).await;
                judge(effect, count, [*refuses, *fails, *throws]).map_err(failed)?;
                assert!(count > *typo, "{effect}#{count} typo");
            }
            Plain::Abort { abort } => return Err(Stop::Handler(HandlerError::permanent(abort.clone()))),
            Plain::Gate { gate, on_cancel: None, .. } => _ = self.ask(json!({"gate": gate})).await,
            Plain::Gate { gate, on_cancel: Some(effect), returns_early, .. } => {
                if self.cancel.run_until_cancelled(self.ask(json!({"gate": gate}))).await.is_none() {
                    self.record(effect, None).await;
                    if *returns_early {
                        return Err(Stop::Return("unfinished".into()));
                    }
                    return Err(failed(HandlerError::transient("cancelled")));
                }
            }
            Plain::Load { load } => self.loaded.set(self.record(load, None).await).expect("a run loads once"),
            Plain::Block { block } => {
                let path = self.ask(json!({"block": block})).await;
                std::fs::File::open(path.as_str().expect("a path")).map_err(failed)?;
            }
            #[expect(clippy::disallowed_methods, reason = "this line stands for a handler that blocks its thread")]
            Plain::Stall { stall, ms } => {
                // The first poll sends the effect. Waiting for the response would let other handlers start.
                self.record(stall, None).now_or_never();
                // tidy: sleep because blocking is the behaviour under test
                std::thread::sleep(Duration::from_millis(*ms));
            }
            Plain::Crash { crash, times } => {
                if self.record(crash, None).await <= *times {
                    std::process::exit(1);
                }
            }
            Plain::Emit { emit } => _ = self.frames.send(emit.clone()).await.map_err(failed)?,
            Plain::Info { info: Info::Kind } => values.push(json!(self.task.execution_kind)),
            Plain::Info { info: Info::Tags } => values.push(json!(self.task.tags)),
            Plain::Info { info: Info::Group } => values.push(json!(self.task.tags.get("leasehold.group"))),
            Plain::Info { info: Info::RetryCount } => values.push(json!(self.task.retry_count)),
            Plain::Spend { spend, tokens, key: Some(key) } => {
                self.spend.report_once(*spend, key, &[("tokens", *tokens)]).await.map_err(failed)?;
            }
            Plain::Spend { spend, tokens, key: None } => {
                self.spend.report(*spend, &[("tokens", *tokens)]).await.map_err(failed)?;
            }
            Plain::Reserve { reserve, tokens, settle } => {
                let reserved = self.spend.reserve(*reserve, &[("tokens", *tokens)], RESERVATION).await;
                self.spend.settle(reserved.map_err(failed)?, &[("tokens", *settle)]).await.map_err(failed)?;
            }
            Plain::ReturnBytes { return_bytes } => return Err(Stop::Return("x".repeat(*return_bytes).into())),
            Plain::Return { r#return } => return Err(Stop::Return(r#return.clone())),
        }
        Ok(())
    }

    async fn stepped(&self, steps: &Steps, line: &Stepped, values: &mut Vec<Value>) -> Result<(), Stop> {
        let time = |ms: &u64| Duration::from_millis(*ms);
        let nested = |lines| self.lines(Some(steps.clone()), lines);
        match line {
            Stepped::Run(body) if body.as_number => values.push(self.run::<u64>(steps, body).await?.into()),
            Stepped::Run(body) => values.push(self.run(steps, body).await?),
            // tidy: sleep because it is the step under test
            Stepped::Sleep { sleep, ms } => steps.sleep(sleep, time(ms)).await?,
            // tidy: sleep because it is the step under test
            Stepped::SleepUntil { sleep, until_ms } => steps.sleep(sleep, TimestampMs(*until_ms)).await?,
            Stepped::Spawn { spawn, child, detached, delay_ms, start_within_ms, group } => {
                let child = child_with(child, *delay_ms, *start_within_ms, group.as_ref());
                steps.spawn(spawn, if *detached { child.detached() } else { child }).await?;
            }
            Stepped::Call { call, child, kind, spread } => {
                let child = Child::json(kind.as_deref().unwrap_or(KIND), child);
                values.push(steps.call(call, if *spread { child.spread() } else { child }).await?);
            }
            Stepped::Chain { chain, pages, detached, pad_bytes, .. } => {
                self.record(&format!("{chain}{pages}"), None).await;
                if *pages > 1 {
                    let pad = "x".repeat(*pad_bytes);
                    let next = json!({"chain": chain, "pages": pages - 1, "detached": detached, "pad_bytes": pad_bytes, "pad": pad});
                    let child = Child::json(KIND, &[next]);
                    if *detached {
                        steps.spawn("next", child.detached());
                    } else {
                        steps.call::<Value>("next", child).await?;
                    }
                }
            }
            Stepped::Ask { ask, key, method, r#do, undo } => {
                let asked = steps.ask(ask, List::<1>::at(key), actor::method(method.as_deref()), r#do.clone());
                values
                    .push(if *undo { asked.undo(actor::method(Some("back"))) } else { asked.no_undo() }.await?.into());
            }
            Stepped::Tell { tell, key, method, r#do } => {
                steps.tell(tell, List::<1>::at(key), actor::method(method.as_deref()), r#do.clone()).await?;
            }
            Stepped::All { all } => {
                let children: Vec<_> =
                    all.iter().map(|(name, child)| steps.spawn(name, Child::json(KIND, child))).collect();
                values.push(Value::Array(steps.all(children).await?));
            }
            Stepped::Receive { receive, topic, timeout_ms, as_number: true } => {
                values.push(message::<i64>(steps, receive, topic, *timeout_ms).await?);
            }
            Stepped::Receive { receive, topic, timeout_ms, as_number: false } => {
                values.push(message::<Value>(steps, receive, topic, *timeout_ms).await?);
            }
            Stepped::First { first, of } => {
                let branches: Vec<_> =
                    of.iter().map(|(name, rival)| (name.clone(), branch(steps, name, rival))).collect();
                let won = steps.first(first, branches).await?;
                values.push(json!({ &won.name: won.json::<Value>().map_err(failed)? }));
            }
            Stepped::Approval { approval, quorum, of, timeout_ms } => {
                let mut wait = quorum.map_or_else(Wait::approval, |count| Wait::quorum(count, of.clone()));
                if let Some(ms) = timeout_ms {
                    wait = wait.timeout(time(ms), TimeoutBehavior::AutoResumeWithTimeoutSignal);
                }
                values.push(steps.wait(approval, wait).await?.is_approved().into());
            }
            Stepped::RestartUntil { restart_until } => {
                let mut carried: Vec<Value> = steps.carried().await?.unwrap_or_default();
                carried.append(values);
                if carried.len() < *restart_until {
                    return steps.restart(&carried).await;
                }
                *values = carried;
            }
            Stepped::Parallel { parallel } => {
                let branches: Vec<_> = parallel.iter().map(|lines| self.lines(Some(steps.clone()), lines)).collect();
                values.push(try_join_all(branches).await?.into());
            }
            Stepped::Close { close, topic, as_number: true } => {
                values.push(steps.close::<i64>(close, topic).await?.into());
            }
            Stepped::Close { close, topic, .. } => values.push(Value::Array(steps.close(close, topic).await?)),
            Stepped::Busy { busy, .. } => values.extend(steps.busy(nested(busy)).await?),
            Stepped::Join { join } => {
                let branches: Vec<_> = join.iter().map(|lines| self.lines(Some(steps.clone()), lines)).collect();
                values.push(join_all(branches).await.into_iter().collect::<Result<_, _>>()?);
            }
            Stepped::Parity { parity, then } => {
                values.extend(nested(parity).await?);
                let digit = values.last().and_then(|value| value.as_str()?.bytes().last()).expect("a count");
                values.extend(nested(&then[usize::from(digit % 2)]).await?);
            }
            Stepped::Try { r#try, then: [passed, caught], reraises } => match nested(r#try).await {
                Err(Stop::Step(failed)) => {
                    values.extend(nested(caught).await?);
                    if *reraises {
                        return Err(Stop::Step(failed));
                    }
                }
                other => {
                    values.extend(other?);
                    values.extend(nested(passed).await?);
                }
            },
            Stepped::Race { race, then, awaits_losers } => {
                let rivals: Vec<_> = race.chunks(1).map(|line| self.lines(Some(steps.clone()), line)).collect();
                let (won, place, mut losers) = select_all(rivals).await;
                if !awaits_losers {
                    losers.clear();
                }
                values.extend(won?);
                values.extend(nested(&then[place]).await?);
                values.extend(try_join_all(losers).await?.concat());
            }
            Stepped::Repeat { repeat, r#do, at_once } => {
                let rounds: Vec<_> = (0..*repeat).map(|round| self.lines(Some(steps.scope(round)), r#do)).collect();
                if *at_once {
                    values.extend(try_join_all(rounds).await?.concat());
                } else {
                    for round in rounds {
                        values.extend(round.await?);
                    }
                }
            }
            Stepped::Catch { catch } => match nested(catch).await {
                Err(Stop::Step(_)) => values.push(json!("caught")),
                other => values.extend(other?),
            },
            Stepped::Version { version } => {
                let number = self.loaded.get().copied().unwrap_or(self.deployment.version.into());
                values.extend(nested(&version[&number.to_string()]).await?);
            }
        }
        Ok(())
    }

    async fn run<T: Serialize + DeserializeOwned + Send + 'static>(
        &self,
        steps: &Steps,
        body: &Body,
    ) -> Result<T, StepFailed> {
        let mut run = steps.run(&body.run, |step| self.body::<T>(steps, body, step));
        if let Some(policy) = &body.retry {
            run = run.retry_policy(policy.clone());
        }
        if let Some(ms) = body.timeout_ms {
            run = run.timeout(Duration::from_millis(ms));
        }
        if let Some(undo) = &body.undo {
            run = run.undo(move |result| {
                let text = undo.to_string().replace("{result}", json!(result).as_str().unwrap_or_default());
                Child::json(KIND, &text.parse::<Value>().expect("the result needs no escape"))
            });
        }
        if let Some(step) = &body.undoes {
            run = run.undoes(step);
        }
        run.await
    }

    async fn body<T: DeserializeOwned>(&self, steps: &Steps, body: &Body, step: Step) -> Result<T, HandlerError> {
        let effect = body.effect.as_ref().unwrap_or(&body.run);
        let count = self.record(effect, Some(&step)).await;
        if let Some(text) = &body.emit {
            self.frames.send(text.clone()).await?;
        }
        if let Some(gate) = &body.gate {
            self.ask(json!({"gate": gate})).await;
        }
        self.inner(Some(steps.clone()), &body.inner).await?;
        let pause = Duration::from_millis(body.retry_after_ms);
        judge(effect, count, [body.refuses, body.fails, body.throws]).map_err(|error| error.with_retry_after(pause))?;
        assert!(count > body.typo, "{effect}#{count} typo");
        let text = || body.bytes.map_or_else(|| format!("{effect}#{count}"), |bytes| "x".repeat(bytes)).into();
        Ok(serde_json::from_value(body.value.clone().unwrap_or_else(text))?)
    }
}

/// Receives a message that must decode as `T`.
async fn message<T: DeserializeOwned + Into<Value> + Send + 'static>(
    steps: &Steps,
    name: &str,
    topic: &str,
    timeout_ms: Option<u64>,
) -> Result<Value, StepFailed> {
    let message: Option<T> = match timeout_ms {
        Some(ms) => steps.receive_within(name, topic, Duration::from_millis(ms)).await?,
        None => Some(steps.receive(name, topic).await?),
    };
    Ok(message.map_or_else(|| json!("timed out"), Into::into))
}

fn child_with(lines: &Value, delay_ms: Option<u64>, start_within_ms: Option<u64>, group: Option<&Value>) -> Child {
    let mut child = Child::json(KIND, lines);
    if let Some(ms) = delay_ms {
        child = child.delay(Duration::from_millis(ms));
    }
    if let Some(ms) = start_within_ms {
        child = child.start_within(Duration::from_millis(ms));
    }
    match group.map(Value::as_str) {
        None => child,
        Some(None) => child.without_group(),
        Some(Some(name)) => child.group(name),
    }
}

fn branch(steps: &Steps, name: &str, rival: &Rival) -> Branch {
    match rival {
        Rival::Message(topic) => steps.message(topic),
        Rival::Timer(ms) => steps.timer(Duration::from_millis(*ms)),
        Rival::Child(child) => steps.spawn(name, Child::json(KIND, child)).into(),
    }
}

/// Fails the first occurrences of an effect.
fn judge(effect: &str, count: u64, [refuses, fails, throws]: [u64; 3]) -> Result<(), HandlerError> {
    if count <= refuses {
        return Err(HandlerError::permanent(format!("{effect}#{count} refuses")));
    }
    if count <= fails {
        return Err(HandlerError::transient(format!("{effect}#{count} fails")));
    }
    assert!(count > throws, "{effect}#{count} throws");
    Ok(())
}
