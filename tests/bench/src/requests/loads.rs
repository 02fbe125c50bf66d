//! The loads of one SDK, each with its bounds.

use super::credits::Credits;
use super::driver::{Command, Driver, JOB, SLOW, Sdk, Setting};
use super::in_rust::payload;
use crate::actors::tally::{self, ADD};
use crate::crew::{Crew, Door};
use crate::report::Report;
use crate::rig::{self, Rig};
use crate::stores::Place;
use crate::{BenchResult, verify};
use leasehold::HandlerError;
use leasehold::worker::{Json, PayloadBytes};
use leasehold_sdk::Submission;
use leasehold_tests::harness::counted::Counter;
use serde_json::{Value, json};
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

/// The consecutive creates that share a partition.
const RUN: usize = 16;

/// The calls of `result()` for each kind of result.
const RESULTS: usize = 20;

const HOT_KEY: &str = "hot";

/// The counts for each operation of a load.
struct Each {
    requests: f64,
    commits: f64,
}

pub struct Loads<'a> {
    sdk: Sdk,
    rig: Rig,
    counter: Arc<Counter>,
    door: Door,
    driver: Box<dyn Driver>,
    report: &'a mut Report,
    /// The executions that the loads have ended so far.
    ended: usize,
}

impl<'a> Loads<'a> {
    pub async fn open(place: &dyn Place, sdk: Sdk, report: &'a mut Report) -> BenchResult<Self> {
        let (rig, counter) = Rig::counted(Rig::fresh(place).await?.close().await).await?;
        let door = Door::open(&rig).await?;
        let driver = sdk.driver(&door.url())?;
        Ok(Self { sdk, rig, counter, door, driver, report, ended: 0 })
    }

    /// Runs all loads, and removes the store. The submits come last, because no worker drains them.
    pub async fn run(mut self, count: usize) -> BenchResult<()> {
        self.default_drain(count).await?;
        self.slow_drain().await?;
        self.drain_with_timeouts(count).await?;
        self.drain_with_priorities(count).await?;
        self.results().await?;
        self.steps(count / 20).await?;
        verify::all_ended_once(&*self.rig.backend, self.rig.partitions(), self.ended, 0).await?;
        self.hot_key(count / 20).await?;
        self.new_keys(count / 5).await?;
        self.submits(count / 2).await?;
        drop((self.driver, self.door));
        self.rig.remove().await
    }

    async fn default_drain(&mut self, count: usize) -> BenchResult<()> {
        self.fill(JOB, count, |task| task).await?;
        let before = self.promises().await?;
        let each = self.drain(self.door.url(), Setting::Default, count).await?;
        self.must("drain_requests", each.requests, "requests", ..=0.03);
        self.must("drain_commits", each.commits, "commits", ..=0.04);
        if let Some((before, after)) = before.zip(self.promises().await?) {
            self.must("drain_promises", (after - before) / count as f64, "promises", 1.0..=16.0);
        }
        Ok(())
    }

    async fn slow_drain(&mut self) -> BenchResult<()> {
        let (slots, credits) = (self.sdk.slots(), Credits::before(&self.door)?);
        self.fill(SLOW, 20 * slots, |task| task).await?;
        self.drain(credits.url(), Setting::Default, 20 * slots).await?;
        let polls = credits.of_polls()?;
        if polls.iter().sum::<u32>() < 20 * slots as u32 {
            return Err("the proxy has missed polls: their credits are fewer than the tasks".into());
        }
        let most = polls.into_iter().max().unwrap_or(0);
        self.must("slow_poll_credits", f64::from(most), "credits", 1.0..=slots as f64);
        Ok(())
    }

    async fn drain_with_timeouts(&mut self, count: usize) -> BenchResult<()> {
        self.fill(JOB, count, |task| task.retries(3).timeout(Duration::from_mins(1))).await?;
        let each = self.drain(self.door.url(), Setting::Default, count).await?;
        self.must("timeout_commits", each.commits, "commits", ..=0.04);
        Ok(())
    }

    async fn drain_with_priorities(&mut self, count: usize) -> BenchResult<()> {
        self.fill(JOB, count / 2, |task| task).await?;
        self.fill(JOB, count - count / 2, |task| task.priority(1)).await?;
        let each = self.drain(self.door.url(), Setting::Default, count).await?;
        self.report.add(&self.metric("priority_commits"), each.commits, "commits", &[("aim", json!(0.04))]);
        Ok(())
    }

    /// The worker is in the node, so each request is the caller's. A delay lets the call begin before the end.
    async fn results(&mut self) -> BenchResult<()> {
        let value = |_: PayloadBytes| std::future::ready(Ok::<_, HandlerError>(Json(7)));
        let empty = |_: PayloadBytes| std::future::ready(());
        let crew = Crew::Local(self.rig.worker(1).on("value", value).on("empty", empty).start().await?);
        let client = self.rig.node.client();
        let work = async {
            for (kind, expected) in [("value", json!(7)), ("empty", Value::Null)] {
                self.begin();
                for _ in 0..RESULTS {
                    let id = client.submit(kind, payload()).delay(Duration::from_millis(20)).await?.execution_id;
                    let result = self.driver.follow(Command::Result { id }).await?;
                    if result != expected {
                        return Err(format!("{id} has the result {result}, not {expected}").into());
                    }
                }
                let each = self.each(RESULTS)?;
                self.must(&format!("{kind}_result_requests"), each.requests, "requests", 1.0..=1.0);
            }
            Ok(())
        };
        crew.during(work).await
    }

    async fn steps(&mut self, count: usize) -> BenchResult<()> {
        let each = self.beside_worker(Setting::Default, Command::Steps { count }, count).await?;
        self.must("ten_steps_requests", each.requests, "requests", ..=3.0);
        Ok(())
    }

    /// The messages are stored beforehand, so each request is the worker's.
    async fn hot_key(&mut self, count: usize) -> BenchResult<()> {
        tally::tell(&self.rig, 0..count, |number| (HOT_KEY.to_owned(), ADD, number)).await?;
        let each = self.drain(self.door.url(), Setting::Actor, count).await?;
        tally::verify(&self.rig, HOT_KEY, count).await?;
        self.must("hot_key_requests", each.requests, "requests", ..=1.1);
        self.must("hot_key_commits", each.commits, "commits", ..=1.05);
        Ok(())
    }

    async fn new_keys(&mut self, count: usize) -> BenchResult<()> {
        let each = self.beside_worker(Setting::Actor, Command::Ask { count }, count).await?;
        for key in 0..count {
            tally::verify(&self.rig, &key.to_string(), 1).await?;
        }
        self.must("new_key_requests", each.requests, "requests", ..=0.5);
        Ok(())
    }

    async fn submits(&mut self, count: usize) -> BenchResult<()> {
        // Warms each partition, and lets the client submit enough to ask for the placement.
        self.fill(JOB, RUN * usize::from(self.rig.partitions()), |task| task).await?;
        self.driver.follow(Command::Submit { count: 4 * RUN }).await?;
        let before = self.rig.store.counts().await?;
        self.begin();
        self.driver.follow(Command::Submit { count }).await?;
        let (requests, traffic) = (self.door.take_requests(), self.counter.take());
        let trips = self.rig.store.counts().await?.since(before).round_trips;
        if traffic.created != count {
            return Err(format!("{count} submits have created {} executions", traffic.created).into());
        }
        self.must("submit_requests", requests / count as f64, "requests", ..=0.15);
        // The node's duties write a row now and then.
        self.must("submit_rows", traffic.rows as f64 / count as f64, "rows", 2.0..=2.01);
        self.report.add(&self.metric("submit_trips"), trips / count as f64, "trips", &[("aim", json!(0.07))]);
        Ok(())
    }

    /// Stores a backlog, without HTTP.
    async fn fill(&mut self, kind: &str, count: usize, options: fn(Submission) -> Submission) -> BenchResult<()> {
        let (client, payload) = (self.rig.node.client(), payload());
        rig::submit_each(&client, count, |_| options(client.submit(kind, payload.clone()))).await
    }

    /// Runs a worker until a backlog has ended.
    async fn drain(&mut self, url: String, setting: Setting, count: usize) -> BenchResult<Each> {
        self.begin();
        self.driver.follow(Command::Start { url, setting }).await?;
        tally::ended(&self.counter, count).await?;
        self.driver.follow(Command::Stop).await?;
        self.each(count)
    }

    /// Makes calls while a worker runs. The counts are those of both together.
    async fn beside_worker(&mut self, setting: Setting, calls: Command, count: usize) -> BenchResult<Each> {
        self.begin();
        for command in [Command::Start { url: self.door.url(), setting }, calls, Command::Stop] {
            self.driver.follow(command).await?;
        }
        self.each(count)
    }

    /// Returns the promises so far, if the SDK has any.
    async fn promises(&mut self) -> BenchResult<Option<f64>> {
        if self.sdk != Sdk::Node {
            return Ok(None);
        }
        Ok(Some(self.driver.follow(Command::Promises).await?.as_f64().ok_or("the promises are no number")?))
    }

    fn begin(&self) {
        self.door.take_requests();
        self.counter.take();
    }

    /// Returns the counts since the beginning. Fails unless so many executions have ended.
    fn each(&mut self, count: usize) -> BenchResult<Each> {
        let (requests, traffic) = (self.door.take_requests(), self.counter.take());
        if traffic.ended != count {
            return Err(format!("{} of {count} executions have ended", traffic.ended).into());
        }
        self.ended += count;
        Ok(Each { requests: requests / count as f64, commits: traffic.commits as f64 / count as f64 })
    }

    fn must(&mut self, name: &str, value: f64, unit: &'static str, bounds: impl RangeBounds<f64>) {
        self.report.must(&self.metric(name), value, unit, bounds);
    }

    fn metric(&self, name: &str) -> String {
        format!("{}_{name}", self.sdk.name())
    }
}
