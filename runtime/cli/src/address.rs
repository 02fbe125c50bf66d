//! Decides whether a server's URL points to this machine or to another one.

use std::net::IpAddr;

/// Returns true if the URL's host is a loopback address, an unspecified one such as `0.0.0.0`, `localhost` or a name
/// that ends in `.localhost`.
pub(crate) fn is_on_this_machine(url: &str) -> bool {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = rest.strip_prefix('[').map_or_else(|| rest.split([':', '/']).next(), |rest| rest.split(']').next());
    let host = host.unwrap_or_default().trim_end_matches('.');
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => host.rsplit('.').next().is_some_and(|top| top.eq_ignore_ascii_case("localhost")),
    }
}
