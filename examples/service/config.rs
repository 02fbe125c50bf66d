//! Reads the settings from environment variables.

use anyhow::Context;
use std::net::SocketAddr;
use std::time::Duration;

pub struct Config {
    /// Protects the API and the dashboard under `/jobs`.
    pub token: String,
    /// A PostgreSQL URL. Without one, the service uses SQLite files in the current folder.
    pub database_url: Option<String>,
    pub listen: SocketAddr,
    /// The address on which the other copies reach this one.
    pub cluster_listen: SocketAddr,
    /// The time that tasks and actors get to finish at shutdown.
    pub grace: Duration,
}

impl Config {
    pub fn from_env() -> anyhow::Result<Self> {
        Ok(Self {
            token: std::env::var("LEASEHOLD_TOKEN").context("set LEASEHOLD_TOKEN to a secret of your choice")?,
            database_url: std::env::var("DATABASE_URL").ok(),
            listen: parse("LISTEN", "127.0.0.1:3000")?,
            cluster_listen: parse("CLUSTER_LISTEN", "127.0.0.1:0")?,
            grace: Duration::from_secs(parse("GRACE_SECONDS", "15")?),
        })
    }
}

fn parse<T>(name: &str, default: &str) -> anyhow::Result<T>
where
    T: std::str::FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    let text = std::env::var(name).unwrap_or_else(|_| default.to_owned());
    text.parse().with_context(|| format!("{name} is {text:?}, but should look like {default:?}"))
}
