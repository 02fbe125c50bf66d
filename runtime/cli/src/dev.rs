//! Defines the arguments of `leasehold dev`. The binary implements the command.

use clap::Args;
use std::ffi::OsString;
use std::path::PathBuf;

/// Run a local development server, and optionally a worker that connects to it.
///
/// This command does not read a configuration file.
#[derive(Args, Clone, Debug)]
pub struct DevArgs {
    /// Keep all data in memory, and discard it on exit.
    #[arg(long)]
    pub memory: bool,
    /// The SQLite file [default: .leasehold/dev.db].
    #[arg(long, value_name = "FILE", conflicts_with = "memory")]
    pub db: Option<PathBuf>,
    /// The port to listen on at 127.0.0.1. Use 0 to pick a free port [default: 7420].
    #[arg(long)]
    pub port: Option<u16>,
    /// Restart the command when a file in this folder changes. May be repeated.
    ///
    /// To restart the command, `dev` sends SIGTERM to it and its subprocesses, and SIGKILL 2 s later. It then revokes
    /// all leases, including those of workers that you started elsewhere, so that interrupted tasks resume immediately.
    /// Each interruption counts toward the task's `max_reclaim_count`.
    ///
    /// Up to 100,000 files are watched. Hidden files and folders (except `.env` files), symbolic links to folders,
    /// virtual environments, tagged cache folders, logs, locks, SQLite files and editors' temporary files are skipped.
    /// So are `node_modules`, `__pycache__`, `target`, `dist`, `build`, `coverage` and `htmlcov`.
    ///
    /// A handler that writes to a watched file would cause endless restarts. So `dev` stops watching a file, unless it
    /// is source code, once its changes have interrupted tasks three times in a row.
    #[arg(long, value_name = "DIR", requires = "command")]
    pub watch: Vec<PathBuf>,
    /// Do not watch files or folders whose path ends with this pattern, such as out or '*.csv'. May be repeated.
    #[arg(long, value_name = "PATTERN", requires = "watch")]
    pub ignore: Vec<String>,
    /// Run a server for one test: in memory, on a free port, with a clock that can skip ahead. The server exits when
    /// stdin closes.
    #[arg(long, conflicts_with = "command")]
    pub test: bool,
    /// Start the test's clock at this Unix time in milliseconds.
    #[arg(long, value_name = "MS", requires = "test", value_parser = clap::value_parser!(i64).range(1..=99_999_999_999_999))]
    pub now_ms: Option<i64>,
    /// Freeze the test clock, so that it moves only when it skips ahead.
    #[arg(long, requires = "test", hide = true)]
    pub still: bool,
    /// Open the dashboard in a browser.
    #[arg(long, conflicts_with = "test")]
    pub open: bool,
    /// Require this root token on the test server.
    #[arg(long, requires = "test")]
    pub token: Option<String>,
    /// Serve HTTPS on the test server, using this certificate chain.
    #[arg(long, value_name = "FILE", requires_all = ["test", "tls_key"])]
    pub tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// The command to run, such as your worker. It gets the server's URL in the LEASEHOLD_URL environment variable.
    ///
    /// `dev` forwards signals such as Ctrl-C to your command, and gives the command 30 s to exit. If you send a second
    /// signal or kill `dev`, the command is killed. Without `--watch`, `dev` exits when your command does, with the
    /// same exit code. The command cannot read standard input.
    #[arg(last = true)]
    pub command: Vec<OsString>,
}
