//! A served SQLite file is deleted or backed up, and work goes on from the copy.

use super::account::Account;
use super::mount::run;
use super::play::Play;
use super::{Case, Scene, nothing, spec};
use crate::Fallible;
use crate::rig::site::Store;
use rand::RngExt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// All of them.
pub const CASES: &[Case] = &[
    Case {
        fault: "file deleted while served",
        target: "sqlite",
        promise: "no later create is acknowledged; a backup saves everything that was",
        obstacle: nothing,
        scene: || Ok(Box::new(Deleted)),
    },
    Case {
        fault: "online backup restored",
        target: "sqlite",
        promise: "everything acknowledged before the backup began is there, and its work ends",
        obstacle: nothing,
        scene: || Ok(Box::new(BackedUp)),
    },
];

const CAUSE: &str = "deleted, moved or replaced";

fn copy_of(path: &Path) -> PathBuf {
    path.with_file_name("copy.db")
}

fn begin(seed: u64) -> Fallible<(Play, PathBuf)> {
    let play = Play::new(seed)?;
    let path = play.folder().join("store.db");
    let mut play = play.with_load(&Store::Sqlite(path.clone()))?;
    let serving = play.draw(0, 1_000);
    play.pass(serving)?;
    Ok((play, path))
}

/// Makes a backup and ends the node.
fn save(play: &mut Play, path: &Path) -> Fallible {
    let mut backup = Command::new(spec::program()?);
    run(backup.env_clear().args(["backup", "--url", &play.nodes[0].url()]).arg(copy_of(path)))?;
    play.end_node(0)
}

fn go_on_from_the_copy(mut play: Play, path: &Path) -> Fallible<Account> {
    let copy = Store::Sqlite(copy_of(path));
    play.nodes[0].point_to(&copy);
    play.start_node(0)?;
    play.served_again()?;
    play.settle(&copy)
}

struct Deleted;

impl Scene for Deleted {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let (mut play, path) = begin(seed)?;
        let names = ["store.db", "store.db-wal", "store.db-shm", "store.db.lock"];
        for name in [&names[..1], &names[1..2], &names[..]][play.rng.random_range(0..3)] {
            fs::remove_file(path.with_file_name(name))?;
        }
        let deleted = play.now();
        // At times for longer than the node's lease runs.
        let unnoticed = play.draw(200, 4_000);
        play.pass(unnoticed)?;
        save(&mut play, &path)?;
        if let Some(late) = play.ledger.entries().iter().find(|entry| entry.sent > deleted && entry.is_fresh_create()) {
            return Err(format!("acknowledged after the deletion: {late:?}").into());
        }
        play.expect_failures(CAUSE);
        go_on_from_the_copy(play, &path)
    }
}

struct BackedUp;

impl Scene for BackedUp {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let (mut play, path) = begin(seed)?;
        let began = play.now();
        save(&mut play, &path)?;
        play.loosen(began, play.now());
        go_on_from_the_copy(play, &path)
    }
}
