//! Turns the inspection of a PostgreSQL store into the findings of `leasehold doctor`.
//!
//! An *obstacle* keeps the engine from running on the store, and is reported as a failure.

use super::{clock, counts, of_obstacle, ownership, switch};
use leasehold_cli::doctor::Finding;
use leasehold_core::partition::PartitionConfig;
use leasehold_postgres::inspect::{Contents, Report, Server};

pub fn findings(report: &Report, config: &PartitionConfig) -> Vec<Finding> {
    let mut findings = vec![match report.server.obstacle() {
        Some(obstacle) => of_obstacle("store", &obstacle),
        None => Finding::ok("store", format!("PostgreSQL {} is reachable at {}", report.server.version, report.url)),
    }];
    findings.extend(durability(&report.server));
    findings.extend(report.server.encoding_risk().map(|risk| Finding::warning("encoding", risk.what, risk.mend)));
    findings.push(schema(report, config));
    findings.extend(report.missing_indexes.iter().map(|index| of_obstacle("indexes", index)));
    findings.extend(report.pending_switch().map(switch::finding));
    findings.push(clock(report.clock));
    let now = report.server.time;
    findings.extend(report.holdings.iter().flat_map(|holdings| ownership::findings(holdings, now)));
    findings
}

/// Reports which failures an acknowledged commit survives.
pub fn durability(server: &Server) -> Vec<Finding> {
    const CHECK: &str = "durability";
    let mut risks = server.risks().into_iter();
    // Without fsync, a crash can corrupt the whole database. `risks` lists that first, and only it is a failure.
    let worst = if server.fsync { None } else { risks.next() };
    let mut findings = Vec::from_iter(worst.map(|risk| Finding::failure(CHECK, risk.what, risk.mend)));
    findings.extend(risks.map(|risk| Finding::warning(CHECK, risk.what, risk.mend)));
    if findings.is_empty() {
        let detail = format!("fsync and full_page_writes are on, synchronous_commit is {}", server.synchronous_commit);
        findings.push(Finding::ok(CHECK, detail));
    }
    findings
}

fn schema(report: &Report, config: &PartitionConfig) -> Finding {
    const CHECK: &str = "schema";
    // A store has a mark if it is the source or the target of a move to another store.
    if let Some(mark) = &report.mark {
        return of_obstacle(CHECK, &mark.obstacle());
    }
    if let Some(obstacle) = report.contents.obstacle(&report.schema, config).or_else(|| report.trigger_obstacle()) {
        return of_obstacle(CHECK, &obstacle);
    }
    let (name, known) = (&report.schema, report.known_version);
    let later = "at the next start or by `leasehold migrate`";
    Finding::ok(
        CHECK,
        match &report.contents {
            Contents::Missing => format!("{name} does not exist and will be created {later}"),
            Contents::Empty => format!("{name} is empty and will be set up {later}"),
            Contents::Store { version, partitions, .. } if *version < known && !report.awaits_switch() => {
                format!("{name} has version {version}, to be upgraded to {known} {later}, {}", counts(*partitions))
            }
            Contents::Store { version, partitions, store_id } => {
                format!("{name} has version {version}, {}, identity {store_id}", counts(*partitions))
            }
            // Both cases were already reported as obstacles above.
            Contents::Foreign | Contents::Newer(_) => format!("{name} cannot be used"),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_backend::{ClockReading, Holdings};
    use leasehold_cli::doctor::Verdict;
    use leasehold_core::time::TimestampMs;

    const TIME: TimestampMs = TimestampMs(0);

    fn report() -> Report {
        Report {
            url: "postgres://role@host/db".to_owned(),
            schema: "leasehold".to_owned(),
            server: Server {
                version: "15.18".to_owned(),
                version_number: 150_018,
                read_only: false,
                fsync: true,
                full_page_writes: true,
                synchronous_commit: "on".to_owned(),
                encoding: "UTF8".to_owned(),
                time: TIME,
            },
            contents: Contents::Store {
                version: 2,
                store_id: "00000000-0000-4000-8000-000000000007".parse().unwrap(),
                partitions: PartitionConfig::default(),
            },
            broken_triggers: Vec::new(),
            missing_indexes: Vec::new(),
            known_version: 2,
            mark: None,
            upgrade: None,
            clock: ClockReading { before: TIME, store: TIME, after: TIME },
            holdings: Some(Holdings::default()),
        }
    }

    fn judged(report: &Report) -> Vec<(&'static str, Verdict, String)> {
        let findings = findings(report, &PartitionConfig::default());
        findings.into_iter().map(|found| (found.check, found.verdict, found.detail)).collect()
    }

    #[test]
    fn a_sound_store_is_told_with_what_it_is() {
        let judged = judged(&report());
        for (check, told) in [
            ("store", "PostgreSQL 15.18 is reachable at postgres://role@host/db"),
            ("durability", "synchronous_commit is on"),
            ("schema", "version 2, 256 flow, 32 budget and 32 quota partitions, identity 00000000"),
            ("store clock", "within"),
        ] {
            let (_, verdict, detail) = judged.iter().find(|found| found.0 == check).unwrap();
            assert!(*verdict == Verdict::Ok && detail.contains(told), "{check}: {detail}");
        }
        assert_eq!(judged.iter().map(|found| found.0).skip(4).collect::<Vec<_>>(), ["nodes", "partitions"]);
    }

    #[test]
    fn each_setting_that_loses_data_is_told_by_itself() {
        let mut report = report();
        report.server.fsync = false;
        report.server.full_page_writes = false;
        "off".clone_into(&mut report.server.synchronous_commit);
        let judged = judged(&report);
        let durability: Vec<_> = judged.iter().filter(|found| found.0 == "durability").collect();
        assert_eq!(durability.len(), 3);
        for ((_, verdict, detail), (expected, told)) in durability.into_iter().zip([
            (Verdict::Failure, "fsync is off"),
            (Verdict::Warning, "full_page_writes is off"),
            (Verdict::Warning, "synchronous_commit is off"),
        ]) {
            assert!(*verdict == expected && detail.starts_with(told), "{verdict:?} {detail}");
        }
    }

    #[test]
    fn each_state_of_the_schema_is_judged() {
        let store = |version| Contents::Store {
            version,
            store_id: "00000000-0000-4000-8000-000000000007".parse().unwrap(),
            partitions: PartitionConfig::default(),
        };
        for (contents, verdict, told) in [
            (Contents::Missing, Verdict::Ok, "will be created at the next start"),
            (Contents::Empty, Verdict::Ok, "will be set up"),
            (store(1), Verdict::Ok, "upgraded to 2"),
            (Contents::Newer(3), Verdict::Failure, "schema version 3"),
            (Contents::Foreign, Verdict::Failure, "another program"),
        ] {
            let found = schema(&Report { contents, ..report() }, &PartitionConfig::default());
            assert!(found.verdict == verdict && found.detail.contains(told), "{found:?}");
        }
        let other = PartitionConfig { num_flow_partitions: 4, ..PartitionConfig::default() };
        assert_eq!(schema(&report(), &other).verdict, Verdict::Failure);
    }

    #[test]
    fn a_schema_without_its_trigger_is_a_failure() {
        let found = schema(&Report { broken_triggers: vec!["keep_heads"], ..report() }, &PartitionConfig::default());
        assert!(found.verdict == Verdict::Failure && found.detail.contains("keep_heads"), "{found:?}");
    }

    #[test]
    fn a_server_that_is_too_old_is_a_failure() {
        let mut report = report();
        report.server.version_number = 130_014;
        assert_eq!(judged(&report)[0].1, Verdict::Failure);
    }
}
