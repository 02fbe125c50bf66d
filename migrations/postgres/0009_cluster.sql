-- Adds what a cluster needs, and shuts out programs that renew their lease in `nodes`.

-- `program` is the newest schema version that a node's program knows.
UPDATE nodes SET dead = true;
ALTER TABLE nodes ADD COLUMN program integer NOT NULL DEFAULT 8,
    DROP CONSTRAINT this_store_needs_a_newer_program,
    ADD CONSTRAINT this_store_needs_a_newer_program CHECK (dead OR program >= 9);

-- The oldest program that may run after a migration. NULL admits only
-- programs that know the migration.
ALTER TABLE migrations ADD COLUMN oldest_program integer;

-- One row for each unburied node. Commits and takeovers never lock it. A
-- burial deletes it, and keeps its last expiry in `nodes`.
CREATE TABLE leases (
    node uuid PRIMARY KEY,
    expires_at bigint NOT NULL,
    card bytea
) WITH (fillfactor = 20, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0,
    vacuum_truncate = false);

-- Values that all nodes share.
CREATE TABLE settings (
    name text COLLATE "C" PRIMARY KEY,
    value bytea NOT NULL
);
