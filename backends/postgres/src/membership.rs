//! Implements the [calls that a cluster needs](leasehold_backend::Membership): listing live nodes, publishing their
//! addresses, handing partitions over and sharing settings, such as the operators' placement overrides (`wishes`).
//!
//! A cluster has no leader, so its nodes learn of each other only through these calls. In SQL texts, `@name` is a table
//! in the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lease::{self, now_ms};
use crate::row::Row;
use crate::takeover::Taker;
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::{Member, Membership, NodeRow, Owner, Roster, Setting, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;

/// Stores node info. It locks the row of the lease, so like a heartbeat it does not wait for the disk.
const PUBLISH: &str =
    "UPDATE @leases SET card = ? WHERE node = ? RETURNING set_config('synchronous_commit', 'off', true)";

/// Reads the time and the roster, in the columns of [`lease::WITH_ROSTER`]. Returns at least one row.
const ROSTER: &str = concat!(
    "WITH t AS MATERIALIZED (SELECT ",
    now_ms!(),
    " AS now) SELECT t.now, NULL, l.node, l.expires_at, l.card, \
        CASE WHEN row_number() OVER (ORDER BY l.node) = 1 THEN (SELECT value FROM @settings WHERE name = 'wishes') END, \
        EXISTS (SELECT FROM @inbox) \
    FROM t LEFT JOIN @leases AS l ON true ORDER BY l.node"
);

const OWNERS: &str = "SELECT partition, owner, epoch FROM @partitions ORDER BY partition";

/// Stores a setting that has no value yet. If another writer came first, the update changes nothing, and only serves to
/// return that writer's value.
const CREATE_SETTING: &str = "INSERT INTO @settings AS s (value, name) VALUES (?, ?) \
    ON CONFLICT (name) DO UPDATE SET value = s.value RETURNING value";

/// Replaces a setting's value if it is the expected one, and returns the value afterwards.
const REPLACE_SETTING: &str =
    "UPDATE @settings SET value = CASE WHEN value = ? THEN ? ELSE value END WHERE name = ? RETURNING value";

const READ_SETTING: &str = "SELECT value FROM @settings WHERE name = ?";

#[async_impl]
impl Membership for PostgresBackend {
    async fn publish_card(&self, node: NodeId, card: &[u8]) -> StoreResult<()> {
        self.run_on_ownership(PUBLISH, || Binds::of(&[&card, &node.as_uuid()])).await.map(drop)
    }

    async fn heartbeat_member(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<Roster>> {
        let renewed = lease::send(self, lease::WITH_ROSTER, node, ttl_ms).await?;
        let roster = renewed.map(|(now, rows)| roster(now, &rows)).transpose()?;
        // Tell the inbox's listener that heartbeats check the inbox, so that it need not probe an idle connection.
        Ok(roster.inspect(|roster| self.pools.watch.looked(roster.has_inbox)))
    }

    async fn roster(&self) -> StoreResult<Roster> {
        let rows = self.read(ROSTER, || Binds::of(&[&self.given_time()])).await?;
        let first = rows.first().ok_or_else(|| corrupt("leases", "roster", "now", "the query returned no rows"))?;
        roster(TimestampMs(Column::of(first, "leases", &"roster").int(0, "now")?), &rows)
    }

    async fn owners(&self) -> StoreResult<Vec<Owner>> {
        self.read(OWNERS, Binds::default).await?.iter().map(owner).collect()
    }

    async fn take_given(&self, node: NodeId, nonce: u64, given: &[Owner], epoch_floor: u64) -> StoreResult<Vec<Taken>> {
        Taker { node, nonce, epoch_floor }.take_given(self, given).await
    }

    async fn swap_setting(
        &self,
        setting: Setting,
        expected: Option<&[u8]>,
        new: &[u8],
    ) -> StoreResult<Option<Vec<u8>>> {
        let rows = self.run_on_ownership(if expected.is_some() { REPLACE_SETTING } else { CREATE_SETTING }, || {
            let mut binds = Binds::default();
            if let Some(expected) = expected {
                binds.bytes(expected);
            }
            binds.bytes(new);
            binds.text(setting.name());
            binds
        });
        value(setting, &rows.await?)
    }

    async fn read_setting(&self, setting: Setting) -> StoreResult<Option<Vec<u8>>> {
        let rows = self.read(READ_SETTING, || Binds::of(&[&setting.name()]));
        value(setting, &rows.await?)
    }
}

/// Decodes the rows of a roster. Only the first holds the placement overrides.
fn roster(now: TimestampMs, rows: &[Row]) -> StoreResult<Roster> {
    let mut roster = Roster { now, ..Roster::default() };
    for row in rows {
        let column = Column::of(row, "leases", &"roster");
        roster.has_inbox = column.bool(6, "has_inbox")?;
        if let Some(wishes) = column.maybe_bytes(5, "wishes")? {
            roster.wishes = Some(wishes.to_vec());
        }
        // If no node is alive, the only row has the time and no node.
        let Some(node) = column.maybe_uuid(2, "node")?.map(NodeId::from_uuid) else { continue };
        let column = Column::of(row, "leases", &node);
        roster.members.push(Member {
            row: NodeRow { node, expires_at: TimestampMs(column.int(3, "expires_at")?), dead: false },
            card: column.maybe_bytes(4, "card")?.map(<[u8]>::to_vec),
        });
    }
    Ok(roster)
}

fn owner(row: &Row) -> StoreResult<Owner> {
    let partition = Column::of(row, "partitions", &"?").partition(0, "partition")?;
    let column = Column::of(row, "partitions", &partition);
    Ok(Owner { partition, node: NodeId::from_uuid(column.uuid(1, "owner")?), epoch: column.count(2, "epoch")? })
}

fn value(setting: Setting, rows: &[Row]) -> StoreResult<Option<Vec<u8>>> {
    rows.first()
        .map(|row| Column::of(row, "settings", &setting.name()).bytes(0, "value").map(<[u8]>::to_vec))
        .transpose()
}
