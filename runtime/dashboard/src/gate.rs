//! Protects against cross-site requests and DNS rebinding, and identifies the caller of a request.
//!
//! Any site can make a browser post a form here, but the browser then puts that site in the `Origin` header.
//! A site can also point its own DNS name at this server and read the responses. That name is then in the `Host`
//! header. Such a request has none of our cookies, so only a dashboard without a login checks the host.

use crate::{Options, cookies};
use axum::extract::ConnectInfo;
use axum::http::header::{HOST, ORIGIN};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Method};
use leasehold_access::{Access, Caller, Denial};
use leasehold_contract::EngineResult;
use leasehold_input::shown;
use std::net::{IpAddr, SocketAddr};

fn header<'a>(request: &'a Parts, name: &str) -> Option<&'a str> {
    request.headers.get(name).and_then(|value| value.to_str().ok())
}

/// Returns the host and port that the browser used.
pub(crate) fn host(request: &Parts) -> &str {
    header(request, HOST.as_str()).or(request.uri.authority().map(Authority::as_str)).unwrap_or("localhost")
}

/// Returns true if the browser speaks TLS, to this server or to a proxy before it.
pub(crate) fn is_secure(request: &Parts) -> bool {
    request.uri.scheme_str() == Some("https")
        || header(request, "x-forwarded-proto") == Some("https")
        || header(request, ORIGIN.as_str()).is_some_and(|origin| origin.starts_with("https://"))
}

/// Returns the IP address of the connection's other end, if the server provides it.
pub(crate) fn peer(request: &Parts) -> Option<IpAddr> {
    request.extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0.ip())
}

/// Returns an error message if the request may come from another site.
pub(crate) fn foreign(request: &Parts, access: &Access, options: &Options) -> Option<String> {
    let has_login = access.has_token() || request.extensions.get::<Caller>().is_some();
    if !has_login && !is_own_host(host(request), &options.hosts) {
        let host = shown(host(request));
        let remedy = if options.is_mounted_with_api {
            "Pass it to HttpApi::hosts, or use HttpApi::new with a token."
        } else {
            "Add it to http.hosts, or set http.token."
        };
        return Some(format!("The host `{host}` is not allowed on this server. {remedy}"));
    }
    (request.method == Method::POST && !is_own_form(request)).then(|| {
        "This form was not sent from the dashboard, so nothing has changed. Open the dashboard and try again."
            .to_owned()
    })
}

/// Returns a host without its port, the brackets of an IPv6 address, and any trailing dot.
fn name_of(host: &str) -> &str {
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name);
    name.trim_matches(['[', ']']).trim_end_matches('.')
}

/// Returns true for an IP address, a name under `localhost`, or one of the configured `hosts`.
fn is_own_host(host: &str, hosts: &[String]) -> bool {
    let name = name_of(host);
    // DNS rebinding needs a name, so an IP address is always safe.
    name.parse::<IpAddr>().is_ok()
        || name.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"))
        || hosts.iter().any(|entry| entry == "*" || name_of(entry.trim()).eq_ignore_ascii_case(name))
}

/// Returns true if a `POST` comes from one of the dashboard's own pages.
///
/// It prefers `Sec-Fetch-Site`, because a proxy may have rewritten `Host`. A page cannot forge that header or `Origin`.
fn is_own_form(request: &Parts) -> bool {
    let Some(origin) = header(request, ORIGIN.as_str()) else { return false };
    match header(request, "sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => origin.split_once("://").is_some_and(|(_, named)| named.eq_ignore_ascii_case(host(request))),
    }
}

/// Identifies the caller from the application's request extension, the proxy's headers or the cookie, in that order.
pub(crate) async fn caller(request: &Parts, access: &Access) -> EngineResult<Caller> {
    let peer = peer(request);
    if let Some(caller) = request.extensions.get::<Caller>() {
        return Ok(caller.clone().at(caller.address().or(peer)));
    }
    if let Some(proxy) = access.proxy() {
        let all = |name: &str| request.headers.get_all(name).iter().map(HeaderValue::as_bytes).collect::<Vec<_>>();
        if let Some(person) = access.resolve_proxy(peer, &all(proxy.user_header()), &all(proxy.groups_header()))? {
            return Ok(person);
        }
    }
    if !access.has_token() {
        return access.resolve(None, peer).await;
    }
    match cookies::get(&request.headers, &cookies::session_name(access).await?) {
        Some(cookie) => access.resolve_cookie(&cookie, peer).await,
        // Bypass `Access`, so that a first visit is not counted as a denied request.
        None => Err(Denial::Unauthorized.error("log in with an API key")),
    }
}
