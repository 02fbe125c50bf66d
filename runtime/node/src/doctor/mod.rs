//! The part of `leasehold doctor` that checks the configuration and the store. These checks change nothing.

mod cluster;
mod ownership;
pub mod postgres;
pub mod redis;
mod sqlite;
mod switch;

use crate::cluster_command::access::FAR_STORE_MAX;
use crate::config::{Config, DEFAULT_FILE, StoreKind};
use crate::options::{NoAddress, edge, partitions, postgres_options, redis_options, unused_store_urls};
use leasehold_backend::{ClockReading, Obstacle, StoreError};
use leasehold_cli::DoctorArgs;
use leasehold_cli::doctor::{self, Finding, Verdict};
use leasehold_cli::output::{note, printable};
use leasehold_core::partition::PartitionConfig;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::timeout;

/// The largest offset of the store's clock that causes no warning, in ms.
const STORE_CLOCK_OFF_MS: u64 = 2_000;

/// The time after which the command says that it is still waiting for the store.
const NOTE_AFTER: Duration = Duration::from_secs(3);
/// The time after which a local store that does not respond is reported as a failure.
const GIVE_UP_AFTER: Duration = Duration::from_secs(8);

/// The time limit with `--keys`, which scans the whole store.
const GIVE_UP_COUNTING_AFTER: Duration = Duration::from_secs(3600);

/// Checks the configuration and the store, and passes the findings to [`doctor::run`], which checks the server.
pub async fn run(mut args: DoctorArgs) -> ExitCode {
    let mut findings = Vec::new();
    match Config::load(args.connection.config.as_deref(), std::env::vars_os()) {
        Ok(config) => {
            let file = args.connection.config.as_deref().unwrap_or(Path::new(DEFAULT_FILE));
            let from = if file.exists() { file.display().to_string() } else { "the defaults".to_owned() };
            findings.push(match edge(&config).and_then(|_| crate::log::filter(&config.log.filter)) {
                Ok(_) => Finding::ok("config", from),
                Err(error) => Finding::failure("config", error, "fix this setting, or the server will not start"),
            });
            findings.extend(unused_store_urls(&config).map(|url| Finding::failure("config", url.what, url.mend)));

            let limit = match config.store.kind {
                _ if args.keys => GIVE_UP_COUNTING_AFTER,
                StoreKind::Postgres | StoreKind::Redis => FAR_STORE_MAX,
                StoreKind::Sqlite | StoreKind::Memory => GIVE_UP_AFTER,
            };
            let mut of_store = within(limit, Box::pin(store(&config, args.keys))).await;
            if !args.connection.url.is_empty() && !file.exists() && is_missing_default_store(&config) {
                // A server was named, but there is no configuration file and no default store. So the server probably
                // uses another store, and the checks that passed say nothing about it. Failures are still shown,
                // because the server's file may have been deleted here.
                for found in of_store.iter_mut().filter(|found| found.verdict == Verdict::Ok) {
                    *found = Finding::ok("store", "not checked; pass --config with the server's store settings");
                }
            }
            let store_answers = of_store.iter().all(|found| found.check != "store" || found.verdict == Verdict::Ok);
            findings.extend(of_store);
            findings.extend(listener(&config));

            // The cluster's checks also call the server, so fill in its address first.
            let (url, token) = config.http.address();
            if args.connection.url.is_empty() {
                args.connection.url = url;
            }
            args.connection.token = args.connection.token.take().or(token);
            if let Some(listen) = config.cluster.listen {
                findings.push(cluster::listener(&config.cluster, listen));
                if store_answers {
                    findings.extend(Box::pin(cluster::members(&config)).await);
                    findings.push(Box::pin(doctor::worker_leases(&args, config.node.lease_ms.get().into())).await);
                }
            }
        }
        Err(error) => {
            let remedy = "fix the configuration; the cluster.toml that comes with Leasehold lists every setting \
                 with its default";
            findings.push(Finding::failure("config", error.to_string(), remedy));
        }
    }

    doctor::run(&args, findings).await
}

fn is_missing_default_store(config: &Config) -> bool {
    let store = &config.store;
    store.kind == StoreKind::Sqlite && store.path == Config::default().store.path && !store.path.exists()
}

/// Waits up to `limit` for the checks of the store, and reports a failure if they take longer.
async fn within(limit: Duration, mut look: impl Future<Output = Vec<Finding>> + Unpin) -> Vec<Finding> {
    if let Ok(findings) = timeout(NOTE_AFTER, &mut look).await {
        return findings;
    }
    note("still waiting for the store");
    timeout(limit.saturating_sub(NOTE_AFTER), look).await.unwrap_or_else(|_| {
        let detail = format!("no response within {} s", limit.as_secs());
        vec![Finding::failure("store", detail, "check that the store is running, can be reached and is not locked")]
    })
}

/// Describes a failure to reach a store.
pub fn cause(error: &StoreError) -> String {
    match error {
        StoreError::Busy { message, .. } => message.clone(),
        other => other.to_string(),
    }
}

/// Reports an HTTP port that other machines can reach without a token, or without TLS.
fn listener(config: &Config) -> Option<Finding> {
    if config.http.listen.ip().to_canonical().is_loopback() {
        return None;
    }
    if !config.http.token.0.is_empty() {
        let detail = format!("{} accepts tokens from other machines without TLS", config.http.listen);
        let remedy = "set http.tls_cert and http.tls_key, unless only a proxy with TLS can reach this address";
        return config.http.tls_cert.is_empty().then(|| Finding::warning("listener", detail, remedy));
    }
    let detail = format!("{} can be reached from other machines and no token is set", config.http.listen);
    let remedy = "set http.token, or listen on 127.0.0.1";
    Some(if config.http.allow_insecure {
        Finding::warning("listener", detail, remedy)
    } else {
        Finding::failure("listener", format!("{detail}; the server refuses to start"), remedy)
    })
}

/// Inspects the configured store. `keys` is the option `--keys`, which also counts the keys of a Redis store.
async fn store(config: &Config, keys: bool) -> Vec<Finding> {
    let partitions = partitions(config);
    let mut findings = match config.store.kind {
        StoreKind::Sqlite => sqlite::findings(&config.store.path, &partitions).await,
        StoreKind::Memory => {
            let remedy = "set store.kind to \"sqlite\", \"postgres\" or \"redis\"";
            vec![Finding::warning("store", "in memory: all data is lost when the server stops", remedy)]
        }
        StoreKind::Postgres => match postgres_options(config) {
            Err(error) => vec![no_address(&error)],
            Ok(options) => match leasehold_postgres::inspect::inspect(options).await {
                Ok(report) => postgres::findings(&report, &partitions),
                Err(error) => vec![unusable("store.postgres.url", &error)],
            },
        },
        StoreKind::Redis => match redis_options(config) {
            Err(error) => vec![no_address(&error)],
            Ok(options) => match leasehold_redis::inspect::inspect(options, &partitions, keys).await {
                Ok(report) => redis::findings(&report, &partitions),
                Err(error) => vec![unusable("store.redis.url", &error)],
            },
        },
    };
    if keys && config.store.kind != StoreKind::Redis {
        findings.push(Finding::warning("keys", "--keys applies only to a Valkey or Redis store", "omit --keys"));
    }
    findings
}

fn no_address(error: &NoAddress) -> Finding {
    Finding::failure("store", error.to_string(), "set it in the configuration file or with an environment variable")
}

fn unusable(key: &str, error: &StoreError) -> Finding {
    let remedy = format!("check that the store is running and accepts connections, or correct {key}");
    Finding::failure("store", printable(&cause(error)), remedy)
}

/// Builds the finding for an obstacle that keeps the engine from running on a store.
fn of_obstacle(check: &'static str, obstacle: &Obstacle) -> Finding {
    Finding::failure(check, printable(&obstacle.what), obstacle.mend.as_str())
}

fn clock(reading: ClockReading) -> Finding {
    let ahead = reading.ahead_ms();
    if ahead.unsigned_abs() <= STORE_CLOCK_OFF_MS {
        return Finding::ok("store clock", format!("within {STORE_CLOCK_OFF_MS} ms of this machine's"));
    }
    let remedy = "the engine uses the store's clock; synchronise both machines, for example with NTP";
    let how = if ahead > 0 { "ahead of" } else { "behind" };
    Finding::warning("store clock", format!("{} ms {how} this machine's", ahead.unsigned_abs()), remedy)
}

/// Formats the partition counts, in the order in which the configuration lists them.
fn counts(of: PartitionConfig) -> String {
    format!(
        "{} flow, {} budget and {} quota partitions",
        of.num_flow_partitions, of.num_budget_partitions, of.num_quota_partitions
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::time::TimestampMs;

    #[tokio::test(start_paused = true)]
    async fn a_store_that_hangs_is_a_failure_within_seconds() {
        let findings = timeout(Duration::from_secs(9), within(GIVE_UP_AFTER, std::future::pending())).await.unwrap();
        assert_eq!((findings[0].verdict, findings[0].detail.as_str()), (Verdict::Failure, "no response within 8 s"));
    }

    #[test]
    fn a_clock_is_judged_by_what_it_is_off_at_least() {
        for (store, verdict, told) in [
            (0, Verdict::Ok, "within 2000 ms"),
            (2_100, Verdict::Ok, "within 2000 ms"),
            (2_101, Verdict::Warning, "2001 ms ahead of"),
            (-2_001, Verdict::Warning, "2001 ms behind"),
        ] {
            let of = |ms: i64| TimestampMs(1_000_000 + ms);
            let found = clock(ClockReading { before: of(0), store: of(store), after: of(100) });
            assert_eq!(found.verdict, verdict, "{found:?}");
            assert!(found.detail.contains(told), "{found:?}");
        }
    }
}
