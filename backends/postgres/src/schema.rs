//! Lists the migrations and the mark of a store's schema.

/// Migrations in order; the schema's version is how many were applied.
pub(crate) const MIGRATIONS: &[&str] = &[
    include_str!("../migrations/0001_initial.sql"),
    include_str!("../migrations/0002_inbox.sql"),
    include_str!("../migrations/0003_kept.sql"),
    include_str!("../migrations/0004_replica_identity.sql"),
    include_str!("../migrations/0005_node_format.sql"),
    include_str!("../migrations/0006_ended.sql"),
];

/// The version during the upgrade to format 2: older programs are shut out, and records are being converted.
pub(crate) const UPGRADING: usize = 5;

/// The first version with the table of kept records.
pub(crate) const WITH_KEPT: u32 = 3;

/// Lists the partitions that hold waitpoints or signals of format 1.
pub(crate) const UNCONVERTED: &str = "SELECT p.partition FROM @partitions AS p WHERE (SELECT 1 FROM @kept AS k \
    WHERE k.partition = p.partition AND k.name > '\\x02' AND k.name < '\\x06' LIMIT 1) = 1 ORDER BY 1";

/// The text that marks a schema as a Leasehold store.
pub(crate) const MARK: &str = "leasehold store";
