//! Parses and validates the section `[cluster]` of the configuration. A node in a cluster also gets a shorter lease and
//! heartbeat by default, so that the other nodes take over sooner after a crash.

use super::{Config, StoreKind, Token, address, of};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::net::{IpAddr, SocketAddr};
use std::num::{NonZeroU16, NonZeroU32};
use std::time::Duration;
use toml::Table;

const SECRET_BYTES_MIN: usize = 16;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    #[serde(deserialize_with = "read_listen", serialize_with = "write_listen")]
    pub listen: Option<SocketAddr>,
    pub advertise: String,
    pub secret: Token,
    pub tls_cert: String,
    pub tls_key: String,
    pub tls_ca: String,
    pub weight: f64,
    pub zone: String,
    pub label: String,
    pub settle_ms: u32,
    pub linger_ms: u32,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            listen: None,
            advertise: String::new(),
            secret: Token::default(),
            tls_cert: String::new(),
            tls_key: String::new(),
            tls_ca: String::new(),
            weight: 1.0,
            zone: String::new(),
            label: String::new(),
            settle_ms: 15_000,
            linger_ms: 5_000,
        }
    }
}

fn read_listen<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SocketAddr>, D::Error> {
    let text = address::text(deserializer)?;
    let refused = |why| serde::de::Error::custom(format!("{text:?} {why}; use host:port, such as 0.0.0.0:7421"));
    (!text.trim().is_empty()).then(|| address::parse(&text)).transpose().map_err(refused)
}

#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
fn write_listen<S: Serializer>(listen: &Option<SocketAddr>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&listen.map_or_default(|address| address.to_string()))
}

impl Cluster {
    /// Returns `advertise` as `host:port`, or `None` if it is empty. A bare host gets `port`.
    pub fn advertised(&self, port: u16) -> Result<Option<String>, String> {
        let text = self.advertise.trim();
        let refused = |why| {
            format!(
                "cluster.advertise: {text:?} {why}; use the address that other nodes connect to, such as \
                 10.1.0.4:7421"
            )
        };
        if text.is_empty() {
            return Ok(None);
        }
        let ip_of = |host: &str| host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().ok();
        if text.contains('/') {
            return Err(refused("is a URL"));
        }

        // Split the port off, unless the whole text is an IP address: the colons of IPv6 do not start a port.
        let (host, port) = match text.rsplit_once(':').filter(|_| ip_of(text).is_none()) {
            Some((host, port)) => {
                (host, port.parse::<NonZeroU16>().map_err(|_| refused("has no port from 1 to 65535"))?.get())
            }
            None => (text, port),
        };
        let is_name = host.contains(|c: char| c.is_ascii_alphabetic())
            && host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
        match ip_of(host) {
            Some(ip) if ip.is_unspecified() || ip.is_multicast() => Err(refused("does not identify a single machine")),
            Some(ip) => Ok(Some(SocketAddr::new(ip, port).to_string())),
            None if is_name => Ok(Some(format!("{host}:{port}"))),
            None => Err(refused("has neither a host name nor an IP address")),
        }
    }

    /// Validates the section, and returns the first problem as a message for the user.
    pub(super) fn check(&self, config: &Config) -> Result<(), String> {
        let files = [("tls_cert", &self.tls_cert), ("tls_key", &self.tls_key), ("tls_ca", &self.tls_ca)];
        if let Some((key, _)) = files.iter().find(|(_, file)| file.is_empty())
            && files.iter().any(|(_, file)| !file.is_empty())
        {
            return Err(format!("cluster.{key}: not set; TLS between nodes needs all of tls_cert, tls_key and tls_ca"));
        }
        if (1..SECRET_BYTES_MIN).contains(&self.secret.0.len()) {
            return Err(format!(
                "cluster.secret: shorter than {SECRET_BYTES_MIN} characters; generate one with `openssl rand -hex \
                 32`, or leave it empty to use the secret kept in the store"
            ));
        }
        if !(0.0..=1000.0).contains(&self.weight) {
            return Err(format!("cluster.weight: must be from 0 to 1000, but is {}", self.weight));
        }

        // The remaining checks apply only to a node in a cluster.
        let Some(listen) = self.listen else { return Ok(()) };
        if matches!(config.store.kind, StoreKind::Sqlite | StoreKind::Memory) {
            let store = if config.store.kind == StoreKind::Sqlite { "a SQLite file" } else { "an in-memory store" };
            return Err(format!(
                "cluster.listen: a cluster needs a shared store, but {store} supports only one node; set store.kind \
                 to \"postgres\" or \"redis\", or leave cluster.listen empty"
            ));
        }

        let http = config.http.listen;
        let overlaps = listen.ip() == http.ip() || listen.ip().is_unspecified() || http.ip().is_unspecified();
        if overlaps && listen.port() == http.port() && listen.port() != 0 {
            return Err(format!(
                "cluster.listen: port {} is already used by http.listen; choose another port",
                http.port()
            ));
        }

        self.advertised(listen.port()).map(drop)
    }
}

/// Shortens the lease and the heartbeat of a node in a cluster, unless `given` sets them.
pub(super) fn shorten_lease(config: &mut Config, given: &Table) {
    if config.cluster.listen.is_none() {
        return;
    }
    let if_given = |key, ms: NonZeroU32| given.get("node")?.get(key).map(|_| Duration::from_millis(ms.get().into()));
    let node = &mut config.node;
    let (lease, heartbeat) = leasehold::cluster::lease_and_heartbeat(
        if_given("lease_ms", node.lease_ms),
        if_given("heartbeat_ms", node.heartbeat_ms),
    );
    let in_ms = |time: Duration| of(time.as_millis().try_into().unwrap_or(u32::MAX));
    (node.lease_ms, node.heartbeat_ms) = (in_ms(lease), in_ms(heartbeat));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clustered(variables: &[(&str, &str)]) -> Result<Config, String> {
        let variables = variables.iter().map(|(key, value)| (format!("LEASEHOLD_{key}").into(), value.into()));
        Config::parse("x", "store.kind = 'redis'\ncluster.listen = ':7421'", variables).map_err(|it| it.to_string())
    }

    #[test]
    fn a_cluster_shortens_only_the_times_that_are_not_set() {
        for (given, times) in [
            (("CLUSTER__WEIGHT", "0.5"), (6000, 2000)),
            (("CLUSTER__LISTEN", ""), (15_000, 5000)),
            (("NODE__LEASE_MS", "15000"), (15_000, 2000)),
            (("NODE__LEASE_MS", "3000"), (3000, 1000)),
            (("NODE__HEARTBEAT_MS", "5000"), (15_000, 5000)),
        ] {
            let node = clustered(&[given]).unwrap().node;
            assert_eq!((node.lease_ms.get(), node.heartbeat_ms.get()), times, "{given:?}");
        }
    }

    #[test]
    fn an_advertised_host_gets_the_bound_port() {
        for (given, meant) in [
            ("a.b", "a.b:9"),
            ("a:1", "a:1"),
            ("10.0.0.1", "10.0.0.1:9"),
            ("fd::1", "[fd::1]:9"),
            ("[::1]:1", "[::1]:1"),
        ] {
            let cluster = clustered(&[("CLUSTER__ADVERTISE", given)]).unwrap().cluster;
            assert_eq!(cluster.advertised(9).unwrap().unwrap(), meant);
        }
    }

    #[test]
    fn settings_that_cannot_work_are_refused() {
        for (key, value, words) in [
            ("STORE__KIND", "sqlite", "a SQLite file supports only one node"),
            ("STORE__KIND", "memory", "in-memory store supports only one node"),
            ("CLUSTER__TLS_CERT", "a.pem", "cluster.tls_key: not set"),
            ("CLUSTER__SECRET", "hunter2", "shorter than 16"),
            ("CLUSTER__WEIGHT", "nan", "from 0 to 1000"),
            ("CLUSTER__WEIGHT", "0,5", "not a number"),
            ("CLUSTER__LISTEN", ":7420", "already used by http.listen"),
            ("CLUSTER__ADVERTISE", "0.0.0.0:7421", "not identify a single machine"),
            ("CLUSTER__ADVERTISE", "http://a:1", "is a URL"),
            ("CLUSTER__ADVERTISE", "a:0", "no port"),
            ("CLUSTER__ADVERTISE", "7421", "neither a host name"),
            ("CLUSTER__ADVERTISE", "$(POD_IP):7421", "neither a host name"),
            ("CLUSTER__LISTN", ":1", "did you mean LEASEHOLD_CLUSTER__LISTEN"),
        ] {
            let error = clustered(&[(key, value)]).unwrap_err();
            assert!(error.contains(words) && !error.contains("hunter2"), "{error}");
        }
        assert!(clustered(&[("TLS_CERT", "proxy.pem"), ("CLUSTER_NODE", "a")]).is_ok());
    }
}
