-- Begins the upgrade to format 2 by shutting out older programs.
--
-- They register without naming a format, so the check refuses them, even past
-- their look at the schema's version. The commits of a dead node are refused.
UPDATE nodes SET dead = true;
ALTER TABLE nodes ADD COLUMN format integer NOT NULL DEFAULT 1
    CONSTRAINT this_store_needs_a_newer_program CHECK (dead OR format >= 2);
