//! Parses the URLs of a Redis or Valkey store into the servers to connect to, with their logins and certificates.
//!
//! The listed servers are called *seeds*, because the search for the primaries starts from them. A parameter of any URL
//! applies to all servers. An unknown one is refused with an [`Obstacle`], because it may be meant to choose the store
//! or to protect the connection.

use crate::tls::Certificates;
use leasehold_backend::Obstacle;
use leasehold_backend::credentials::Credentials;
use redis::{ConnectionAddr, ConnectionInfo, IntoConnectionInfo, ProtocolVersion, RedisConnectionInfo};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

/// The remedy that is shown for a URL that cannot be parsed.
const FORM: &str = "It must look like redis://[user:password@]host:port, or rediss:// for TLS, with special \
                    characters of the password percent-encoded";

/// Parameters that only tune other clients, so that an application's URL can be used as it is.
const IGNORED: [&str; 10] = [
    "protocol",
    "client_name",
    "decode_responses",
    "health_check_interval",
    "max_connections",
    "retry_on_timeout",
    "socket_connect_timeout",
    "socket_keepalive",
    "socket_timeout",
    "timeout",
];

/// The configured servers.
pub(crate) struct Address {
    /// The servers in the URLs. There is at least one. With [`Self::sentinel`], these are Sentinels, but have the
    /// primary's login.
    pub(crate) seeds: Vec<Endpoint>,
    pub(crate) sentinel: Option<Sentinel>,
    pub(crate) credentials: Arc<Credentials>,
}

/// The primary's name at the Sentinels, and their own login.
pub(crate) struct Sentinel {
    pub(crate) name: String,
    login: RedisConnectionInfo,
}

/// One server and the way to log in to it.
#[derive(Clone)]
pub(crate) struct Endpoint {
    info: ConnectionInfo,
    pub(crate) certificates: Arc<Certificates>,
    pub(crate) credentials: Arc<Credentials>,
}

impl Address {
    /// Returns the servers with their databases, and the primary's name at the Sentinels.
    pub(crate) fn location(&self) -> String {
        let server = |seed: &Endpoint| format!("{}/{}", seed.address(), seed.info.redis_settings().db());
        let mut parts: Vec<_> = self.seeds.iter().map(server).collect();
        parts.sort();
        parts.extend(self.sentinel.as_ref().map(|sentinel| sentinel.name.clone()));
        parts.join(",")
    }

    pub(crate) fn parse(urls: &[String]) -> Result<Self, Obstacle> {
        let mut parameters = BTreeMap::new();
        let infos = servers(urls, &mut parameters)?;

        // Take out each known parameter, so that only the unsupported ones remain.
        let mut take = |name: &str| parameters.remove(name);
        let credentials = Arc::new(Credentials::new(take("password_file"), take("password_command"))?);

        let client = match (take("cert"), take("key")) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => {
                return Err(Obstacle::new("The store's address has only one of cert and key", "Set both cert and key"));
            }
        };
        let certificates = Arc::new(Certificates { authority: take("cacert").map(PathBuf::from), client });
        let wants_tls = certificates.authority.is_some() || certificates.client.is_some();
        if wants_tls && !infos.iter().all(has_tls) {
            return Err(Obstacle::new(
                "The store's address specifies certificates but does not use TLS",
                "Begin each address with rediss://",
            ));
        }

        let sentinel = take("sentinel").map(|name| {
            let user = take("sentinel_user");
            let password = take("sentinel_password");
            Sentinel { name, login: with_login(RedisConnectionInfo::default(), user.as_deref(), password.as_deref()) }
        });

        Obstacle::unless_supported(parameters.keys().filter_map(|name| Some((&**name, remedy(name, &infos)?))))?;

        let endpoint =
            |info| Endpoint { info, certificates: Arc::clone(&certificates), credentials: Arc::clone(&credentials) };
        Ok(Self { seeds: infos.into_iter().map(endpoint).collect(), sentinel, credentials })
    }
}

fn has_tls(info: &ConnectionInfo) -> bool {
    matches!(info.addr(), ConnectionAddr::TcpTls { .. })
}

/// Returns what to do about a parameter that the store does not read, or `None` if it can stay.
fn remedy(name: &str, infos: &[ConnectionInfo]) -> Option<&'static str> {
    let are_sockets = infos.iter().all(|info| matches!(info.addr(), ConnectionAddr::Unix(_)));
    match name {
        _ if IGNORED.contains(&name) => None,
        // The `redis` crate reads these only from the URL of a Unix socket.
        "db" | "user" | "pass" if are_sockets => None,
        "db" => Some(
            "it has no effect, so remove it to keep an existing store; to choose the database of a new store, write \
             redis://host:6379/N",
        ),
        "user" | "username" | "pass" | "password" => Some("write the login as redis://user:password@host"),
        // The store always verifies the certificate, so it does at least what these ask for.
        "ssl" | "tls" | "ssl_cert_reqs" if infos.iter().all(has_tls) => None,
        "ssl" | "tls" | "ssl_cert_reqs" => Some("remove it, and begin each address with rediss:// for TLS"),
        _ => Some(Obstacle::UNKNOWN_PARAMETER),
    }
}

/// Reads the URLs and collects their parameters. An entry without a scheme continues the first URL's list of hosts.
fn servers(urls: &[String], parameters: &mut BTreeMap<String, String>) -> Result<Vec<ConnectionInfo>, Obstacle> {
    let unreadable = |why: &str| Obstacle::new(format!("The store's address cannot be read: {why}"), FORM);
    let scheme = urls.first().ok_or_else(|| unreadable("it is empty"))?.split_once("://").map(|(scheme, _)| scheme);

    let mut infos: Vec<ConnectionInfo> = Vec::new();
    let mut database = None;
    for url in urls {
        // An entry such as `host:6379` is not a whole URL. It is *bare*, and gets the scheme of the first URL.
        let whole = redis::parse_redis_url(url).filter(|url| !url.cannot_be_a_base());
        let is_bare = whole.is_none() && !url.contains("://");
        let url = whole.or_else(|| redis::parse_redis_url(&format!("{}://{url}", scheme.filter(|_| is_bare)?)));
        let url = url.ok_or_else(|| unreadable("it is not a Redis URL"))?;
        for (name, value) in url.query_pairs().into_owned() {
            if parameters.get(&name).is_some_and(|first| *first != value) {
                Obstacle::unless_supported([(&*name, "it has two different values, so keep only one")])?;
            }
            parameters.insert(name, value);
        }
        let info = url.into_connection_info().map_err(|error| unreadable(&error.to_string()))?;

        // RESP2 gives each reply the same shape on every server.
        let mut settings = info.redis_settings().clone().set_protocol(ProtocolVersion::RESP2);
        // In `redis://a:1,b:2/3`, the database follows the last host but applies to all.
        if is_bare && settings.db() != 0 {
            database = Some(settings.db());
        }
        // An entry without a login inherits that of the first.
        if let (Some(first), None, None) = (infos.first(), settings.username(), settings.password()) {
            settings = with_login(settings, first.redis_settings().username(), first.redis_settings().password());
        }
        infos.push(info.set_redis_settings(settings));
    }

    let select = |info: ConnectionInfo| {
        let settings = info.redis_settings().clone().set_db(database.unwrap_or(info.redis_settings().db()));
        info.set_redis_settings(settings)
    };
    let infos: Vec<_> = infos.into_iter().map(select).collect();
    if infos.iter().any(|info| info.redis_settings().db() != infos[0].redis_settings().db()) {
        return Err(Obstacle::new(
            "The store's addresses name different databases",
            "End each address with the same /N, or list the hosts as in redis://a:6379,b:6379/N",
        ));
    }
    Ok(infos)
}

fn with_login(mut settings: RedisConnectionInfo, user: Option<&str>, password: Option<&str>) -> RedisConnectionInfo {
    if let Some(user) = user {
        settings = settings.set_username(user);
    }
    if let Some(password) = password {
        settings = settings.set_password(password);
    }
    settings
}

impl Sentinel {
    /// Returns the logins to try at a Sentinel. If the Sentinels have a password of their own, that is the only one.
    /// Otherwise the first try has no password, and the second uses the primary's login.
    pub(crate) fn logins(&self, seed: &Endpoint) -> Vec<Endpoint> {
        let with = |login| Endpoint { info: seed.info.clone().set_redis_settings(login), ..seed.clone() };
        // The default credentials are empty, so the primary's password file or command does not apply.
        let own = Endpoint { credentials: Arc::default(), ..with(self.login.clone()) };
        if self.login.password().is_some() {
            return vec![own];
        }
        // A Sentinel has no databases to select.
        vec![own, with(seed.info.redis_settings().clone().set_db(0))]
    }
}

impl Endpoint {
    /// Returns host and port.
    pub(crate) fn address(&self) -> String {
        self.info.addr().to_string()
    }

    /// Returns another server with the same login and the same use of TLS.
    pub(crate) fn at(&self, host: String, port: u16) -> Self {
        let address = match self.info.addr() {
            ConnectionAddr::TcpTls { insecure, .. } => {
                ConnectionAddr::TcpTls { host, port, insecure: *insecure, tls_params: None }
            }
            _ => ConnectionAddr::Tcp(host, port),
        };
        Self { info: self.info.clone().set_addr(address), ..self.clone() }
    }

    pub(crate) fn socket(&self) -> &ConnectionAddr {
        self.info.addr()
    }

    /// Returns the login with the current password.
    pub(crate) async fn login(&self) -> Result<RedisConnectionInfo, Obstacle> {
        let password = self.credentials.password().await?;
        Ok(with_login(self.info.redis_settings().clone(), None, password.as_deref()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(list: &str) -> Result<Address, Obstacle> {
        Address::parse(&list.split(',').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn a_list_shares_login_database_and_parameters() {
        for list in ["rediss://me:pw@a:1,b:2/3?sentinel=main", "rediss://me:pw@a:1/3?sentinel=main,rediss://b:2/3"] {
            let address = parse(list).unwrap();
            assert_eq!(address.sentinel.unwrap().name, "main");
            assert_eq!(address.seeds.iter().map(Endpoint::address).collect::<Vec<_>>(), ["a:1", "b:2"]);
            for Endpoint { info, .. } in &address.seeds {
                let login = info.redis_settings();
                assert_eq!((login.username(), login.password(), login.db()), (Some("me"), Some("pw"), 3));
                assert!(matches!(info.addr(), ConnectionAddr::TcpTls { .. }));
            }
        }
    }

    #[test]
    fn a_parameter_that_is_fulfilled_or_only_tunes_a_client_is_accepted() {
        for url in ["rediss://a?ssl=true&ssl_cert_reqs=required", "redis://a?protocol=3&socket_timeout=5"] {
            assert!(parse(url).is_ok(), "{url}");
        }
        let socket = parse("redis+unix:///run/redis.sock?db=2&user=me&pass=pw").unwrap();
        let login = socket.seeds[0].info.redis_settings();
        assert_eq!((login.username(), login.password(), login.db()), (Some("me"), Some("pw"), 2));
    }

    #[test]
    fn a_contradiction_is_refused_without_the_password() {
        for (list, cause) in [
            ("redis://:secret@a?cacert=ca.pem", "does not use TLS"),
            ("rediss://:secret@a?cert=me.pem", "only one of cert and key"),
            ("redis://a?password_file=x&password_command=secret", "both"),
            ("redis://:secret,secret@a", "percent-encoded"),
            ("redis://:secret@a?db=2", "redis://host:6379/N"),
            ("redis://a?user=me&pass=secret", "redis://user:password@host"),
            ("redis://:secret@a?ssl=true", "rediss://"),
            ("rediss://a?ssl_ca_certs=secret", "`ssl_ca_certs`"),
            ("redis://a?sentinel_password=secret", "`sentinel_password`"),
            ("redis://me:1?secret@a", "percent-encode"),
            ("redis://a?sentinel=one,b?sentinel=two", "two different values"),
            ("redis://:secret@a/3,b", "different databases"),
        ] {
            let message = parse(list).err().unwrap().to_string();
            assert!(message.contains(cause) && !message.contains("secret"), "{message}");
        }
    }
}
