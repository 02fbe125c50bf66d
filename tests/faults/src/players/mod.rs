//! `proofs players`: live actors with stored state, on embedded nodes with default settings.
//!
//! Each node process calls every player once a second. A player counts the move in its stored state, publishes it,
//! tells a witness and replies. The processes print all of that (`events.rs`) while the scenes break the cluster. In the
//! end a new node reads the stored states, and the audit compares them with what anybody has seen.
//!
//! The scene `join` is about stop hooks, and has its own store and actors (`join.rs`).

mod audit;
mod events;
mod game;
mod join;
pub(super) mod node;
mod outage;
mod processes;

use crate::Fallible;
use crate::options::{Players, Scene};
use crate::report::Report;
use crate::rig::nodes::READY_FOR;
use crate::rig::options::Server;
use crate::rig::site::Site;
use crate::rig::time;
use clap::ValueEnum;
use events::{Entry, Event, Observer};
use game::{PLAYERS, Player, Profile, Release};
use leasehold::LiveActor;
use processes::Processes;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

const FREEZE: Duration = Duration::from_secs(20);

/// The most nodes that run at once.
const NODES_MAX: u8 = 5;

pub(super) async fn run(args: &Players) -> Fallible {
    tracing_subscriber::fmt().with_env_filter("warn").with_writer(std::io::stderr).with_ansi(false).init();
    let is_chosen = |scene: &Scene| *scene != Scene::Join && args.only.contains(scene);
    let scenes: Vec<_> = Scene::value_variants().iter().copied().filter(is_chosen).collect();

    for &server in &args.backend {
        if !scenes.is_empty() {
            let mut game = Game::new(server)?;
            let result = Box::pin(game.play(&scenes)).await;
            game.processes.explain(result)?;
        }
        if args.only.contains(&Scene::Join) {
            Box::pin(join::run(server, args.actors)).await?;
        }
    }
    Ok(())
}

struct Game {
    // The processes end before their store.
    processes: Processes,
    site: Site,
    report: Report,
    /// The role of the next process, which names its release.
    role: &'static str,
    /// The times of day of the scenes in which no call may fail and no tell may be lost.
    planned: Vec<Range<i64>>,
    problems: Vec<String>,
}

impl Game {
    fn new(server: Server) -> Fallible<Self> {
        let site = Site::start(server, NODES_MAX)?;
        Ok(Self {
            processes: Processes::new(&site)?,
            site,
            report: Report::on("players", server.as_str(), false),
            role: "old-players",
            planned: Vec::new(),
            problems: Vec::new(),
        })
    }

    async fn play(&mut self, scenes: &[Scene]) -> Fallible {
        self.add_nodes(3).await?;
        self.wait_for_equal_shares().await?;
        self.wait_for_all_callers().await?;

        for &scene in scenes {
            let began_ms = time::wall().0;
            match scene {
                Scene::StoreRestart => self.restart_store()?,
                Scene::Kill => self.kill().await?,
                Scene::Freeze => self.freeze().await?,
                Scene::Deploy => self.deploy().await?,
                Scene::Scale => self.scale().await?,
                Scene::Join => unreachable!("it has its own cluster"),
            }
            self.wait_for_all_callers().await?;
            self.summarise(scene, began_ms..time::wall().0);
        }

        self.remove_nodes(self.processes.running.len()).await?;
        let profiles = self.read_profiles().await?;
        let audit = audit::check(&self.processes.entries, &profiles, &self.planned);
        self.problems.extend(audit.problems);
        self.report.add("acknowledged", audit.acknowledged as f64, "moves", &[]);
        self.report.add("uncertain", audit.uncertain as f64, "moves", &[]);
        self.report.add("stored", audit.stored as f64, "moves", &[]);
        // Unless the kill loses a move, a reply that is sent too early would go unnoticed.
        let least = f64::from(scenes.contains(&Scene::Kill));
        self.report.must("made only in memory", audit.lost as f64, "moves", least..);

        let verdict = self.report.verdict();
        crate::rig::verdict(&self.problems).and(verdict)
    }

    fn restart_store(&mut self) -> Fallible {
        match &mut self.site {
            Site::Postgres(server) => Ok(server.restart()?),
            Site::Valkey(server) => Ok(server.restart()?),
            _ => unreachable!("`Processes::new` accepts no other store"),
        }
    }

    /// Kills a node while it has moves that are not stored. The store is frozen for a moment, so that there are some.
    async fn kill(&mut self) -> Fallible {
        let victim = self.busiest_node()?;
        self.freeze_store(true)?;
        let frozen_ms = time::wall().0;
        // The first move of a player can be on its way to the store, but the later ones wait for that commit.
        let has_three_moves = |entries: &[Entry]| {
            let mut moves = BTreeMap::new();
            for entry in entries.iter().filter(|entry| entry.node == victim && entry.at_ms > frozen_ms) {
                if let Event::Ran { player, .. } = entry.event {
                    *moves.entry(player).or_insert(0) += 1;
                }
            }
            moves.values().any(|moves| *moves >= 3)
        };
        self.processes.wait_for("a player to move while the store is frozen", has_three_moves).await?;

        let killed_ms = time::wall().0;
        self.processes.end(victim, Signal::KILL).await?;
        self.freeze_store(false)?;
        self.wait_for_all_callers().await?;

        let outage = outage::check(&self.processes.entries, victim, killed_ms)?;
        self.report.add("keys answer after the kill", outage.length_ms as f64 / 1000.0, "s", &[]);
        self.report.must("told a dead node, replied", outage.told_the_dead as f64, "calls", 1.0..);
        self.report.must("stalled by the dead node", outage.stalled as f64, "calls", ..=0.0);
        self.add_nodes(1).await
    }

    fn freeze_store(&self, is_frozen: bool) -> Fallible {
        Ok(match &self.site {
            Site::Postgres(server) if is_frozen => server.pause(),
            Site::Postgres(server) => server.resume(),
            Site::Valkey(server) if is_frozen => server.pause(),
            Site::Valkey(server) => server.resume(),
            _ => unreachable!("`Processes::new` accepts no other store"),
        }?)
    }

    async fn freeze(&mut self) -> Fallible {
        let victim = self.busiest_node()?;
        self.processes.signal(victim, Signal::STOP)?;
        time::pause(FREEZE).await;
        self.processes.signal(victim, Signal::CONT)
    }

    async fn deploy(&mut self) -> Fallible {
        self.role = "new-players";
        for _ in 0..self.processes.running.len() {
            self.add_nodes(1).await?;
            time::pause(READY_FOR).await;
            self.remove_nodes(1).await?;
        }
        Ok(())
    }

    async fn scale(&mut self) -> Fallible {
        self.add_nodes(2).await?;
        self.wait_for_equal_shares().await?;
        self.wait_for_all_callers().await?;
        self.remove_nodes(3).await
    }

    async fn add_nodes(&mut self, count: usize) -> Fallible {
        for _ in 0..count {
            self.processes.start(&[self.role]).await?;
        }
        Ok(())
    }

    /// Shuts the oldest nodes down gracefully, one after the other.
    async fn remove_nodes(&mut self, count: usize) -> Fallible {
        for _ in 0..count {
            self.processes.end(self.processes.running[0], Signal::TERM).await?;
        }
        Ok(())
    }

    async fn wait_for_equal_shares(&mut self) -> Fallible {
        let nodes = self.processes.running.clone();
        self.processes.wait_for_equal_shares(&nodes).await
    }

    /// Waits until each node has a reply from each player, to a call that it has sent after now.
    async fn wait_for_all_callers(&mut self) -> Fallible {
        self.processes.read()?;
        let known = self.processes.entries.len();
        let callers = self.processes.running.len() * PLAYERS as usize;
        let have_replies = |entries: &[Entry]| {
            let mut sent = BTreeSet::new();
            let mut answered = BTreeSet::new();
            for entry in &entries[known..] {
                match entry.event {
                    Event::Sent { id, .. } => sent.insert(id),
                    Event::Seen(Observer::Caller, moved) if sent.contains(&moved.id) => {
                        answered.insert((entry.node, moved.player))
                    }
                    _ => false,
                };
            }
            answered.len() == callers
        };
        self.processes.wait_for("every player to answer every node", have_replies).await
    }

    /// Returns the running node that has the most players.
    fn busiest_node(&self) -> Fallible<usize> {
        let homes = outage::Homes::before(&self.processes.entries, i64::MAX);
        let players = |node: &usize| homes.players.values().filter(|home| *home == node).count();
        Ok(self.processes.running.iter().copied().max_by_key(players).ok_or("no node is running")?)
    }

    fn summarise(&mut self, scene: Scene, during: Range<i64>) {
        let count = |is_counted: fn(&Event) -> bool| {
            let entries = self.processes.entries.iter();
            entries.filter(|entry| during.contains(&entry.at_ms) && is_counted(&entry.event)).count()
        };
        self.report.note(&format!(
            "{scene:?}: {:.1} s, {} calls, {} failed, {} starts of players",
            (during.end - during.start) as f64 / 1000.0,
            count(|event| matches!(event, Event::Sent { .. })),
            count(|event| matches!(event, Event::Failed { .. })),
            count(|event| matches!(event, Event::Started)),
        ));
        if matches!(scene, Scene::Deploy | Scene::Scale) {
            self.planned.push(during);
        }
    }

    /// Reads all stored states through a new node in this process.
    async fn read_profiles(&self) -> Fallible<Vec<Profile>> {
        let node = node::open(&self.processes.url, self.processes.next_number()).await?;
        game::register::<Profile>(&node)?;
        let mut profiles = Vec::new();
        for player in 0..PLAYERS {
            profiles.push(node.client().live(Player::<Profile>::at(player.to_string())).ask(Profile::READ, ()).await?);
        }
        node.shutdown_gracefully(node::GRACE).await;
        Ok(profiles)
    }
}
