//! The nodes and the workers that the programs of one driver share.

use super::Plan;
use crate::runner::process::{Outside, Process};
use crate::runner::proxy::{Faults, Proxy, Targets};
use crate::runner::server::Server;
use crate::runner::world::{UNRECORDED, World};
use crate::runner::{Language, Options, Verdict, within};
use futures::future::{BoxFuture, FutureExt};
use leasehold_services::{Postgres, PostgresConfig};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{mpsc, oneshot};

/// The lease and the grace. Neither ends by a slow machine, and a worker that never lets go is noticed.
const LONG_MS: u64 = 1_800_000;

/// A handler's question, and the way to answer it.
pub type Question = (Value, oneshot::Sender<u64>);

/// Passes each question to the program whose prefix begins its effect.
#[derive(Default)]
pub struct Router(Mutex<HashMap<String, mpsc::UnboundedSender<Question>>>);

impl Router {
    pub fn open(&self, prefix: impl ToString) -> mpsc::UnboundedReceiver<Question> {
        let (sender, questions) = mpsc::unbounded_channel();
        self.0.lock().unwrap().insert(prefix.to_string(), sender);
        questions
    }
}

impl Outside for Router {
    fn answer(&self, question: &Value) -> BoxFuture<'static, Value> {
        let (prefix, _) = question["effect"].as_str().and_then(|text| text.split_once(':')).expect("a program asks");
        let (waiter, answer) = oneshot::channel();
        // A run that has lost its lease may outlast its program.
        _ = self.0.lock().unwrap()[prefix].send((question.clone(), waiter));
        answer.map(|count| count.unwrap_or(UNRECORDED.into()).into()).boxed()
    }

    fn abandon(&self, question: &Value) {
        drop(self.answer(question));
    }
}

pub struct Site {
    pub driver: Process,
    pub nodes: Vec<Server>,
    pub router: Arc<Router>,
    pub targets: Targets,
    _proxies: Vec<Proxy>,
    _store: Option<Postgres>,
}

impl Site {
    /// Starts one node with two workers, or three nodes with one each. So a run often finds an outdated cache.
    pub async fn start(options: &Options, language: Language, is_cluster: bool, plan: &Plan) -> Verdict<Self> {
        let (router, targets, mut proxies) = (Arc::new(Router::default()), Targets::default(), Vec::new());
        let driver = Process::start(language, options, router.clone())?;
        let store = is_cluster.then(|| Postgres::start(&PostgresConfig::default()));
        let store = store.transpose().map_err(|error| format!("PostgreSQL: {error}"))?;
        let nodes = match &store {
            Some(store) => Server::cluster(options, &store.url(), 3).await?,
            None => vec![Server::start(options, None, None).await?],
        };
        for (place, node) in nodes.iter().cycle().take(nodes.len().max(2)).enumerate() {
            let world = World::new()?;
            world.change(|state| state.server = node.url());
            let proxy = Proxy::start(&world, None, Faults::Aimed(targets.clone())).await?;
            let members = json!({
                "worker": format!("w{place}"), "url": proxy.url, "version": 1, "handlers": "all", "actors": !plan.released,
                "slots": 2 * u32::from(plan.jobs) + 2, "lease_ms": LONG_MS, "grace_ms": LONG_MS,
            });
            let started = within(options.patience(), "start_worker", driver.call("start_worker", members)).await?;
            started.map_err(|fault| format!("{fault}:\n{}", driver.log.take()))?.map_err(|error| error.to_string())?;
            proxies.push(proxy);
        }
        Ok(Self { driver, nodes, router, targets, _proxies: proxies, _store: store })
    }
}
