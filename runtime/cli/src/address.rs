//! Tells the addresses of this machine from those of others.

use std::net::IpAddr;

/// Returns true if an address names this machine by loopback.
pub(crate) fn is_on_this_machine(url: &str) -> bool {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = rest.strip_prefix('[').map_or_else(|| rest.split([':', '/']).next(), |rest| rest.split(']').next());
    let host = host.unwrap_or_default().trim_end_matches('.');
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => host.rsplit('.').next().is_some_and(|top| top.eq_ignore_ascii_case("localhost")),
    }
}
