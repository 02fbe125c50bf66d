//! Runs three copies of `examples/rooms` on PostgreSQL, and restarts and kills them while clients chat.
//!
//! With `LEASEHOLD_TEST_FULL_SIZE`, it has 60 clients in 12 rooms, and restarts every copy.

use super::service::logged;
use futures::{SinkExt, StreamExt};
use leasehold_services::{Postgres, PostgresConfig};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_tungstenite::tungstenite::Message;

const PATIENCE: Duration = Duration::from_mins(2);

/// The number of lines that the example stores for each room.
const LINES_KEPT: usize = 200;

struct Copy {
    child: Child,
    address: String,
    log: watch::Receiver<String>,
}

impl Copy {
    async fn start(database_url: &str) -> Self {
        let program = Path::new(env!("CARGO_BIN_EXE_leasehold")).with_file_name("examples/rooms");
        let mut command = Command::new(program);
        command.env_clear().envs([("DATABASE_URL", database_url), ("LISTEN", "127.0.0.1:0")]);
        let child = command.stderr(Stdio::piped()).kill_on_drop(true).spawn();
        let mut child = child.expect("run `cargo build --workspace --example rooms` first");

        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let (writer, log) = watch::channel(String::new());
        tokio::spawn(async move {
            while let Some(line) = lines.next_line().await.unwrap() {
                writer.send_modify(|log| log.extend([&line, "\n"]));
            }
        });
        let address = logged(&log, "listening on http").await.rsplit("http://").next().unwrap().to_owned();
        Self { child, address, log }
    }

    async fn stop(&mut self, signal: Signal) -> bool {
        kill_process(Pid::from_raw(self.child.id().unwrap() as i32).unwrap(), signal).unwrap();
        timeout(PATIENCE, self.child.wait()).await.unwrap().unwrap().success()
    }
}

/// The lines that one client has sent and seen.
#[derive(Clone, Default)]
struct Seen {
    sent: usize,
    acknowledged: usize,
    /// The ids of its room's lines, in the order of their arrival.
    lines: Vec<String>,
}

/// Acts as the page does, and types a line whenever its last one has come back.
async fn chat(
    name: usize,
    room: usize,
    addresses: watch::Receiver<Vec<String>>,
    is_typing: watch::Receiver<bool>,
    seen: watch::Sender<Seen>,
) {
    let mut typing = interval(Duration::from_millis(300));
    typing.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let id = |number: usize| format!("{name}-{number}");
    let line = |number| Message::text(json!({"id": id(number), "text": "hello"}).to_string());

    for attempt in name.. {
        typing.tick().await;
        let address = {
            let addresses = addresses.borrow();
            addresses[attempt % addresses.len()].clone()
        };
        let Seen { sent, acknowledged, lines } = seen.borrow().clone();
        let url = format!("ws://{address}/socket?room={room}&name={name}&after={}", lines.len());
        let Ok((mut socket, _)) = tokio_tungstenite::connect_async(url).await else { continue };

        let mut is_open = sent == acknowledged || socket.send(line(acknowledged)).await.is_ok();
        while is_open {
            tokio::select! {
                message = socket.next() => {
                    let Some(Ok(Message::Text(json))) = message else { break };
                    let event: Value = serde_json::from_str(&json).unwrap();
                    let Some(arrived) = event["line"]["id"].as_str() else { continue };
                    seen.send_modify(|seen| {
                        seen.lines.push(arrived.to_owned());
                        assert_eq!(event["line"]["number"], seen.lines.len());
                        seen.acknowledged += usize::from(arrived == id(seen.acknowledged));
                    });
                }
                _ = typing.tick() => {
                    let (sent, acknowledged) = (seen.borrow().sent, seen.borrow().acknowledged);
                    if *is_typing.borrow() && sent == acknowledged {
                        seen.send_modify(|seen| seen.sent += 1);
                        is_open = socket.send(line(sent)).await.is_ok();
                    }
                }
            }
        }
    }
}

/// Returns the ids of the first lines that a new member of a room gets.
async fn first_lines(copy: &Copy, room: usize, count: usize) -> Vec<String> {
    let url = format!("ws://{}/socket?room={room}&name=late&after=0", copy.address);
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await.unwrap();
    let mut ids = Vec::new();
    while ids.len() < count {
        let event: Value = serde_json::from_slice(&socket.next().await.unwrap().unwrap().into_data()).unwrap();
        ids.extend(event["line"]["id"].as_str().map(str::to_owned));
    }
    ids
}

async fn wait_for(client: &watch::Receiver<Seen>, condition: impl FnMut(&Seen) -> bool) -> Seen {
    timeout(PATIENCE, client.clone().wait_for(condition)).await.expect("the chat continues").unwrap().clone()
}

/// Waits until every client has had a line acknowledged that it typed after this call.
async fn everybody_talks(clients: &[watch::Receiver<Seen>]) {
    let typed: Vec<_> = clients.iter().map(|client| client.borrow().sent).collect();
    for (client, typed) in clients.iter().zip(typed) {
        wait_for(client, |seen| seen.acknowledged > typed).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the recovery time is reported, because a noisy machine cannot assert it")]
async fn every_client_ends_with_every_acknowledged_line_once_and_in_order() {
    let is_full_size = std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some();
    let (client_count, rooms, restarts) = if is_full_size { (60, 12, 3) } else { (12, 6, 1) };
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let url = postgres.url();
    let mut copies = vec![Copy::start(&url).await, Copy::start(&url).await, Copy::start(&url).await];
    let addresses = watch::Sender::new(copies.iter().map(|copy| copy.address.clone()).collect::<Vec<_>>());

    let is_typing = watch::Sender::new(true);
    let start_client = |name| {
        let (seen, client) = watch::channel(Seen::default());
        tokio::spawn(chat(name, name % rooms, addresses.subscribe(), is_typing.subscribe(), seen));
        client
    };
    let clients: Vec<_> = (0..client_count).map(start_client).collect();
    everybody_talks(&clients).await;

    for oldest in 0..restarts {
        assert!(copies[oldest].stop(Signal::TERM).await);
        copies.push(Copy::start(&url).await);
        addresses.send_modify(|addresses| addresses[oldest].clone_from(&copies[oldest + 3].address));
        everybody_talks(&clients).await;
    }

    let victim = (restarts..copies.len()).max_by_key(|at| copies[*at].log.borrow().matches("opened a room").count());
    let openings = |copies: &[Copy]| copies.iter().map(|copy| copy.log.borrow().matches("opened a room").count()).sum();
    let opened_before: usize = openings(&copies);
    let killed = Instant::now();
    copies[victim.unwrap()].stop(Signal::KILL).await;
    everybody_talks(&clients).await;
    println!("every client talks again {:.1?} after the kill", killed.elapsed());
    assert!(openings(&copies) > opened_before, "the killed copy had no room, so its crash proves nothing");

    is_typing.send_replace(false);
    let mut acknowledged = Vec::new();
    for client in &clients {
        acknowledged.push(wait_for(client, |seen| seen.acknowledged == seen.sent).await.acknowledged);
    }
    let total = |room| acknowledged.iter().skip(room).step_by(rooms).sum::<usize>();
    let mut histories = Vec::new();
    for (room, client) in clients.iter().enumerate().take(rooms) {
        histories.push(wait_for(client, |seen| seen.lines.len() >= total(room)).await.lines);
    }
    for (name, client) in clients.iter().enumerate() {
        let history = &histories[name % rooms];
        assert_eq!(&wait_for(client, |seen| seen.lines.len() >= history.len()).await.lines, history);

        let own = history.iter().filter(|id| id.starts_with(&format!("{name}-"))).map(ToString::to_string);
        assert_eq!(
            own.collect::<Vec<_>>(),
            (0..acknowledged[name]).map(|number| format!("{name}-{number}")).collect::<Vec<_>>()
        );
    }
    println!("{} lines were acknowledged", acknowledged.iter().sum::<usize>());

    for survivor in (restarts..copies.len()).filter(|at| Some(*at) != victim) {
        let log = copies[survivor].log.borrow();
        assert!(!log.contains("the call did not run"), "a call that was never sent has failed:\n{}", *log);
    }

    // After all copies have crashed, a new one has only the stored state.
    for survivor in (restarts..copies.len()).filter(|at| Some(*at) != victim) {
        copies[survivor].stop(Signal::KILL).await;
    }
    let new_copy = Copy::start(&url).await;
    for (room, history) in histories.iter().enumerate() {
        let kept = &history[history.len().saturating_sub(LINES_KEPT)..];
        assert_eq!(timeout(PATIENCE, first_lines(&new_copy, room, kept.len())).await.unwrap(), kept);
    }
}
