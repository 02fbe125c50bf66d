-- Begins the upgrade to format 2 by shutting out older programs.
--
-- They register without naming a format, so the check refuses them, even past
-- their look at the schema's version. The commits of a dead node are refused.
UPDATE nodes SET dead = 1;
ALTER TABLE nodes ADD COLUMN format INTEGER NOT NULL DEFAULT 1
    CONSTRAINT this_store_needs_a_newer_program CHECK (dead OR format >= 2);

-- Indexes the time of completion. If memory or disk run out here, the whole
-- transaction fails and the older program can still open the file.
--
-- The score of an ended execution is that time. It comes before the partition,
-- so that a commit appends to one page however many partitions it covers.
CREATE INDEX executions_ended ON executions (score, partition, id) WHERE queue = 'terminal';
