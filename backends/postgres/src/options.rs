//! Defines the options for opening a PostgreSQL store.

use crate::address::{Address, without_password};
use crate::session;
use crate::texts::Texts;
use crate::timeouts::Timeouts;
use leasehold_backend::{Clock, Obstacle, StoreResult};
use sqlx::postgres::PgConnectOptions;
use std::fmt;
use std::sync::Arc;

/// Options for opening a PostgreSQL store.
///
/// Some services make a database read-only when its disk is full. A running node then reports that the store is full,
/// and resumes when writes are allowed again. A new node refuses to start.
///
/// A node logs a warning at startup if `fsync`, `full_page_writes` or `synchronous_commit` is off.
#[derive(Clone)]
pub struct PostgresOptions {
    /// The server, the database and the role, as `postgres://role:password@host:port/database?sslmode=verify-full`.
    /// `docs/stores.md` describes lists of hosts and changing passwords. The URL can name files and a command, so it
    /// must come from a trusted source.
    ///
    /// Parameters for TLS:
    ///
    /// * `sslmode=verify-full` verifies the CA and the host name. `verify-ca` verifies only the CA, so it also accepts
    ///   any certificate from a public CA. `require` encrypts without verifying and logs a warning. `prefer`, the
    ///   default, and `allow` encrypt if the server can, without verifying. These three mean `verify-ca` if
    ///   `sslrootcert` is set.
    /// * `ssl=true` means `sslmode=require`.
    /// * `sslrootcert` is a PEM file with CAs to trust in addition to the built-in public ones. The value `system`
    ///   means `verify-full` with only the built-in CAs.
    /// * `sslcert` and `sslkey` are a client certificate and its unencrypted key, as PEM files.
    ///
    /// Certificates, keys and `.pgpass` are read again for each new connection.
    ///
    /// Other parameters:
    ///
    /// * `host` and `port` override those of the URL. Both accept lists, and `host` also accepts the folder of a Unix
    ///   socket.
    /// * `connect_timeout` is the timeout for each host, in seconds. It overrides the configured connection timeout.
    /// * `pgbouncer=true` has the same effect as the option `pooler`.
    /// * `target_session_attrs` has no effect, because the node always picks a host that accepts writes.
    ///
    /// Parameters that only tune other clients, such as `keepalives`, are ignored. All others are refused, including
    /// `channel_binding=require` and `schema`.
    ///
    /// To pass verification, the server's certificate must be X.509 version 3, and must not be marked as a CA.
    ///
    /// The node checks that each new connection is not to a standby. After switching to another server, it reloads all
    /// its data.
    pub url: String,
    /// The schema that holds the store, `leasehold` by default. It is created if it is missing. The name can have
    /// lower-case letters, digits and underscores.
    pub schema: String,
    /// Assumes that a connection pooler is in front of the server, instead of detecting one. Off by default. Behind a
    /// pooler, the store keeps no session state, and a call takes four round trips instead of one.
    pub pooler: bool,
    /// Number of reading connections, 4 by default. Commits and ownership each have one more, so that reads
    /// cannot starve them. A node has as many committers, up to four; all but one borrow a reading connection.
    pub readers: u32,
    /// Listens for the notifications that applications send after they insert into the inbox, on one extra connection.
    /// On by default. When off, and always behind a pooler, periodic sweeps find new inbox entries.
    pub listen: bool,
    /// The timeouts for all calls.
    pub timeouts: Timeouts,
    /// A clock to use instead of the server's, for tests.
    pub clock: Option<Arc<dyn Clock>>,
    /// The caller's promise that no other node uses the store, which [`Lifecycle::exclusive`] reports. Off by default.
    ///
    /// [`Lifecycle::exclusive`]: leasehold_backend::Lifecycle::exclusive
    pub exclusive: bool,
}

impl PostgresOptions {
    /// Returns the default options for this URL.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            schema: "leasehold".to_owned(),
            pooler: false,
            readers: 4,
            listen: true,
            timeouts: Timeouts::default(),
            clock: None,
            exclusive: false,
        }
    }

    /// Returns the mistakes in these options that can be found without connecting.
    #[doc(hidden)]
    pub fn mistakes(&self) -> Vec<Obstacle> {
        Address::parse(&self.url).err().into_iter().chain(Texts::of(&self.schema).err()).collect()
    }

    /// Returns the connection options, for running the store's statements outside the store. Covers the first
    /// host, without `password_file` and `password_command`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] for a URL that cannot be read.
    ///
    /// [`StoreError::Refused`]: leasehold_backend::StoreError::Refused
    pub fn connect_options(&self) -> StoreResult<PgConnectOptions> {
        let address = Address::parse(&self.url)?;
        Ok(session::at_connect(address.options(0)?, &self.timeouts, self.pooler || address.pooler))
    }
}

impl fmt::Debug for PostgresOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresOptions")
            .field("url", &without_password(&self.url))
            .field("schema", &self.schema)
            .field("pooler", &self.pooler)
            .field("readers", &self.readers)
            .field("listen", &self.listen)
            .field("timeouts", &self.timeouts)
            .field("clock", &self.clock.as_ref().map(|_| "given"))
            .field("exclusive", &self.exclusive)
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_not_shown() {
        for (url, shown) in [
            ("postgres://me:se:cr@t@host:5432/db?sslmode=require", "postgres://me@host:5432/db"),
            ("postgres://host/db?user=me&password=secret", "postgres://host/db"),
            ("postgres://:secret@host/db", "postgres://host/db"),
            ("host=h password=secret", "(not shown)"),
            ("postgres://me:se#cret@host/db", "(not shown)"),
            ("postgres://me:s@e?cret@host/db", "(not shown)"),
        ] {
            assert_eq!(without_password(url), shown);
        }
        let options = PostgresOptions::new("postgres://me:secret@host/db");
        assert!(!format!("{options:?}").contains("secret"));
    }
}
