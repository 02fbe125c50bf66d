//! `cargo xtask proxies`: three nodes behind nginx and HAProxy, which run the configurations of `docs/cluster.md`.
//!
//! Every client and worker knows only one proxy. Waits, feeds and polls first stay open for longer than the proxies'
//! timeouts. Then the nodes restart in turn. No call may fail.

use crate::Fallible;
use crate::options::Proxies;
use crate::report::Report;
use crate::rig::load::Load;
use crate::rig::nodes::{self, Nodes, READY_FOR};
use crate::rig::site::Site;
use crate::rig::{time, work};
use futures::future::try_join_all;
use leasehold_client::{Client, HttpEngine, Request};
use leasehold_contract::{EventStream, Events, Leases, Maintenance, Subscribe, Task, Work};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;
use leasehold_core::log::EventFamily;
use leasehold_core::state::PublicState;
use leasehold_services::{Proxy, ServiceResult, free_port};
use std::time::Duration;
use tokio::time::timeout;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/cluster.md");

/// The time before the first restart. It exceeds nginx's 60 s and HAProxy's 50 s.
const QUIET: Duration = Duration::from_secs(65);

/// The wait of a poll, which is the longest that a server allows.
const POLL: Duration = Duration::from_mins(1);

/// The time that a step has whose cause has already happened.
const SOON: Duration = Duration::from_secs(30);

/// The lane of the execution whose end the waits and feeds await.
const AWAITED: &str = "load/awaited";

/// One proxy in front of the nodes.
struct Front {
    name: &'static str,
    proxy: Proxy,
    url: String,
    /// Calls through the path prefix of the page, with the defaults of the client.
    engine: HttpEngine,
}

impl Front {
    /// Starts a proxy with the page's block of this name, in which only the addresses are replaced.
    fn start(name: &'static str, start: fn(&str, u16) -> ServiceResult<Proxy>, nodes: &Nodes) -> Fallible<Self> {
        let page = std::fs::read_to_string(PAGE)?;
        let block = page.split_once(&format!("```{name}\n")).and_then(|(_, rest)| rest.split_once("```"));
        let (mut text, port) = (block.ok_or("the page lacks a configuration")?.0.to_owned(), free_port());
        let url = format!("http://127.0.0.1:{port}");
        let seats = (1..).zip(&nodes.seats).map(|(number, seat)| (format!("node{number}.internal:7420"), seat.url()));
        for (shown, real) in seats.chain([("0.0.0.0:8080".to_owned(), url.clone())]) {
            if text.matches(&shown).count() != 1 {
                return Err(format!("the page's configuration of {name} must name {shown} once").into());
            }
            text = text.replace(&shown, real.trim_start_matches("http://"));
        }
        let engine = HttpEngine::new(Client::new(&format!("{url}/jobs"), None)?);
        Ok(Self { name, proxy: start(&text, port)?, url, engine })
    }

    /// Checks that a large body and a long cursor reach a node.
    async fn passes_large_requests(&self) -> Fallible {
        let (client, path) = (Client::new(&self.url, None)?, format!("/v1/events?cursor={}", "A".repeat(12_000)));
        let bulk = Request::post("/v1/executions/bulk").json(format!(r#"{{"executions":[]}}{}"#, " ".repeat(2 << 20)));
        for (request, expected) in [(bulk, "[]"), (Request::get(&path), "invalid_input")] {
            let answer = client.send(request).await?;
            if !String::from_utf8_lossy(&answer.bytes).contains(expected) {
                return Err(format!("{} has answered a large request with {}", self.name, answer.status).into());
            }
        }
        Ok(())
    }

    /// Checks that a poll whose worker has hung up gets no task.
    async fn passes_a_hang_up(&self, load: &Load) -> Fallible {
        let lane = format!("load/{}-gone", self.name);
        if let Ok(early) = timeout(Duration::from_secs(2), self.engine.poll_tasks(work::poll(&lane, POLL)?)).await {
            return Err(format!("a poll through {} has ended early: {early:?}", self.name).into());
        }
        time::pause(Duration::from_secs(2)).await;
        load.create_in(&lane).await?;
        let task = self.engine.poll_tasks(work::poll(&lane, SOON)?).await?.pop();
        self.complete(&task.ok_or_else(|| format!("behind {}, a poll that had hung up got a task", self.name))?).await
    }

    async fn complete(&self, task: &Task) -> Fallible {
        let tag = BackendTag::parse(self.engine.backend_label()).ok_or("a task has named no store")?;
        self.engine.complete(&task.claimed.handle(tag), Some("0".into())).await?;
        Ok(())
    }

    /// Keeps a wait, a feed and a poll open. The poll waits for work in `lane`, and the others for the end of `id`.
    async fn keep_open(&self, id: ExecutionId, lane: String) -> Fallible {
        let wait = async {
            match self.engine.wait_terminal(id, Duration::from_hours(1)).await? {
                Some(PublicState::Completed) => Fallible::Ok(()),
                other => Err(format!("a wait has ended with {other:?}").into()),
            }
        };
        let feed = async {
            let args =
                Subscribe { execution_id: Some(id), family: Some(EventFamily::Completion), ..Subscribe::default() };
            let mut events = EventStream::new(self.engine.subscribe_events(args).await?).await?;
            events.next().await.ok_or("a feed has ended")??;
            Ok(())
        };
        let poll = async {
            loop {
                if let Some(task) = self.engine.poll_tasks(work::poll(&lane, POLL)?).await?.pop() {
                    return self.complete(&task).await;
                }
            }
        };
        tokio::try_join!(wait, feed, poll).map(drop).map_err(|error| format!("through {}: {error}", self.name).into())
    }
}

pub(super) async fn run(args: &Proxies) -> Fallible {
    let (shape, mut report) = (&args.setup.shape, Report::on("proxies", args.setup.backend.as_str(), args.setup.json));
    if shape.nodes != 3 {
        return Err("the page's configurations have three nodes".into());
    }
    let site = Site::start(args.setup.backend, shape.nodes)?;
    let program = nodes::program(shape.program.as_deref())?;
    let mut nodes = Nodes::start(&site.store("proxies"), shape, &program, &[]).await?;
    let fronts = [Front::start("nginx", Proxy::nginx, &nodes)?, Front::start("haproxy", Proxy::haproxy, &nodes)?];
    let result = restart_behind(args, &fronts, &mut nodes, &mut report).await;
    report.print();
    let logs = fronts.map(|front| format!("== {}\n{}", front.name, front.proxy.last_words())).join("\n");
    nodes.explain(result.map_err(|error| format!("{error}\n{logs}").into()))
}

async fn restart_behind(args: &Proxies, fronts: &[Front], nodes: &mut Nodes, report: &mut Report) -> Fallible {
    let routes: Vec<_> = fronts.iter().map(|front| (front.engine.clone(), vec![front.url.clone()])).collect();
    let load = Load::through(&routes, nodes.config, args.setup.shape.lease() * 3, args.rate)?;
    let awaited = load.create_in(AWAITED).await?;
    // Three of each kind, so that a proxy that gives them up would mark all nodes as down.
    let lanes =
        || fronts.iter().flat_map(|front| (0..3).map(move |number| (front, format!("load/{}-{number}", front.name))));
    let open = try_join_all(lanes().map(|(front, lane)| front.keep_open(awaited, lane)));
    let events = async {
        let began = time::now();
        for front in fronts {
            front.passes_large_requests().await?;
            front.passes_a_hang_up(&load).await?;
        }
        time::pause(QUIET.saturating_sub(time::since(began))).await;
        for _ in 0..args.rounds.get() {
            for seat in &mut nodes.seats {
                seat.restart().await?;
                time::pause(READY_FOR).await;
            }
        }
        for (_, lane) in lanes() {
            load.create_in(&lane).await?;
        }
        let task = fronts[0].engine.poll_tasks(work::poll(AWAITED, SOON)?).await?.pop();
        fronts[0].complete(&task.ok_or("the awaited execution was not offered")?).await?;
        report.add("open_for", time::since(began).as_secs_f64(), "s", &[]);
        time::pause(SOON).await;
        Fallible::<()>::Err("a wait, a feed or a poll has missed its end".into())
    };
    tokio::select! {
        ended = open => drop(ended?),
        failed = events => failed?,
    }
    let (audit, calls) = load.finish(nodes).await?;
    report.add("calls", calls.count as f64, "calls", &[]);
    report.must("calls_failed", calls.failed.values().sum::<usize>() as f64, "calls", ..=0.0);
    report.note(&audit.to_string());
    audit.verdict()?;
    calls.verdict()
}
