//! Lists the migrations of a PostgreSQL store, and the schema versions at which its layout changed.
//!
//! Each migration raises the schema's version. The format is a separate number, which all stores share.

/// The migrations in order. A schema's version is the number of them that it has applied.
pub(crate) const MIGRATIONS: &[&str] = &[
    include_str!("../migrations/0001_initial.sql"),
    include_str!("../migrations/0002_inbox.sql"),
    include_str!("../migrations/0003_kept.sql"),
    include_str!("../migrations/0004_replica_identity.sql"),
    include_str!("../migrations/0005_node_format.sql"),
    include_str!("../migrations/0006_ended.sql"),
    include_str!("../migrations/0007_node_format.sql"),
    include_str!("../migrations/0008_format_3.sql"),
    include_str!("../migrations/0009_cluster.sql"),
    include_str!("../migrations/0010_format_4.sql"),
    include_str!("../migrations/0011_format_5.sql"),
    include_str!("../migrations/0012_format_6.sql"),
    include_str!("../migrations/0013_format_7.sql"),
    include_str!("../migrations/0014_format_8.sql"),
];

/// Returns the schema version whose migration locks out the nodes of a store at `version`, before that store is
/// converted. Returns `None` if they are locked out already, or no conversion is needed.
pub(crate) const fn shutting_out(version: u32) -> Option<usize> {
    match version {
        0..=4 => Some(5),
        6 => Some(7),
        8 => Some(9),
        _ => None,
    }
}

/// The first version with the table `kept`, which stores the records that have no table of their own.
pub(crate) const WITH_KEPT: u32 = 3;

/// The first version with the table of leases. An older one must be converted.
pub(crate) const WITH_LEASES: u32 = 9;

/// The first version with the tables `heads` and `claims`, which is that of format 5.
pub(crate) const WITH_HEADS: u32 = 11;

/// The first version of the newest format.
pub(crate) const SWITCHED: u32 = 14;

/// Returns the format of a version. Formats 1 and 2 both count as 2.
pub(crate) const fn format_of(version: i32) -> u32 {
    match version {
        ..=7 => 2,
        8 | 9 => 3,
        10 => 4,
        11 => 5,
        12 => 6,
        13 => 7,
        14.. => 8,
    }
}

/// Lists the partitions that hold waitpoints or signals of format 1, whose names start with a byte from 2 to 5.
pub(crate) const UNCONVERTED: &str = "SELECT p.partition FROM @partitions AS p WHERE (SELECT 1 FROM @kept AS k \
    WHERE k.partition = p.partition AND k.name > '\\x02' AND k.name < '\\x06' LIMIT 1) = 1 ORDER BY 1";

/// The comment on a schema that identifies it as a Leasehold store.
pub(crate) const MARK: &str = "leasehold store";
