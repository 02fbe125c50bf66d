//! Runs `inbox.py`, which submits within PostgreSQL transactions through the older Python SDK.
//!
//! It rolls back every fourth transaction, and reports only the commits. Any error ends it and fails the proof.

use super::STORE;
use super::work::Work;
use crate::Fallible;
use crate::options::Upgrade;
use crate::rig::site::Site;
use crate::rig::time::Patience;
use leasehold_core::ids::ExecutionId;
use leasehold_services::Program;
use rustix::process::Signal;
use std::path::Path;

const WORK: Work = Work { source: "inbox", is_workflow: true, pause: None };

const COMMITTED: &str = "committed ";

/// The submitting process. Dropping it kills the process.
pub(super) struct Inbox(Program);

impl Inbox {
    /// Starts the process, if the store has an inbox.
    pub fn start(args: &Upgrade, site: &Site) -> Fallible<Option<Self>> {
        let Site::Postgres(server) = site else { return Ok(None) };
        let sdk = args.older_tree.canonicalize()?.join("sdks/python/src").display().to_string();
        let variables = [("PATH".to_owned(), args.search_path.clone()), ("PYTHONPATH".to_owned(), sdk)];
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/src/upgrade/inbox.py");
        let arguments = [script, &server.url(), STORE, WORK.kind(), &WORK.payload().to_string()];
        Ok(Some(Self(Program::start(Path::new("python3"), &arguments, &variables)?)))
    }

    /// Counts the commits so far. Fails if the process has ended.
    pub fn commits(&self) -> Fallible<usize> {
        if !self.0.is_alive() {
            return Err(self.failure().into());
        }
        Ok(self.0.log().matches(COMMITTED).count())
    }

    /// Waits for two more commits, so that at least one whole transaction lies within this call.
    pub async fn await_commits(&self) -> Fallible {
        let (wanted, patience) = (self.commits()? + 2, Patience::default());
        while self.commits()? < wanted {
            patience.wait_for("transactional submits").await?;
        }
        Ok(())
    }

    /// Stops the process between two transactions, and returns the committed submissions.
    pub async fn stop(&self) -> Fallible<Vec<(ExecutionId, Work)>> {
        self.commits()?;
        self.0.signal(Signal::TERM)?;
        let patience = Patience::default();
        while self.0.is_alive() {
            patience.wait_for("the last transactional submit").await?;
        }

        let log = self.0.log();
        if !log.lines().any(|line| line == "stopped") {
            return Err(self.failure().into());
        }
        log.lines().filter_map(|line| line.strip_prefix(COMMITTED)).map(|id| Ok((id.parse()?, WORK))).collect()
    }

    fn failure(&self) -> String {
        let log = self.0.log();
        let errors: Vec<_> = log.lines().filter(|line| !line.starts_with(COMMITTED)).collect();
        format!("a transactional submit has failed: {}", errors.join("\n"))
    }
}
