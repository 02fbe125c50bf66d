//! Turns the inspection of a Valkey or Redis store into the findings of `leasehold doctor`.
//!
//! An *obstacle* is a problem that keeps the engine from running on the store, and is reported as a failure.

use super::{clock, counts, of_obstacle, ownership, switch};
use leasehold::embed::Durability;
use leasehold_cli::doctor::Finding;
use leasehold_cli::output::printable;
use leasehold_core::partition::PartitionConfig;
use leasehold_redis::inspect::{Contents, Functions, Own, Report};
use leasehold_redis::{Keyspace, Server};

/// ElastiCache does not move a hash slot to another shard if the slot holds a larger key.
const MOVABLE_BYTES: u64 = 256_000_000;

/// Returns the findings about the servers, and about the store on them.
pub fn findings(report: &Report, config: &PartitionConfig) -> Vec<Finding> {
    let kind = if report.clustered { "a Cluster" } else { "one server" };
    let mut findings = vec![Finding::ok("store", format!("{kind} is reachable at {}", report.addresses.join(", ")))];
    for server in &report.servers {
        findings.extend(of_server(server, report.durability));
    }
    findings.extend(report.functions.iter().map(functions));
    findings.push(schema(report, config));
    findings.extend(report.pending_switch().map(switch::finding));
    findings.push(clock(report.clock));
    let now = report.clock.store;
    findings.extend(report.holdings.iter().flat_map(|holdings| ownership::findings(holdings, now)));
    findings.extend(report.keys.iter().flat_map(keys));
    if report.clustered {
        findings.extend(report.servers.iter().filter_map(|server| server.largest_key.as_ref()).map(largest_key));
    }
    findings
}

fn of_server(server: &Server, durability: Durability) -> Vec<Finding> {
    let obstacles = server.obstacles(durability);
    let mut findings: Vec<Finding> = obstacles.iter().map(|obstacle| of_obstacle("server", obstacle)).collect();
    let Server { address, product, version, replicas, .. } = server;
    if findings.is_empty() {
        findings.push(Finding::ok("server", format!("{product} {version} at {address}, {replicas} replicas")));
    }
    findings.push(memory(server));
    findings.push(persistence(server, durability));
    findings
}

fn memory(server: &Server) -> Finding {
    const CHECK: &str = "memory";
    let Server { address, policy, used_bytes, max_bytes, .. } = server;
    let mib = |bytes: u64| bytes >> 20;
    if *max_bytes == 0 {
        let detail = format!(
            "{address} uses {} MiB and has no maxmemory: it grows until the operating system kills it",
            mib(*used_bytes)
        );
        return Finding::warning(CHECK, detail, "set maxmemory below the machine's available memory");
    }
    let detail = format!("{address} uses {} of {} MiB, policy {policy}", mib(*used_bytes), mib(*max_bytes));
    if server.is_full() {
        let remedy = "raise maxmemory, or delete what is no longer needed; running executions can still finish";
        return Finding::failure(CHECK, format!("{detail}: new submissions are rejected"), remedy);
    }
    Finding::ok(CHECK, detail)
}

/// Reports which writes a crash can lose, given the server's append-only file and the configured durability.
pub fn persistence(server: &Server, durability: Durability) -> Finding {
    const CHECK: &str = "persistence";
    let class = match durability {
        Durability::Acknowledged => "acknowledged".to_owned(),
        Durability::Fsynced => "fsynced".to_owned(),
        Durability::Replicated(replicas) => format!("replicated({replicas})"),
    };
    let address = &server.address;

    if !server.aof {
        let detail = format!(
            "{address} has no append-only file, class {class}: a crash loses all writes since the last snapshot"
        );
        let remedy = "set `appendonly yes`, in the server's configuration file too";
        return Finding::warning(CHECK, detail, remedy);
    }

    let Some(appendfsync) = &server.appendfsync else {
        return Finding::ok(
            CHECK,
            format!("{address} has an append-only file, but does not report its appendfsync setting"),
        );
    };

    let detail = format!("{address} has appendfsync {appendfsync}, class {class}");
    match (appendfsync.as_str(), durability) {
        ("no", _) => Finding::warning(
            CHECK,
            format!("{detail}: the operating system decides when writes reach the disk"),
            "set `appendfsync everysec` or `always`",
        ),
        ("everysec", Durability::Acknowledged) => {
            Finding::ok(CHECK, format!("{detail}: a power failure can lose up to two seconds of writes"))
        }
        _ => Finding::ok(CHECK, detail),
    }
}

/// Reports whether a server has this version's library of Lua functions, and which other versions it has.
fn functions(functions: &Functions) -> Finding {
    const CHECK: &str = "functions";
    if let Some(obstacle) = functions.obstacle() {
        return of_obstacle(CHECK, &obstacle);
    }
    let Functions { address, own, others, known_version } = functions;
    let own = match own {
        Own::Missing => format!("version {known_version} will be loaded at the next start or by `leasehold migrate`"),
        Own::Loaded | Own::Altered => format!("version {known_version} is loaded"),
    };
    let others: Vec<String> = others.iter().map(u32::to_string).collect();
    let others = match others.as_slice() {
        [] => String::new(),
        _ => format!("; other versions also loaded: {}", others.join(", ")),
    };
    Finding::ok(CHECK, format!("{address}: {own}{others}"))
}

/// Reports whether the keys under the prefix are a usable store, and whether it must be set up or upgraded.
fn schema(report: &Report, config: &PartitionConfig) -> Finding {
    const CHECK: &str = "schema";
    // A *mark* means that the store takes part in a move by `leasehold migrate --to`.
    if let Some(mark) = &report.mark {
        return of_obstacle(CHECK, &mark.obstacle());
    }
    if let Some(obstacle) =
        report.contents.obstacle(&report.prefix, config).or_else(|| report.creation_obstacle.clone())
    {
        return of_obstacle(CHECK, &obstacle);
    }
    let prefix = &report.prefix;
    Finding::ok(
        CHECK,
        match &report.contents {
            Contents::Empty => {
                format!("nothing under `{prefix}:`; it will be set up at the next start or by `leasehold migrate`")
            }
            Contents::Store { partitions, .. } if report.upgrade.is_some() && !report.awaits_switch() => {
                format!(
                    "`{prefix}:` will be upgraded at the next start or by `leasehold migrate`, {}",
                    counts(*partitions)
                )
            }
            Contents::Store { version, partitions, store_id } => {
                format!("`{prefix}:` has version {version}, {}, identity {store_id}", counts(*partitions))
            }
            // Not reached: both were reported as obstacles above.
            Contents::Foreign(_) | Contents::Newer(_) => format!("`{prefix}:` cannot be used"),
        },
    )
}

/// Reports the counts that `--keys` has gathered, and warns of other programs' keys under the prefix.
fn keys(keys: &Keyspace) -> Vec<Finding> {
    const CHECK: &str = "keys";
    let mut findings: Vec<Finding> = keys
        .counts
        .iter()
        .map(|count| {
            let detail = format!(
                "{}, {}, {}: {} keys, {} entries",
                count.name, count.shape, count.content, count.keys, count.entries
            );
            Finding::ok(CHECK, detail)
        })
        .collect();
    if keys.strays > 0 {
        let names: Vec<String> = keys.stray_names.iter().map(|name| printable(name)).collect();
        let detail = format!("{} keys do not belong to Leasehold, such as {}", keys.strays, names.join(", "));
        let remedy = "another program writes under the same prefix; give each program its own prefix";
        findings.push(Finding::warning(CHECK, detail, remedy));
    }
    if !keys.complete {
        let detail = "the servers have too many keys to scan them all, so these numbers are too low";
        findings.push(Finding::warning(CHECK, detail, "for exact numbers, use `redis-cli --scan --pattern`"));
    }
    findings
}

/// Reports a server's largest key, and warns once it has three quarters of `MOVABLE_BYTES`.
fn largest_key((name, bytes): &(String, u64)) -> Finding {
    const CHECK: &str = "keys";
    let detail = format!("{} is its server's largest key, about {} MB", printable(name), bytes.div_ceil(1_000_000));
    if *bytes < MOVABLE_BYTES / 4 * 3 {
        return Finding::ok(CHECK, detail);
    }
    let detail = format!("{detail}; ElastiCache does not move a slot with a key over 256 MB");
    Finding::warning(
        CHECK,
        detail,
        "add shards before the key reaches that size; use more partitions when you create a new store",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_cli::doctor::Verdict;

    #[test]
    fn a_key_is_reported_before_it_pins_its_slot() {
        for (mb, verdict) in [(100, Verdict::Ok), (200, Verdict::Warning), (300, Verdict::Warning)] {
            assert_eq!(largest_key(&("leasehold:{p1}:blob".to_owned(), mb * 1_000_000)).verdict, verdict);
        }
    }
}
