-- Begins the upgrade to format 3 by shutting out programs of format 2.
UPDATE nodes SET dead = true;

ALTER TABLE nodes DROP CONSTRAINT this_store_needs_a_newer_program,
    ADD CONSTRAINT this_store_needs_a_newer_program CHECK (dead OR format >= 3);
