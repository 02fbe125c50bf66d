//! Lists the migrations, and reads the version and the partition counts of a file.
//!
//! Each migration raises the schema's version. The format is a separate number, which all stores share.

use leasehold_backend::StoreResult;
use leasehold_backend::sql::Column;
use leasehold_core::partition::PartitionConfig;

/// Migrations in order; the schema's version is how many were applied.
pub(crate) const MIGRATIONS: &[&str] = &[
    include_str!("../migrations/0001_initial.sql"),
    include_str!("../migrations/0002_inbox.sql"),
    include_str!("../migrations/0003_kept.sql"),
    include_str!("../migrations/0004_ended_and_node_format.sql"),
    include_str!("../migrations/0005_format_2.sql"),
    include_str!("../migrations/0006_format_3.sql"),
    include_str!("../migrations/0007_format_4.sql"),
    include_str!("../migrations/0008_format_5.sql"),
    include_str!("../migrations/0009_format_6.sql"),
    include_str!("../migrations/0010_format_7.sql"),
    include_str!("../migrations/0011_format_8.sql"),
];

/// The version during the upgrade from format 1: older programs are shut out, and records are being converted.
pub(crate) const UPGRADING: usize = 4;

/// The first version with the table `kept`, which stores the records that have no table of their own.
pub(crate) const WITH_KEPT: u32 = 3;

/// Lists the partitions that hold waitpoints or signals of format 1, whose names start with a byte from 2 to 5.
pub(crate) const UNCONVERTED: &str = "SELECT p.partition FROM partitions AS p WHERE (SELECT 1 FROM kept AS k \
    WHERE k.partition = p.partition AND k.name > x'02' AND k.name < x'06' LIMIT 1) = 1 ORDER BY 1";

/// Marks the file as ours: "LsHd".
pub(crate) const APPLICATION_ID: i64 = 0x4c73_4864;

/// Reads the file's application id, schema version and object count.
pub(crate) const KIND: &str = "SELECT a.application_id, v.user_version, (SELECT count(*) FROM sqlite_schema) \
    FROM pragma_application_id AS a, pragma_user_version AS v";

/// Reads the store's id and partition counts.
pub(crate) const META: &str = "SELECT store_id, flow_partitions, budget_partitions, quota_partitions FROM meta";

/// Parses a row of [`KIND`]. Returns the schema's version, 0 for an empty file, or `None` for another program's file.
pub(crate) fn version_of(column: &Column<'_>) -> StoreResult<Option<usize>> {
    let application = column.int(0, "application_id")?;
    let version = column.count(1, "user_version")? as usize;
    let objects = column.int(2, "count")?;
    // A file without our application id is still usable if it is completely empty.
    let foreign = application != APPLICATION_ID && (application != 0 || version != 0 || objects != 0);
    Ok((!foreign).then_some(version))
}

/// The partition counts in the answer to [`META`].
pub(crate) fn counts_of(column: &Column<'_>) -> StoreResult<PartitionConfig> {
    Ok(PartitionConfig {
        num_flow_partitions: column.index(1, "flow_partitions")?,
        num_budget_partitions: column.index(2, "budget_partitions")?,
        num_quota_partitions: column.index(3, "quota_partitions")?,
    })
}
