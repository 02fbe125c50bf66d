//! A private PgBouncer.

use crate::error::{During, ServiceError, ServiceResult};
use crate::guard::{Guard, Guarded};
use crate::install::Kind;
use crate::place::{self, User};
use crate::ports;
use crate::postgres::SUPERUSER;
use crate::wait::wait_for;
use std::fs;
use std::time::Duration;

/// The longest time that the start may take.
const LIMIT: Duration = Duration::from_secs(60);

/// A pooler's treatment of the settings that a client sends when it connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartupSettings {
    /// Refuses the connection, which is PgBouncer's default.
    Refused,
    /// Accepts the connection and drops the settings.
    Dropped,
}

/// A running pooler. It ends with this value, and with the process that holds it.
#[derive(Debug)]
pub struct Pooler {
    _guard: Guard,
    port: u16,
}

impl Pooler {
    /// Starts a pooler in transaction mode, in front of the server on a port of 127.0.0.1 that trusts its superuser.
    pub fn start(server_port: u16, settings: StartupSettings) -> ServiceResult<Self> {
        Self::with_pool(server_port, settings, "transaction", 4)
    }

    /// Starts a pooler in session mode, which serves so many clients and queues the others.
    pub fn in_session_mode(server_port: u16, settings: StartupSettings, clients: u32) -> ServiceResult<Self> {
        Self::with_pool(server_port, settings, "session", clients)
    }

    fn with_pool(server_port: u16, settings: StartupSettings, mode: &str, size: u32) -> ServiceResult<Self> {
        let programs = Kind::PgBouncer.programs()?;
        let user = User::for_postgres()?;
        let folder = place::folder("pgbouncer", false, None, user)?;
        let file = folder.join("pgbouncer.ini");
        let mut command = user.map_or_default(User::become_words);
        command.extend([programs.program("pgbouncer"), file.clone().into_os_string()]);
        let mut guard = Guard::new(Guarded { command, libraries: programs.libraries, ending: "KILL" }, folder)?;
        for _ in 0..ports::TRIES {
            let port = ports::free(None);
            fs::write(&file, configuration(port, server_port, settings, mode, size)).at(&file)?;
            user.map_or(Ok(()), |user| user.own(&file))?;
            let logged = guard.said().len();
            guard.start()?;
            let has_logged = |text| guard.said()[logged..].contains(text);
            wait_for(LIMIT, || Ok::<_, ServiceError>((!guard.is_alive() || has_logged("process up")).then_some(())))?;
            if has_logged("process up") {
                return Ok(Self { _guard: guard, port });
            }
            if guard.is_alive() || !has_logged("Address already in use") {
                break;
            }
        }
        Err(ServiceError::Start { what: Kind::PgBouncer.name(), reason: guard.last_words() })
    }

    /// Returns the port that it listens on.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the superuser's URL to the maintenance database.
    pub fn url(&self) -> String {
        format!("postgres://{SUPERUSER}@127.0.0.1:{}/postgres", self.port)
    }
}

/// Rotates a few server connections, so that a client seldom meets the same session twice.
fn configuration(port: u16, server_port: u16, settings: StartupSettings, mode: &str, size: u32) -> String {
    let ignored = match settings {
        StartupSettings::Refused => "",
        StartupSettings::Dropped => "options, extra_float_digits",
    };
    format!(
        "[databases]\npostgres = host=127.0.0.1 port={server_port} user={SUPERUSER}\n\
         [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n\
         pool_mode = {mode}\ndefault_pool_size = {size}\nserver_round_robin = 1\nserver_login_retry = 0.1\n\
         ignore_startup_parameters = {ignored}\n"
    )
}
