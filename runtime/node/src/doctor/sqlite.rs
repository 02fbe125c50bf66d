//! Turns the inspection of a SQLite file and its location into the findings of `leasehold doctor`.
//!
//! An *obstacle* keeps the engine from running on the store, and is reported as a failure.

use super::{cause, counts, of_obstacle};
use leasehold_cli::doctor::Finding;
use leasehold_cli::output::printable;
use leasehold_core::partition::PartitionConfig;
use leasehold_sqlite::{FileKind, FileReport, inspect, inspect_location};
use std::path::Path;

pub async fn findings(path: &Path, config: &PartitionConfig) -> Vec<Finding> {
    let place = inspect_location(path);
    if !place.failures.is_empty() {
        return place.failures.iter().map(|obstacle| of_obstacle("store", obstacle)).collect();
    }
    let mut file = match inspect(path).await {
        Ok(report) => finding(&report, config),
        Err(error) => Finding::failure("store", printable(&cause(&error)), "repair the file, or correct store.path"),
    };
    if let Some(free) = place.free_bytes {
        file.detail = format!("{}; {} MiB free", file.detail, free >> 20);
    }
    let warnings = place.warnings.into_iter().map(|risk| Finding::warning("store", printable(&risk.what), risk.mend));
    std::iter::once(file).chain(warnings).collect()
}

fn finding(report: &FileReport, config: &PartitionConfig) -> Finding {
    if let Some(obstacle) = report.obstacle(config) {
        return of_obstacle("store", &obstacle);
    }
    let shown = report.path.display();
    let owner = match &report.owner {
        Some(owner) => format!("open in another process ({owner})"),
        None => "not open in any process".to_owned(),
    };
    match report.kind {
        FileKind::Missing => Finding::ok("store", format!("{shown} will be created")),
        FileKind::Empty => Finding::ok(
            "store",
            format!("{shown} is empty, and the server will create its tables when it starts; the file is {owner}"),
        ),
        // A file of another program (`Foreign`) was already reported as an obstacle above.
        FileKind::Store(_) | FileKind::Foreign => {
            let version = match report.kind {
                FileKind::Store(version) if version < report.known_version => {
                    format!(
                        "schema version {version}, to be upgraded to {} at the next start or by `leasehold migrate`",
                        report.known_version
                    )
                }
                _ => format!("schema version {}", report.known_version),
            };
            let set_up = report.partitions.map_or_default(|stored| format!(", {}", counts(stored)));
            Finding::ok("store", format!("{shown}: {version}{set_up}, {owner}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_cli::doctor::Verdict;

    #[test]
    fn each_state_of_the_file_is_judged() {
        let dir = tempfile::tempdir().unwrap();
        let config = PartitionConfig::default();
        let report = FileReport {
            path: dir.path().join("work.db"),
            kind: FileKind::Missing,
            partitions: Some(config),
            owner: Some("pid 7".to_owned()),
            known_version: 2,
            mark: None,
            upgrade: None,
        };
        for (kind, verdict, told) in [
            (FileKind::Missing, Verdict::Ok, "will be created"),
            (FileKind::Empty, Verdict::Ok, "will create its tables"),
            (FileKind::Foreign, Verdict::Failure, "not a Leasehold store"),
            (FileKind::Store(3), Verdict::Failure, "versions up to 2"),
            (FileKind::Store(2), Verdict::Ok, "schema version 2, 256 flow"),
            (FileKind::Store(2), Verdict::Ok, "open in another process (pid 7)"),
            (FileKind::Store(1), Verdict::Ok, "upgraded to 2"),
        ] {
            let found = finding(&FileReport { kind, ..report.clone() }, &config);
            assert_eq!(found.verdict, verdict, "{found:?}");
            assert!(found.detail.contains(told), "{found:?}");
        }
        let other = PartitionConfig { num_flow_partitions: 4, ..config };
        let found = finding(&FileReport { kind: FileKind::Store(2), ..report.clone() }, &other);
        assert!(found.verdict == Verdict::Failure && found.detail.contains("4/32/32"), "{found:?}");
        let nowhere = FileReport { path: dir.path().join("none/work.db"), ..report };
        assert_eq!(finding(&nowhere, &config).verdict, Verdict::Failure);
    }
}
