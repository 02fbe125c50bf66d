//! `leasehold dev`: the arguments; the binary carries it out.

use clap::Args;
use std::ffi::OsString;
use std::path::PathBuf;

/// Serve a store for development on this machine, and run a worker against it.
///
/// It reads no configuration.
#[derive(Args, Clone, Debug)]
#[non_exhaustive]
pub struct DevArgs {
    /// Keep nothing after the end.
    #[arg(long)]
    pub memory: bool,
    /// The SQLite file [default: .leasehold/dev.db].
    #[arg(long, value_name = "FILE", conflicts_with = "memory")]
    pub db: Option<PathBuf>,
    /// The port on 127.0.0.1; 0 takes a free one [default: 7420].
    #[arg(long)]
    pub port: Option<u16>,
    /// Restart the command when a file in this folder changes. May be repeated.
    #[arg(long, value_name = "DIR", requires = "command")]
    pub watch: Vec<PathBuf>,
    /// Do not watch files or folders whose path ends like this, such as out or '*.csv'. May be repeated.
    #[arg(long, value_name = "PATTERN", requires = "watch")]
    pub ignore: Vec<String>,
    /// Serve one test: in memory, on a free port, with a clock that can skip. Ends when its input closes.
    #[arg(long, conflicts_with = "command")]
    pub test: bool,
    /// Start the test's clock at this Unix time in milliseconds.
    #[arg(long, value_name = "MS", requires = "test", value_parser = clap::value_parser!(i64).range(1..=99_999_999_999_999))]
    pub now_ms: Option<i64>,
    /// Let the test's clock stand between its jumps.
    #[arg(long, requires = "test", hide = true)]
    pub still: bool,
    /// Open the dashboard in a browser.
    #[arg(long, conflicts_with = "test")]
    pub open: bool,
    /// Let the test's server ask for this token, the root key.
    #[arg(long, requires = "test")]
    pub token: Option<String>,
    /// Let the test's server speak TLS with this chain of certificates.
    #[arg(long, value_name = "FILE", requires_all = ["test", "tls_key"])]
    pub tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// The command to run, with the server's address in LEASEHOLD_URL.
    #[arg(last = true)]
    pub command: Vec<OsString>,
}
