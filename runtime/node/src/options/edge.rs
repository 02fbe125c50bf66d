//! Reads the settings of the server's HTTP port: TLS, authentication, allowed origins and the dashboard.

use crate::config::{Access, Config, Dashboard, Http};
use leasehold_access::{AccessOptions, Grant, GrantTerms, Proxy};
use leasehold_contract::EngineError;
use leasehold_http::{Cors, Hosts, HttpOptions, Pages, Secret, Tls};

/// The first segments of the server's own paths, which the dashboard's prefix cannot use.
const TAKEN: [&str; 5] = ["v1", "metrics", "healthz", "livez", "readyz"];

/// The checked settings of the server's port.
pub struct Edge {
    pub token: Option<Secret>,
    pub cors: Cors,
    pub tls: Option<Tls>,
    hosts: Hosts,
    access: AccessOptions,
    pages: Option<Pages>,
}

impl Edge {
    /// Adds these settings to the options of a node's router.
    pub fn complete(&self, options: &mut HttpOptions) {
        // Replace the access options, but keep the node's API keys and its clock.
        let mut access = self.access.clone();
        (access.keystore, access.clock) = (options.access.keystore.take(), options.access.clock.take());
        (options.access, options.hosts, options.pages) = (access, self.hosts.clone(), self.pages.clone());
    }

    /// Returns the address of the dashboard of the server at `url`.
    pub fn dashboard(&self, url: &str) -> Option<String> {
        self.pages.as_ref().map(|pages| format!("{url}{}", pages.home()))
    }
}

/// Reads the settings. An error names its key.
pub fn edge(config: &Config) -> Result<Edge, String> {
    let http = &config.http;
    let token = (!http.token.0.is_empty()).then(|| Secret::try_new(http.token.0.clone()));
    let cors = Cors::parse(http.cors_origins.iter().map(String::as_str));
    let hosts = Hosts::parse(http.hosts.iter().map(String::as_str));
    Ok(Edge {
        token: token.transpose().map_err(|error| format!("http.token: {error}"))?,
        cors: cors.map_err(|error| format!("http.cors_origins: {error}"))?,
        hosts: hosts.map_err(|error| format!("http.hosts: {error}"))?,
        tls: tls(http)?,
        access: access(&config.access, http)?,
        pages: if config.dashboard.enabled { pages(&config.dashboard, http)? } else { None },
    })
}

/// Returns the cause of a refused setting, without the code of the error.
pub fn detail(error: &EngineError) -> String {
    match error {
        EngineError::Validation { detail, .. } => detail.clone(),
        other => other.to_string(),
    }
}

fn tls(http: &Http) -> Result<Option<Tls>, String> {
    let lacks = |key| Err(format!("http.{key}: not set; HTTPS needs both tls_cert and tls_key"));
    match (http.tls_cert.as_str(), http.tls_key.as_str()) {
        ("", "") => Ok(None),
        ("", _) => lacks("tls_cert"),
        (_, "") => lacks("tls_key"),
        (certificate, key) => {
            Tls::from_files(certificate, key).map(Some).map_err(|error| format!("http.tls_*: {error}"))
        }
    }
}

/// Builds the access options. A *login proxy* signs users in and passes on their groups, and a *grant* gives a group a
/// role.
fn access(Access { proxy, grant }: &Access, http: &Http) -> Result<AccessOptions, String> {
    let mut options = AccessOptions::default();
    options.read_only = http.read_only;
    for (grant, number) in grant.iter().zip(1..) {
        let mut terms = GrantTerms::default();
        (terms.lanes, terms.budget_ids) = (grant.lanes.clone(), grant.budget_ids.clone());
        (terms.max_priority, terms.max_retention_ms) = (grant.max_priority, grant.max_retention_ms);
        terms.quota_policy_id = grant.quota_policy_id;
        let grant = Grant::new(&grant.group, &grant.role, grant.namespace.as_deref());
        let grant = grant.and_then(|grant| grant.with_terms(terms));
        options.grants.push(grant.map_err(|error| format!("access.grant, number {number}: {}", detail(&error)))?);
    }

    // A login proxy needs its addresses, at least one grant and a token.
    let mistake = match (proxy.from.is_empty(), grant.is_empty()) {
        (true, true) => return Ok(options),
        (true, false) => "access.proxy.from: must be set to use access.grant; list the addresses of the proxy",
        (false, true) => {
            "access.grant: not set, so users who sign in through the proxy would have no permissions; add a section \
             [[access.grant]]"
        }
        (false, false) if http.token.0.is_empty() => {
            "http.token: not set, so anyone who bypasses the proxy would have full access; set a token when you use \
             access.proxy"
        }
        (false, false) => {
            let proxy = Proxy::new(&proxy.from, &proxy.user_header, &proxy.groups_header);
            options.proxy = Some(proxy.map_err(|error| format!("access.proxy: {}", detail(&error)))?);
            return Ok(options);
        }
    };
    Err(mistake.to_owned())
}

/// Checks the dashboard's prefix, and builds its pages. Returns `None` in a build without the dashboard.
fn pages(dashboard: &Dashboard, http: &Http) -> Result<Option<Pages>, String> {
    let first = dashboard.prefix.split('/').find(|word| !word.is_empty());
    if first.is_none_or(|word| TAKEN.contains(&word)) {
        return Err(format!(
            "dashboard.prefix: {:?} conflicts with the API's paths; choose another prefix, such as /ui",
            dashboard.prefix
        ));
    }
    built_in(dashboard, http)
}

#[cfg(feature = "dashboard")]
fn built_in(dashboard: &Dashboard, http: &Http) -> Result<Option<Pages>, String> {
    let mut options = leasehold::embed::dashboard::Options::default();
    options.prefix.clone_from(&dashboard.prefix);
    options.frame_ancestors.clone_from(&dashboard.frame_ancestors);
    // Like the API, the pages check the `Host` header only on loopback, or if `http.hosts` lists a name.
    let checks_names = http.listen.ip().to_canonical().is_loopback() || !http.hosts.is_empty();
    options.hosts = if checks_names { http.hosts.clone() } else { vec!["*".to_owned()] };
    options.check().map_err(|error| format!("dashboard: {}", detail(&error)))?;
    Ok(Some(leasehold::embed::dashboard::pages(options)))
}

#[cfg(not(feature = "dashboard"))]
#[expect(clippy::unnecessary_wraps, reason = "it has the signature of the function for the other build")]
fn built_in(_: &Dashboard, _: &Http) -> Result<Option<Pages>, String> {
    Ok(None)
}
