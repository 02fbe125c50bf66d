//! Parses the server's listen address from the configuration, and derives the URL at which CLI commands reach it.

use super::{Config, Http};
use serde::{Deserialize, Deserializer};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::path::Path;

/// Reads `http.listen`.
pub fn listen<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SocketAddr, D::Error> {
    let text = text(deserializer)?;
    parse(&text)
        .map_err(|why| serde::de::Error::custom(format!("{text:?} {why}; use host:port, such as 127.0.0.1:7420")))
}

/// Reads an address as text. It also accepts a TOML number, because an address may be only a port.
pub fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => text,
        other => other.to_string(),
    })
}

/// Parses `host:port`. A port alone means localhost, and the host `*` or an empty host means all interfaces.
pub fn parse(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim().trim_start_matches("http://").trim_end_matches('/');
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let (host, port) = text.rsplit_once(':').unwrap_or(("localhost", text));
    let port: u16 = port.parse().map_err(|_| "has no port between 0 and 65535")?;
    match host.to_ascii_lowercase().as_str() {
        "" | "*" => Ok((Ipv4Addr::UNSPECIFIED, port).into()),
        "localhost" => Ok((Ipv4Addr::LOCALHOST, port).into()),
        host if host.contains(':') => Err("has a scheme, or an IPv6 address without brackets".to_owned()),
        host => {
            let found = (host, port).to_socket_addrs().map_err(|error| format!("names an unknown host ({error})"))?;
            // Prefer an IPv4 address.
            found.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| "names a host without an address".to_owned())
        }
    }
}

impl Http {
    /// Returns the URL and the token that reach this server from its own machine.
    pub fn address(&self) -> (String, Option<String>) {
        let ip = match self.listen.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
            ip => ip,
        };
        let token = Some(self.token.0.clone()).filter(|token| !token.is_empty());
        (self.url(SocketAddr::new(ip, self.listen.port())), token)
    }

    /// Returns the URL of an address on which this server listens.
    pub fn url(&self, address: SocketAddr) -> String {
        format!("{}://{address}", if self.tls_cert.is_empty() { "http" } else { "https" })
    }
}

/// Returns the URL and the token of the configured server.
pub fn server_address(file: Option<&Path>) -> Result<(String, Option<String>), String> {
    Config::load(file, std::env::vars_os()).map(|config| config.http.address()).map_err(|error| error.to_string())
}
