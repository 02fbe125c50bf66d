//! The test stand: nodes with default settings, and a private store behind a link.

use super::Trial;
use super::api::Api;
use super::link::Link;
use crate::Fallible;
use crate::faults::server::Server;
use crate::faults::spec;
use crate::rig::nodes::{self, Seat};
use crate::rig::options::BackendName;
use crate::rig::owners::Owners;
use crate::rig::site::{Class, Store};
use crate::rig::time::Patience;
use leasehold_client::Client;
use leasehold_core::partition::PartitionConfig;
use leasehold_services::Flavour;
use std::path::PathBuf;
use std::time::Duration;

pub struct Stand {
    pub seats: Vec<Seat>,
    /// Calls the first node.
    pub api: Api,
    store: Store,
    /// SQLite has neither.
    remote: Option<(Link, Server)>,
    log: PathBuf,
}

impl Stand {
    /// Starts a store and its nodes, and waits until they have equal shares.
    pub async fn start(trial: &Trial, count: usize) -> Fallible<Self> {
        let folder = trial.folder.path();
        let mut server = match trial.backend {
            BackendName::Sqlite => None,
            BackendName::Postgres => Some(Server::postgres(None)?),
            BackendName::Redis => Some(Server::redis(Flavour::Valkey, "always", Class::Acknowledged)?),
        };
        let store = server.as_mut().map_or_else(|| Store::Sqlite(folder.join("store.db")), Server::store);
        let link = server.as_ref().map(|server| Link::to(server.port())).transpose()?;
        let mut seats = Vec::new();
        for number in 0..count {
            let mut settings = store.through(link.as_ref().map_or(0, Link::port)).settings();
            if count > 1 {
                settings.push(("CLUSTER__LISTEN", "127.0.0.1:0".to_owned()));
                settings.push(("CLUSTER__LABEL", format!("seat-{number}")));
            }
            seats.push(Seat::new(&spec::program()?, PartitionConfig::default(), settings));
        }
        let api = Api(Client::new(&seats[0].url(), None)?);
        let log = folder.join(format!("nodes-{}.log", seats[0].port()));
        let mut stand = Self { seats, api, store, remote: link.zip(server), log };
        for seat in &mut stand.seats {
            seat.start().await?;
        }
        if count > 1 {
            stand.balanced().await?;
        }
        Ok(stand)
    }

    async fn balanced(&self) -> Fallible {
        let config = PartitionConfig::default();
        let store = self.store.prepared(config).await?;
        let patience = Patience::every(Duration::from_secs(1));
        while !Owners::read(&*store).await?.is_balanced(self.seats.len(), config) {
            patience.wait_for("equal shares").await?;
        }
        store.close().await;
        Ok(())
    }

    /// Returns the port of the first node.
    pub fn port(&self) -> u16 {
        self.seats[0].port()
    }

    pub fn link(&self) -> Fallible<&Link> {
        Ok(&self.remote.as_ref().ok_or("SQLite has no link")?.0)
    }

    pub fn server(&mut self) -> Fallible<&mut Server> {
        Ok(&mut self.remote.as_mut().ok_or("SQLite has no server")?.1)
    }

    /// Makes PostgreSQL take this time for each commit.
    pub fn slow_commits(&mut self, time: Duration) -> Fallible {
        self.add_trigger("UPDATE ON heads FOR EACH STATEMENT", time)
    }

    /// Makes PostgreSQL take this time for each change of an execution.
    pub fn slow_rows(&mut self, time: Duration) -> Fallible {
        self.add_trigger("INSERT OR UPDATE OR DELETE ON executions FOR EACH ROW", time)
    }

    fn add_trigger(&mut self, event: &str, time: Duration) -> Fallible {
        let Store::Postgres { schema, .. } = &self.store else { return Err("not on PostgreSQL".into()) };
        let seconds = time.as_secs_f64();
        let statements = format!(
            "SET search_path = {schema}; \
             CREATE FUNCTION public.slow() RETURNS trigger LANGUAGE plpgsql \
             AS $$ BEGIN PERFORM pg_sleep({seconds}); RETURN NULL; END $$; \
             CREATE TRIGGER slow AFTER {event} EXECUTE FUNCTION public.slow()"
        );
        self.server()?.sql(&statements).map(drop)
    }

    /// Returns a client of each node.
    pub fn apis(&self) -> Fallible<Vec<Api>> {
        self.seats.iter().map(|seat| seat.running().and_then(|_| Ok(Api(Client::new(&seat.url(), None)?)))).collect()
    }

    /// Sums a metric over all nodes, and over the series whose labels hold a text.
    pub async fn metric(&self, name: &str, label: &str) -> Fallible<f64> {
        let mut sum = 0.0;
        for api in self.apis()? {
            let text = api.get("/metrics").await?;
            for (series, value) in text.lines().filter_map(|line| line.rsplit_once(' ')) {
                if series.split('{').next() == Some(name) && series.contains(label) {
                    sum += value.parse::<f64>()?;
                }
            }
        }
        Ok(sum)
    }

    /// Counts the completed executions.
    pub async fn completed(&self) -> Fallible<f64> {
        self.metric("leasehold_executions", r#"state="completed""#).await
    }

    /// Counts the claims since the nodes started.
    pub async fn claims(&self) -> Fallible<f64> {
        self.metric("leasehold_wait_seconds_count", "").await
    }
}

impl Drop for Stand {
    fn drop(&mut self) {
        drop(std::fs::write(&self.log, nodes::logs(&self.seats)));
    }
}
