//! Protects a server without a token from malicious web pages.
//!
//! A page on any site can make the operator's browser send a `POST` to loopback, and the browser then adds `Origin`. A
//! site can also point its own host name at loopback and read the responses (DNS rebinding), and that name is then in
//! `Host`.
//!
//! On an address other than loopback, `Host` is checked only if `http.hosts` is set. The health checks accept any
//! `Host`.

use crate::cors::Cors;
use crate::error::Refusal;
use axum::extract::Request;
use axum::http::header::{HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, StatusCode};
use leasehold_input::shown;
use std::net::IpAddr;
use std::sync::Arc;
use thiserror::Error;

const ANY: &str = "*";

/// Names besides loopback under which a server without a token answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hosts(Arc<[String]>);

/// An entry that is not a host name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "entry {0} of http.hosts is not a host name; write it without scheme and path, like jobs.example.com, or \"*\""
)]
pub struct HostsError(usize);

impl Hosts {
    /// Reads names or addresses; `*` stands for all. Case and ports are not compared.
    ///
    /// # Errors
    ///
    /// [`HostsError`] for the first invalid entry.
    pub fn parse<'a>(entries: impl IntoIterator<Item = &'a str>) -> Result<Self, HostsError> {
        let entries = entries.into_iter().map(str::trim).zip(1..).filter(|(entry, _)| !entry.is_empty());
        let names = entries.map(|(entry, position)| {
            let name = if entry == ANY || entry.parse::<IpAddr>().is_ok() { Some(entry) } else { host_name(entry) };
            name.map(str::to_owned).ok_or(HostsError(position))
        });
        names.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the names, without ports.
    pub fn names(&self) -> &[String] {
        &self.0
    }

    fn allows(&self, host: &[u8], listener: Option<Listening>) -> bool {
        let Some(name) = str::from_utf8(host).ok().and_then(host_name) else { return false };
        let is_local = match name.parse::<IpAddr>() {
            // No site can rebind an address, so a listener on the network accepts all of them.
            Ok(address) => is_loopback(address) || listener.is_some_and(Listening::may_be_on_network),
            Err(_) => name.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
        };
        is_local || self.0.iter().any(|entry| entry == ANY || entry.eq_ignore_ascii_case(name))
    }
}

fn is_loopback(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}

/// Returns the name or address of `host[:port]`.
fn host_name(host: &str) -> Option<&str> {
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name);
    if let Some(address) = name.strip_prefix('[') {
        return address.strip_suffix(']').filter(|address| address.parse::<IpAddr>().is_ok());
    }
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    (!name.is_empty() && name.bytes().all(is_valid)).then_some(name)
}

/// The server's listener. It is an extension of each request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Listening {
    /// The address of [`crate::serve()`].
    On(IpAddr),
    /// The application owns the listener, which may be on loopback or on the network.
    Mounted,
}

impl Listening {
    fn may_be_loopback(self) -> bool {
        match self {
            Self::On(address) => is_loopback(address),
            Self::Mounted => true,
        }
    }

    fn may_be_on_network(self) -> bool {
        match self {
            Self::On(address) => !is_loopback(address),
            Self::Mounted => true,
        }
    }
}

/// Refuses a request for a foreign host, and a change from a foreign origin.
pub(crate) fn check(request: &Request, hosts: &Hosts, cors: &Cors) -> Result<(), Refusal> {
    let quoted = |bytes: &[u8]| shown(&String::from_utf8_lossy(bytes));
    let named = || {
        let in_target = request.uri().authority().map(Authority::as_str).map(str::as_bytes);
        request.headers().get_all(HOST).iter().map(HeaderValue::as_bytes).chain(in_target)
    };
    let listener = request.extensions().get::<Listening>().copied();
    let is_mounted = matches!(listener, Some(Listening::Mounted));

    // DNS rebinding: every host name in the request must be allowed.
    if (listener.is_some_and(Listening::may_be_loopback) || !hosts.0.is_empty())
        && let Some(host) = named().find(|host| !hosts.allows(host, listener))
    {
        let remedy = if is_mounted {
            "pass it to HttpApi::hosts, or use HttpApi::new with a token"
        } else {
            "add it to http.hosts, or set http.token"
        };
        let message = format!("the Host `{}` is not an allowed host name for this server; {remedy}", quoted(host));
        return Err(Refusal::coded(StatusCode::FORBIDDEN, "host_not_allowed", &message));
    }

    // Cross-site writes: the origin must be this server's own, or be allowed by CORS.
    let is_own = |origin: &[u8]| {
        let authority = origin.strip_prefix(b"http://").or_else(|| origin.strip_prefix(b"https://"));
        authority.is_some_and(|authority| named().any(|host| host.eq_ignore_ascii_case(authority)))
    };
    let is_foreign = |origin: &&HeaderValue| !cors.allows(origin) && !is_own(origin.as_bytes());
    if !request.method().is_safe()
        && let Some(origin) = request.headers().get_all(ORIGIN).iter().find(is_foreign)
    {
        let remedy =
            if is_mounted { "use HttpApi::new with a token" } else { "add it to http.cors_origins, or set http.token" };
        let message = format!(
            "requests from the Origin `{}` are not allowed to change data; {remedy}",
            quoted(origin.as_bytes())
        );
        return Err(Refusal::coded(StatusCode::FORBIDDEN, "origin_not_allowed", &message));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
