//! `leasehold doctor`: finds problems and suggests fixes.
//!
//! The node crate checks the configuration and the store, because those checks need the engine, and passes its findings
//! to [`run`]. This module adds the checks that query the running server, and prints the results.

mod access;
mod deep;
mod leases;
mod schedules;
pub(crate) mod work;

pub use leases::worker_leases;

use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use crate::refusal::ClientError;
use crate::server::Server;
use crate::table::Table;
use crate::watch::Watch;
use clap::Args;
use futures::future::BoxFuture;
use leasehold_client::StatusCode;
use leasehold_contract::{GetRetention, Keep, Retention, Version};
use serde::Serialize;
use serde_json::json;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The largest offset of the server's clock that causes no warning, in ms.
const CLOCK_OFF_MS: i64 = 2_000;

/// The time limit for each answer. A server whose store hangs still answers the probes of [`Watch`].
const DEADLINE: Duration = Duration::from_secs(8);

/// Check the configuration, the store and the server, and suggest fixes.
#[derive(Args, Clone, Debug)]
pub struct DoctorArgs {
    /// Also count the keys of a Valkey or Redis store by kind.
    #[arg(long)]
    pub keys: bool,
    /// Also have the server compare all indexes and counters with the records. This reads the whole store.
    #[arg(long)]
    pub deep: bool,
    /// Repair the inconsistencies that --deep finds. This deletes payloads, results and attempts whose execution no
    /// longer exists.
    #[arg(long, requires = "deep")]
    pub mend: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The check found no problem.
    Ok,
    /// The system works, but needs attention.
    Warning,
    /// Something does not work.
    Failure,
}

impl Verdict {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Failure => "failure",
        }
    }
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the check, such as `clock`.
    pub check: &'static str,
    /// The severity of the result.
    pub verdict: Verdict,
    /// A description of the observed state.
    pub detail: String,
    /// The suggested fix; empty if none is needed.
    pub remedy: String,
}

impl Finding {
    /// Reports a check that found no problem.
    pub fn ok(check: &'static str, detail: impl Into<String>) -> Self {
        Self { check, verdict: Verdict::Ok, detail: detail.into(), remedy: String::new() }
    }

    /// Reports something that works, but needs attention.
    pub fn warning(check: &'static str, detail: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { check, verdict: Verdict::Warning, detail: detail.into(), remedy: remedy.into() }
    }

    /// Reports something that does not work.
    pub fn failure(check: &'static str, detail: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { check, verdict: Verdict::Failure, detail: detail.into(), remedy: remedy.into() }
    }
}

/// Checks the server, and prints those findings after the given ones. The exit code is 1 if any finding is a failure.
pub async fn run(args: &DoctorArgs, mut findings: Vec<Finding>) -> ExitCode {
    findings.extend(examine(args).await);

    if args.connection.json {
        output::json(&json!({ "findings": findings }));
    } else {
        let mut table = Table::new(["CHECK", "VERDICT", "FOUND"]);
        for found in &findings {
            table.row([found.check, found.verdict.as_str(), &found.detail]);
            if !found.remedy.is_empty() {
                table.row(["", "", &format!("→ {}", found.remedy)]);
            }
        }
        output::data(&table.to_string());
    }

    let failed = findings.iter().any(|found| found.verdict == Verdict::Failure);
    if failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Queries the running server and returns the findings about it.
async fn examine(args: &DoctorArgs) -> Vec<Finding> {
    let all = match args.connection.server() {
        Ok(all) => all,
        Err(error) => return vec![Finding::failure("http", error.to_string(), "check --url, --token and --ca-file")],
    };

    // Check every address. The remaining checks use the first server that answers.
    let mut findings = Vec::from_iter(access::plain_token(all.urls(), args.connection.token.as_deref()));
    let mut first = None;
    for server in all.each() {
        // An overload is a finding, so it is reported instead of waited for.
        let server = server.watched(Watch::with_notice()).retrying_overload(Duration::ZERO);
        if answers(&server, &mut findings).await {
            first.get_or_insert(server);
        }
    }
    let Some(server) = first else { return findings };

    let (engine, clock, retention, schedules, keys, work) = tokio::join!(
        engine(&server),
        clock(&server),
        retention(&server),
        schedules::finding(&server),
        access::expiring_keys(&server),
        work::findings(&server),
    );
    // If even the engine check fails, the other reads would only repeat its error, so leave them out.
    let answers = engine.verdict == Verdict::Ok;
    findings.extend([engine, clock]);
    findings.extend(retention.into_iter().chain(schedules).chain(keys).chain(work).filter(|_| answers));

    if args.deep && answers {
        findings.extend(deep::findings(&server, args.mend).await);
    }
    findings
}

/// Adds the findings about one address. Returns true if a server answers there.
async fn answers(server: &Server, findings: &mut Vec<Finding>) -> bool {
    let url = server.url();

    match in_time(server, Box::pin(server.check_health())).await {
        Ok(()) => {
            findings.push(Finding::ok("http", format!("{url} is responding")));
            findings.push(Finding::ok("ownership", "every partition is served and the node's lease is valid"));
        }
        Err(error) => match error.refusal() {
            Some(refusal) if refusal.status == StatusCode::SERVICE_UNAVAILABLE => {
                findings.push(Finding::ok("http", format!("{url} is responding")));
                let remedy = "a node can take node.lease_ms to recover after a start or a store outage; \
                    if the problem persists, check the server's log and run `leasehold doctor --deep`";
                findings.push(Finding::failure("ownership", refusal.error(), remedy));
            }
            Some(refusal) => {
                let remedy = "another program seems to be listening at this address; check --url or http.listen";
                findings.push(Finding::failure("http", refusal.to_string(), remedy));
                return false;
            }
            None => {
                let remedy = match error {
                    CliError::Client(ClientError::Late { .. }) => {
                        "the server or its store hangs; check the server's log, or restart the server"
                    }
                    _ => "start a server with `leasehold serve`, or check --url and --ca-file",
                };
                findings.push(Finding::failure("http", error.to_string(), remedy));
                return false;
            }
        },
    }
    true
}

async fn in_time<T>(server: &Server, call: BoxFuture<'_, Result<T, CliError>>) -> Result<T, CliError> {
    let late = |_| ClientError::Late { url: server.url().to_owned() };
    tokio::time::timeout(DEADLINE, call).await.map_err(late)?
}

async fn engine(server: &Server) -> Finding {
    match in_time(server, Box::pin(server.ask(server.routes().capabilities()))).await {
        Ok(answer) => {
            let Version { major, minor, patch } = answer.identity.version;
            Finding::ok("engine", format!("version {major}.{minor}.{patch} on {}", answer.identity.family))
        }
        Err(error) => Finding::failure("engine", error.to_string(), remedy_of(&error)),
    }
}

/// Returns nothing if the API key may not read the rules.
async fn retention(server: &Server) -> Option<Finding> {
    const CHECK: &str = "retention";
    let rules = match in_time(server, Box::pin(server.ask(server.engine.get_retention(GetRetention::default())))).await
    {
        Ok(rules) => rules,
        Err(error) if error.is_forbidden() => return None,
        Err(error) => return Some(of_failed_read(CHECK, &error)),
    };
    if let Some(cause) = &rules.trouble {
        let detail = format!("retention has stopped deleting old data: {}", output::printable(cause));
        return Some(Finding::warning(CHECK, detail, "check the server's log and run `leasehold doctor --deep`"));
    }
    let commands: Vec<_> = [(rules.executions, "--max-age 30d"), (rules.events, "--events --max-age 7d")]
        .into_iter()
        .filter(|(keep, _)| *keep == Keep::FOREVER)
        .map(|(_, limit)| format!("`leasehold retention set {limit}`"))
        .collect();
    let summary = output::printable(&rules.summary);
    Some(if commands.is_empty() {
        Finding::ok(CHECK, summary)
    } else {
        Finding::warning(
            CHECK,
            summary,
            format!("the store will grow without limit; to delete old entries, run {}", commands.join(" and ")),
        )
    })
}

/// Describes a failed read from a server that answers. A slow store is no failure, since a restart would not help.
fn of_failed_read(check: &'static str, error: &CliError) -> Finding {
    let is_late = matches!(error, CliError::Client(ClientError::Late { .. }));
    if is_late || error.refusal().is_some_and(|refusal| refusal.status == StatusCode::TOO_MANY_REQUESTS) {
        let remedy = "check the store's disk, locks and load, and the network to it";
        return Finding::warning(check, "not checked, because the store is too slow", remedy);
    }
    Finding::failure(check, error.to_string(), remedy_of(error))
}

fn remedy_of(error: &CliError) -> &'static str {
    match error.refusal() {
        Some(refusal) if refusal.status == StatusCode::UNAUTHORIZED => {
            "pass an API key or the server's token with --token or LEASEHOLD_TOKEN"
        }
        _ if error.is_forbidden() => "pass an API key that has this permission with --token or LEASEHOLD_TOKEN",
        _ => "check the server's log",
    }
}

async fn clock(server: &Server) -> Finding {
    let before = wall_ms();
    let there = match in_time(server, Box::pin(server.now())).await {
        Ok(now) => now.0,
        Err(error) => return Finding::failure("clock", error.to_string(), remedy_of(&error)),
    };
    let after = wall_ms();

    // The server read its clock at some point during the request, so any time from `before` to `after` is correct.
    let off = if there < before { there - before } else { (there - after).max(0) };
    if off.abs() <= CLOCK_OFF_MS {
        return Finding::ok("clock", format!("the server's clock is within {CLOCK_OFF_MS} ms of this machine's"));
    }
    let remedy = "delays and deadlines use the server's clock; synchronise both machines, for example with NTP";
    Finding::warning("clock", format!("the server's clock is off by {off} ms"), remedy)
}

#[expect(clippy::disallowed_methods, reason = "the check compares the machine's own clock with the server's")]
fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_read_is_a_warning_and_a_broken_one_a_failure() {
        let url = || "http://127.0.0.1:1".to_owned();
        let verdict = |error: ClientError| of_failed_read("schedules", &error.into()).verdict;
        assert_eq!(verdict(ClientError::Late { url: url() }), Verdict::Warning);
        assert_eq!(verdict(ClientError::Unreachable { url: url(), reason: "reset".to_owned() }), Verdict::Failure);
    }
}
