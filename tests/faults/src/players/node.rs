//! One process of the proof: an embedded node with default settings, which also calls and follows every player.

use super::events::{Event, Observer};
use super::game::{self, OldProfile, PLAYERS, Player, Profile, Release};
use super::join;
use crate::Fallible;
use crate::options::{PlayerNode, Role};
use crate::rig::time::{self, Patience};
use futures::future::{join_all, try_join_all};
use leasehold::{LiveActor, LiveHandle, Node, PostgresOptions, RedisOptions, cluster};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The schema or prefix of the store.
pub const STORE: &str = "players";
pub const GRACE: Duration = Duration::from_secs(15);

/// The pause between two moves of one player from one node.
const MOVE_EVERY: Duration = Duration::from_secs(1);

pub async fn run(args: &PlayerNode) -> Fallible {
    tracing_subscriber::fmt().with_ansi(false).init();
    let stop = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let stop_guard = stop.clone().drop_guard();
    tokio::spawn(async move {
        terminate.recv().await;
        drop(stop_guard);
    });

    let node = open(&args.store, args.number).await?;
    match &args.role {
        Role::OldPlayers => play::<OldProfile>(&node, args.number, &stop).await?,
        Role::NewPlayers => play::<Profile>(&node, args.number, &stop).await?,
        Role::Visitors { database } => {
            join::register(&node, database)?;
            Event::Ready.print();
            stop.cancelled().await;
        }
    }

    let report = node.shutdown_gracefully(GRACE).await;
    if report.dropped_messages > 0 || report.failed_stop_hooks > 0 {
        return Err(format!("the shutdown has lost work: {report:?}").into());
    }
    Event::Stopped.print();
    Ok(())
}

/// Opens a node on the store with this URL. Its label is the one that the rig's `Owners` reads.
pub async fn open(url: &str, number: usize) -> Fallible<Node> {
    let builder = if url.starts_with("postgres") {
        Node::builder().postgres(PostgresOptions { schema: STORE.to_owned(), ..PostgresOptions::new(url) })
    } else {
        Node::builder().redis(RedisOptions { prefix: STORE.to_owned(), ..RedisOptions::new(url) })
    };
    let mut cluster = cluster::listen("127.0.0.1:0".parse()?, None).await?;
    cluster.label = format!("seat-{number}");
    Ok(builder.cluster(cluster).open().await?)
}

/// Calls and follows all players until `stop`, and then waits for its last calls.
async fn play<R: Release>(node: &Node, number: usize, stop: &CancellationToken) -> Fallible {
    game::register::<R>(node)?;
    let patience = Patience::default();
    while node.engine().cluster_readiness() != Some(Ok(())) {
        patience.wait_for("this node to be ready").await?;
    }

    let handle = |player: u64| node.client().live(Player::<R>::at(player.to_string()));
    let subscribe = |player| async move { handle(player).subscribe(R::MOVES).await };
    for mut moves in try_join_all((0..PLAYERS).map(subscribe)).await? {
        tokio::spawn(async move {
            while let Some(item) = moves.next().await {
                // A gap is the documented result of a restart or a move.
                if let Ok(moved) = item {
                    Event::Seen(Observer::Subscriber, moved).print();
                }
            }
        });
    }
    Event::Ready.print();

    let ids = AtomicU64::new(((number as u64) << 32) + 1);
    join_all((0..PLAYERS).map(|player| keep_moving(handle(player), player, &ids, stop))).await;
    Ok(())
}

async fn keep_moving<R: Release>(
    handle: LiveHandle<Player<R>>,
    player: u64,
    ids: &AtomicU64,
    stop: &CancellationToken,
) {
    let mut pause = MOVE_EVERY.mul_f64(player as f64 / PLAYERS as f64);
    while stop.run_until_cancelled(time::pause(pause)).await.is_some() {
        let id = ids.fetch_add(1, Ordering::Relaxed);
        Event::Sent { player, id }.print();
        match handle.ask(R::MOVE, R::new_move(id)).await {
            Ok(moved) => Event::Seen(Observer::Caller, moved).print(),
            Err(error) => Event::Failed { id, may_have_run: error.may_have_run(), error: error.to_string() }.print(),
        }
        pause = MOVE_EVERY;
    }
}
