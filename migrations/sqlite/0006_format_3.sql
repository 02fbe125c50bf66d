-- Ends the upgrade to format 3. The lock on the file proves that no older
-- program runs, and one that starts later refuses this version.
UPDATE nodes SET dead = 1;

-- Only the setup of a new store writes another value.
ALTER TABLE meta ADD COLUMN born_format INTEGER NOT NULL DEFAULT 2;

-- Executions that wait for anything, by time of creation. A search finds
-- claimed ones through their own index.
CREATE INDEX executions_waiting ON executions (created_at, partition, id) WHERE queue <> 'active' AND queue <> 'terminal';
