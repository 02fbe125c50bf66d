//! Parses the URL of a PostgreSQL store into connection options for each of its hosts.
//!
//! People bring URLs that were written for libpq, PostgreSQL's own client. This module adds the forms that sqlx lacks,
//! such as lists of hosts, and the store's own parameters. An unknown parameter is refused with an [`Obstacle`],
//! because it may be meant to choose the store or to protect the connection.

use leasehold_backend::Obstacle;
use leasehold_backend::credentials::{Credentials, read_pem};
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use std::fmt::Display;
use std::path::Path;
use std::time::Duration;
use url::{Url, form_urlencoded};

/// The remedy that is shown for a URL that cannot be parsed.
const FORM: &str = "It must look like postgres://role:password@host:5432/database, with special characters of the \
    password percent-encoded";

/// The spellings of the parameter for the file of trusted CAs. The next two lists are for the client's certificate and
/// key.
const AUTHORITY: [&str; 3] = ["sslrootcert", "ssl-root-cert", "ssl-ca"];
const CERTIFICATE: [&str; 2] = ["sslcert", "ssl-cert"];
const KEY: [&str; 2] = ["sslkey", "ssl-key"];

/// The other parameters that sqlx reads. It would log the value of an unknown one.
const PASSED_ON: [&str; 8] =
    ["sslmode", "ssl-mode", "statement-cache-capacity", "hostaddr", "dbname", "user", "password", "application_name"];

/// Parameters that only tune other clients, so that an application's URL can be used as it is.
const IGNORED: [&str; 15] = [
    "client_encoding",
    "connection_limit",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "load_balance_hosts",
    "pool_max_conns",
    "pool_timeout",
    "socket_timeout",
    "sslcompression",
    "sslsni",
    "statement_cache_size",
    "tcp_user_timeout",
];

/// The remedy for a URL that names a schema.
const SCHEMA: &str = "a schema in the URL has no effect, so remove it to keep an existing store; to choose the schema \
    of a new store, set store.postgres.schema";

/// The servers of a store, and the credentials for them.
pub(crate) struct Address {
    /// One URL for each host. There is at least one.
    hosts: Vec<Url>,
    /// The URL without secrets.
    pub(crate) shown: String,
    pub(crate) credentials: Credentials,
    /// True if the URL has `pgbouncer=true`, which says that a connection pooler is in front of the server.
    pub(crate) pooler: bool,
    pub(crate) connect_timeout: Option<Duration>,
}

impl Address {
    pub(crate) fn parse(url: &str) -> Result<Self, Obstacle> {
        let rest = without_scheme(url.trim())?;
        let shown = without_password(url);
        let rest = rest.split('#').next().unwrap_or_default();
        let (before_query, query) = rest.split_once('?').unwrap_or((rest, ""));
        let mut query = Query(form_urlencoded::parse(query.as_bytes()).into_owned().collect());

        // Take out the parameters that sqlx does not understand. The remaining ones are added to each host's URL.
        let credentials = Credentials::new(query.take("password_file"), query.take("password_command"))?;
        let pooler = query.take("pgbouncer").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let seconds = query.take("connect_timeout").map(|seconds| seconds.parse::<i32>()).transpose();
        let seconds = seconds.map_err(|_| unreadable(&shown, "connect_timeout is not a number of seconds"))?;
        // A value of zero or less is ignored, so the configured timeout applies.
        let connect_timeout = seconds.filter(|seconds| *seconds > 0).map(|seconds| Duration::from_secs(seconds as u64));

        let mut hosts = hosts(before_query, &mut query).map_err(|why| unreadable(&shown, why))?;
        let passed_on = query.passed_on()?;
        for host in &mut hosts {
            host.query_pairs_mut().extend_pairs(&passed_on);
        }

        // Check every host now, so that a mistake does not first show during a failover.
        let address = Self { hosts, shown, credentials, pooler, connect_timeout };
        (0..address.host_count()).try_for_each(|host| address.options(host).map(drop))?;
        Ok(address)
    }

    pub(crate) fn host_count(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the options that the URL gives for a host. Reads `.pgpass` if there is no password.
    pub(crate) fn options(&self, host: usize) -> Result<PgConnectOptions, Obstacle> {
        let url = &self.hosts[host];
        let options = PgConnectOptions::from_url(url).map_err(|error| unreadable(&self.shown, error))?;
        let has_authority = url.query_pairs().any(|(name, _)| AUTHORITY.contains(&&*name));

        let mode = match options.get_ssl_mode() {
            // In these modes sqlx would ignore the CA file, and accept any server.
            PgSslMode::Allow | PgSslMode::Prefer | PgSslMode::Require if has_authority => PgSslMode::VerifyCa,
            // With `allow`, sqlx would never use TLS, even if the server requires it.
            PgSslMode::Allow => PgSslMode::Prefer,
            mode => mode,
        };

        let name = options.get_application_name().unwrap_or("leasehold").to_owned();
        Ok(options.ssl_mode(mode).application_name(&name).disable_statement_logging())
    }

    /// Returns the options for a host with the current password and certificates.
    pub(crate) async fn login(&self, host: usize) -> Result<PgConnectOptions, Obstacle> {
        let mut options = self.options(host)?;
        if let Some(password) = self.credentials.password().await? {
            options = options.password(&password);
        }

        // Unless TLS is off or only preferred, read the certificate files now, so that renewed ones take effect.
        if matches!(options.get_ssl_mode(), PgSslMode::Disable | PgSslMode::Prefer) {
            return Ok(options);
        }
        for (name, value) in self.hosts[host].query_pairs() {
            let pem = || read_pem(&name, Path::new(&*value));
            if AUTHORITY.contains(&&*name) {
                options = options.ssl_root_cert_from_pem(pem().await?);
            } else if CERTIFICATE.contains(&&*name) {
                options = options.ssl_client_cert_from_pem(pem().await?);
            } else if KEY.contains(&&*name) {
                options = options.ssl_client_key_from_pem(pem().await?);
            }
        }
        Ok(options)
    }

    /// Returns a warning if the URL requires TLS and verifies no certificate.
    pub(crate) fn risk(&self) -> Option<Obstacle> {
        self.options(0).is_ok_and(|options| matches!(options.get_ssl_mode(), PgSslMode::Require)).then(|| {
            Obstacle::new(
                "sslmode=require encrypts the connection but does not verify the server",
                "use sslmode=verify-full, with sslrootcert for a private CA",
            )
        })
    }
}

/// Returns the part after `postgres://`, or says which other form the text has.
fn without_scheme(url: &str) -> Result<&str, Obstacle> {
    let is_ours = |scheme: &str| ["postgres", "postgresql"].iter().any(|ours| scheme.eq_ignore_ascii_case(ours));
    match url.split_once("://") {
        Some((scheme, rest)) if is_ours(scheme) => Ok(rest),
        Some((scheme, _)) if scheme.split(['+', ':']).any(is_ours) => Err(Obstacle::new(
            "The store's URL names a driver in its scheme, as the URLs of SQLAlchemy and JDBC do",
            "Begin the URL with postgres://",
        )),
        None if url.contains('=') => Err(Obstacle::new(
            "The store's URL is a list of keywords such as host= and dbname=, which Leasehold does not read",
            "Write it as postgres://role:password@host:5432/database",
        )),
        _ => Err(Obstacle::new(
            "The store's URL is not a PostgreSQL URL",
            "Write it as postgres://role:password@host:5432/database",
        )),
    }
}

fn unreadable(shown: &str, why: impl Display) -> Obstacle {
    Obstacle::new(format!("The store's URL {shown} cannot be read: {why}"), FORM)
}

/// Returns a URL for each host of `role@a:1,b:2/database` or of `?host=a,b&port=1,2`.
fn hosts(before_query: &str, query: &mut Query) -> Result<Vec<Url>, String> {
    let (authority, path) = before_query.split_at(before_query.find('/').unwrap_or(before_query.len()));
    let (login, list) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    let parse = |host: &str| {
        // A URL cannot have a login or a port without a host.
        let default = if host.starts_with(':') || host.is_empty() && !login.is_empty() { "localhost" } else { "" };
        Url::parse(&format!("postgres://{login}{default}{host}{path}")).map_err(|error| error.to_string())
    };

    let list = list.trim_matches([',', ' ']).split(',').map(str::trim);
    let mut hosts = list.map(parse).collect::<Result<Vec<_>, _>>()?;

    // A parameter has either one value for all hosts, or one for each. A single host is copied for each value.
    for name in ["host", "port"] {
        let Some(values) = query.take(name) else { continue };
        let values: Vec<&str> = values.split(',').map(str::trim).collect();
        if let [only] = hosts.as_slice() {
            hosts = vec![only.clone(); values.len()];
        }
        if values.len() != 1 && values.len() != hosts.len() {
            return Err(format!("{name} has {} values for {} hosts", values.len(), hosts.len()));
        }
        for (host, value) in hosts.iter_mut().zip(values.iter().cycle()) {
            host.query_pairs_mut().append_pair(name, value);
        }
    }
    Ok(hosts)
}

/// The parameters of a URL that were not read yet.
struct Query(Vec<(String, String)>);

impl Query {
    /// Removes a parameter and returns its last value.
    fn take(&mut self, wanted: &str) -> Option<String> {
        self.0.extract_if(.., |(name, _)| name == wanted).last().map(|(_, value)| value)
    }

    /// Returns the parameters for sqlx. Fails if any other parameter cannot be ignored.
    fn passed_on(self) -> Result<Vec<(String, String)>, Obstacle> {
        let mode = self.0.iter().rfind(|(name, _)| name == "sslmode" || name == "ssl-mode").map(|(_, mode)| &**mode);
        let mut passed = Vec::new();
        let mut refused = Vec::new();
        let mut public_authority = false;
        for (name, value) in &self.0 {
            let is_file = AUTHORITY.iter().chain(&CERTIFICATE).chain(&KEY).any(|file| file == name);
            let is_options = name == "options" || name.starts_with("options[");
            match (name.as_str(), value.as_str()) {
                // As in libpq, `system` means the public CAs with full verification, and is not a file name.
                ("sslrootcert", "system") => public_authority = true,
                ("ssl", "true" | "1" | "require") if mode.is_none() => passed.push(("sslmode", "require")),
                ("ssl", _) if matches!(mode, Some("require" | "verify-ca" | "verify-full")) => {}
                // These need no action: the store always looks for the primary, and the other values demand no
                // protection.
                ("target_session_attrs", "any" | "read-write" | "primary")
                | ("channel_binding" | "gssencmode", "disable" | "prefer")
                | ("ssl", "false" | "0") => {}
                // An empty file name counts as not set.
                (_, "") if is_file => {}
                (name, _) if IGNORED.contains(&name) => {}

                (name @ ("ssl" | "channel_binding" | "gssencmode"), _) => {
                    refused.push((name, "remove it, and protect the connection with sslmode=verify-full"));
                }
                (name @ ("schema" | "currentSchema" | "search_path"), _) => refused.push((name, SCHEMA)),
                _ if is_options && (name.contains("search_path") || value.contains("search_path")) => {
                    refused.push(("search_path", SCHEMA));
                }
                (name, value) if is_file || is_options || PASSED_ON.contains(&name) => passed.push((name, value)),
                (name, _) => refused.push((name, Obstacle::UNKNOWN_PARAMETER)),
            }
        }

        Obstacle::unless_supported(refused)?;
        passed.extend(public_authority.then_some(("sslmode", "verify-full")));
        Ok(passed.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }
}

/// Returns a URL that is safe to log. It has no password, and no parameters, because they can contain one too.
pub(crate) fn without_password(url: &str) -> String {
    const HIDDEN: &str = "(not shown)";
    let Some((scheme, rest)) = url.split_once("://") else { return HIDDEN.to_owned() };
    let (rest, query) = rest.split_once(['?', '#']).unwrap_or((rest, ""));
    let (who, place) = rest.rsplit_once('@').unwrap_or(("", rest));
    // An `@` after the `?` or `#` suggests that this character is part of a password that was not percent-encoded. The
    // text before it could then reveal the password's start, so show nothing.
    if query.split_once('@').is_some_and(|(before, _)| who.is_empty() || !before.contains('=')) {
        return HIDDEN.to_owned();
    }
    match who.split(':').next().unwrap_or_default() {
        "" => format!("{scheme}://{place}"),
        role => format!("{scheme}://{role}@{place}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(url: &str) -> Vec<PgConnectOptions> {
        let address = Address::parse(url).unwrap();
        (0..address.host_count()).map(|host| address.options(host).unwrap()).collect()
    }

    #[test]
    fn every_host_of_a_list_gets_the_login_and_the_database() {
        for url in [
            "postgres://me:a,b@one:1,two:2/db?target_session_attrs=read-write",
            "PostgreSQL://me@one:1, two:2,/db",
            "postgres://me@one,two/db?port=1,2",
            "postgres:///db?host=one,two&port=1,2&user=me",
        ] {
            let options = options(url);
            let hosts: Vec<_> =
                options.iter().map(|of| (of.get_host(), of.get_port(), of.get_username(), of.get_database())).collect();
            assert_eq!(hosts, [("one", 1, "me", Some("db")), ("two", 2, "me", Some("db"))], "{url}");
        }
        assert!(Address::parse("postgres://one,two/db?port=1,2,3").is_err());
    }

    #[test]
    fn a_socket_needs_no_host() {
        for url in ["postgres://u:p@/db?host=/cloudsql/a:b:c", "postgres://u@:5433/db?host=/cloudsql/a:b:c"] {
            assert_eq!(options(url)[0].get_socket().unwrap(), Path::new("/cloudsql/a:b:c"));
        }
    }

    #[test]
    fn parameters_that_sqlx_lacks_are_read_and_never_passed_on() {
        let address = Address::parse("postgres://h/db?pgbouncer=true&connect_timeout=9&keepalives=1").unwrap();
        assert_eq!((address.pooler, address.connect_timeout), (true, Some(Duration::from_secs(9))));
        assert_eq!(address.hosts[0].query_pairs().count(), 0);
    }

    #[test]
    fn what_cannot_be_honoured_is_refused_without_the_password() {
        for (url, cause) in [
            ("postgres://h/db?channel_binding=require", "sslmode=verify-full"),
            ("postgres://h/db?gssencmode=require", "sslmode=verify-full"),
            ("postgres://h/db?ssl=true&sslmode=prefer", "`ssl`"),
            ("postgres://h/db?sslmod=require&sslpassword=secret", "spelling. `sslpassword`"),
            ("postgres://h/db?schema=staging", "store.postgres.schema"),
            ("postgres://h/db?options=-csearch_path%3Dstaging", "store.postgres.schema"),
            ("postgres://h/db?options[search_path]=staging", "store.postgres.schema"),
            ("postgres://h/db?target_session_attrs=standby", "`target_session_attrs`"),
            ("postgres://me:1?secret@h/db", "percent-encode"),
            ("postgresql+asyncpg://me:secret@h/db", "names a driver"),
            ("jdbc:postgresql://h/db?password=secret", "names a driver"),
            ("host=h dbname=db password=secret", "list of keywords"),
        ] {
            let message = Address::parse(url).err().unwrap().to_string();
            assert!(message.contains(cause) && !message.contains("secret"), "{url}: {message}");
        }
    }

    #[test]
    fn tls_is_at_least_as_strict_as_the_url_asks() {
        for (query, mode, warns) in [
            ("sslmode=require", "Require", true),
            ("sslmode=require&sslrootcert=ca.pem", "VerifyCa", false),
            ("sslrootcert=system", "VerifyFull", false),
            ("sslmode=allow", "Prefer", false),
            ("sslrootcert=ca.pem", "VerifyCa", false),
            ("ssl=true", "Require", true),
            ("sslmode=verify-full&ssl=true", "VerifyFull", false),
            ("channel_binding=prefer&gssencmode=disable&ssl=false", "Prefer", false),
        ] {
            let address = Address::parse(&format!("postgres://h/db?{query}")).unwrap();
            assert_eq!(format!("{:?}", address.options(0).unwrap().get_ssl_mode()), mode);
            assert_eq!(address.risk().is_some(), warns, "{query}");
        }
    }
}
