//! The password changes and all connections end. The password file follows late.

use super::account::Account;
use super::play::Play;
use super::server::Running;
use super::{Case, Scene, nothing};
use crate::Fallible;
use crate::rig::site::{Class, Store};
use leasehold_services::{Postgres, PostgresConfig, Redis, RedisConfig};
use std::fs;
use std::path::Path;

/// The cases of this module.
pub const CASES: &[Case] = &[
    Case {
        fault: "password rotated",
        target: "postgres",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(Rotated::postgres()?)),
    },
    Case {
        fault: "password rotated",
        target: "valkey",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(Rotated::valkey()?)),
    },
];

const PROMISE: &str = "the refusal is logged and the new password is used; nothing acknowledged is lost";

struct Rotated {
    server: Running,
    stores: u64,
}

impl Rotated {
    fn postgres() -> Fallible<Self> {
        let config = PostgresConfig { durable: true, password: Some("root".to_owned()), ..PostgresConfig::default() };
        let server = Postgres::start(&config)?;
        server.sql("CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app")?;
        Ok(Self { server: Running::Postgres(server), stores: 0 })
    }

    fn valkey() -> Fallible<Self> {
        Ok(Self { server: Running::Redis(Redis::start(&RedisConfig::default())?, Class::Acknowledged), stores: 0 })
    }

    fn store(&mut self, password_file: &Path) -> Store {
        self.stores += 1;
        let (name, file) = (format!("f{}", self.stores), password_file.display());
        match &self.server {
            Running::Postgres(server) => {
                let url = format!("postgres://app@127.0.0.1:{}/postgres?password_file={file}", server.port());
                Store::Postgres { url, schema: name }
            }
            Running::Redis(server, class) => {
                let urls = vec![format!("redis://app@127.0.0.1:{}?password_file={file}", server.port())];
                Store::Redis { urls, prefix: name, class: *class }
            }
        }
    }

    fn rotate(&self, password: &str) -> Fallible {
        match &self.server {
            Running::Postgres(server) => {
                server.sql(&format!("ALTER ROLE app PASSWORD '{password}'"))?;
                server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")?;
            }
            Running::Redis(server, _) => {
                server.command(&["ACL", "SETUSER", "app", "reset", "on", &format!(">{password}"), "~*", "+@all"])?;
                server.command(&["CLIENT", "KILL", "USER", "app"])?;
            }
        }
        Ok(())
    }
}

impl Scene for Rotated {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let play = Play::new(seed)?;
        let file = play.folder().join("password");
        let store = self.store(&file);
        self.rotate("first")?;
        fs::write(&file, "first\n")?;
        let mut play = play.with_load(&store)?;
        self.rotate("second")?;
        play.count("rotations", 1);
        play.logged("cannot open new connections to the store")?;
        let late = play.draw(0, 1_000);
        play.pass(late)?;
        fs::write(&file, "second\n")?;
        play.served_again()?;
        play.settle(&store)
    }
}
