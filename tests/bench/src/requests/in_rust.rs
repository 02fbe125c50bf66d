//! The driver of the Rust SDK. It runs in the bench's process, and reaches the node only over HTTP.

use super::driver::{Command, Driver, JOB, SLOW, Setting};
use crate::BenchResult;
use crate::crew::Crew;
use crate::rig::{PATIENCE, PAYLOAD_BYTES};
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold::worker::{Json, Payload};
use leasehold::{HandlerError, RemoteClient, RemoteWorker, Steps};
use leasehold_backend::{Clock, SystemClock};
use leasehold_sdk::{DurableActor, Me, Method};
use serde_json::Value;
use std::time::Duration;

const CALLERS: usize = 16;
const TEN: &str = "ten";
const ADD: Method<Tally, usize> = Method::new("add");

/// The actor of [`crate::actors::tally`], declared as each script declares it.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Tally {
    count: usize,
}

impl DurableActor for Tally {
    const NAME: &str = "tally";
}

pub struct InRust {
    client: RemoteClient,
    worker: Option<Crew>,
}

impl InRust {
    pub fn new(url: &str) -> BenchResult<Self> {
        Ok(Self { client: RemoteClient::new(url, None)?, worker: None })
    }

    /// Makes a call for each number. Each caller is a task of its own, as the requests of an application are.
    async fn calls<F>(&self, count: usize, call: fn(RemoteClient, usize) -> F) -> BenchResult<()>
    where
        F: Future<Output = BenchResult<()>> + Send + 'static,
    {
        let callers = (0..CALLERS).map(|first| {
            let client = self.client.clone();
            tokio::spawn(async move {
                for number in (first..count).step_by(CALLERS) {
                    call(client.clone(), number).await?;
                }
                BenchResult::Ok(())
            })
        });
        try_join_all(callers).await?.into_iter().collect()
    }
}

#[async_trait]
impl Driver for InRust {
    async fn follow(&mut self, command: Command) -> BenchResult<Value> {
        match command {
            Command::Start { url, setting } => self.worker = Some(Crew::remote(worker(&url, setting)?)?),
            Command::Stop => self.worker.take().ok_or("no worker runs")?.during(async { Ok(()) }).await?,
            Command::Submit { count } => self.calls(count, submit).await?,
            Command::Steps { count } => self.calls(count, call_ten).await?,
            Command::Ask { count } => self.calls(count, ask).await?,
            Command::Result { id } => return Ok(self.client.wait(id, PATIENCE).await?.json()?),
            Command::Promises => return Err("only Node has promises".into()),
        }
        Ok(Value::Null)
    }
}

/// Returns a JSON text of 1 KiB.
pub fn payload() -> Bytes {
    format!("\"{}\"", "x".repeat(PAYLOAD_BYTES - 2)).into()
}

async fn submit(client: RemoteClient, _: usize) -> BenchResult<()> {
    client.submit(JOB, payload()).await?;
    Ok(())
}

async fn call_ten(client: RemoteClient, _: usize) -> BenchResult<()> {
    let id = client.submit(TEN, payload()).await?.execution_id;
    let sum: u32 = client.wait(id, PATIENCE).await?.json()?;
    if sum == 10 { Ok(()) } else { Err(format!("ten steps have the sum {sum}").into()) }
}

async fn ask(client: RemoteClient, key: usize) -> BenchResult<()> {
    Ok(client.durable(Tally::at(key.to_string())).ask(ADD, 0).await?)
}

fn worker(url: &str, setting: Setting) -> BenchResult<RemoteWorker> {
    let worker = RemoteWorker::new(url, None)?;
    let of_tasks = |worker: RemoteWorker| worker.on(JOB, job).on(SLOW, slow).on(TEN, ten);
    Ok(match setting {
        Setting::Default => of_tasks(worker),
        Setting::Actor => worker.method(ADD, add),
    })
}

async fn job(text: Payload<String>) -> Result<(), HandlerError> {
    if text.0.len() == PAYLOAD_BYTES - 2 { Ok(()) } else { Err(HandlerError::permanent("a payload is cut")) }
}

async fn slow(_: Payload<String>) {
    // tidy: sleep because the time in a slot is what the worker measures
    SystemClock::default().sleep(Duration::from_millis(30)).await;
}

async fn ten(steps: Steps) -> Result<Json<u32>, HandlerError> {
    let mut sum = 0;
    for number in 0..10_u32 {
        sum += steps.run(("step", number), |_| std::future::ready(Ok::<_, HandlerError>(1))).await?;
    }
    Ok(Json(sum))
}

async fn add(me: &mut Me<Tally>, number: usize) -> Result<(), HandlerError> {
    if me.count != number {
        return Err(HandlerError::permanent("a message is out of order"));
    }
    me.count += 1;
    Ok(())
}
