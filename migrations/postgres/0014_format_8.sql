-- Switches to format 8 by shutting out older programs. No record changes.

WITH ended AS (DELETE FROM leases AS l USING nodes AS n WHERE n.node = l.node AND n.program < 14
    RETURNING l.node, l.expires_at)
UPDATE nodes AS n SET dead = true,
    expires_at = coalesce((SELECT e.expires_at FROM ended AS e WHERE e.node = n.node), n.expires_at)
WHERE n.program < 14 AND NOT n.dead;

-- Replaces the trigger in place. Dropping it would wait for a running backup.
-- Writers to the inbox read the number in this message.
CREATE OR REPLACE FUNCTION refuse_older_program() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE check_violation USING MESSAGE = 'this_store_needs_a_newer_program: it was switched to format 8';
END
$$;

CREATE OR REPLACE TRIGGER this_store_needs_a_newer_program BEFORE INSERT ON nodes
    FOR EACH ROW WHEN (NEW.program < 14 AND NOT NEW.dead) EXECUTE FUNCTION refuse_older_program();
