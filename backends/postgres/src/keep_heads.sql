-- Recreates the trigger of migration 0011 that copies a node's fence to its rows in `heads`.

CREATE OR REPLACE FUNCTION keep_heads() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'DELETE' THEN
        EXECUTE format('DELETE FROM %I.heads WHERE node = $1', TG_TABLE_SCHEMA) USING OLD.node;
        RETURN OLD;
    ELSIF TG_OP = 'UPDATE' THEN
        -- While this waits, a head may advance or take one step back.
        FOR place IN 0..3 LOOP
            EXECUTE format('WITH fenced AS (UPDATE %1$I.heads SET fence = $3 WHERE node = $1 AND committer = $2
                    AND seq >= (SELECT h.seq - 1 FROM %1$I.heads AS h WHERE h.node = $1 AND h.committer = $2
                        ORDER BY h.seq DESC LIMIT 1) RETURNING time)
                SELECT greatest(max(time), $4) FROM fenced', TG_TABLE_SCHEMA)
            INTO NEW.time USING NEW.node, place, CASE WHEN NEW.dead THEN -1 ELSE NEW.fence END, NEW.time;
        END LOOP;
    ELSIF NEW.commit_seq = 0 THEN
        -- A registration may be repeated. A restored row brings its heads along.
        EXECUTE format('INSERT INTO %1$I.heads (node, committer, seq, fence, time)
            SELECT $1, c, 0, 0, 0 FROM generate_series(0, 4) AS c
            WHERE NOT EXISTS (SELECT FROM %1$I.nodes WHERE node = $1) ON CONFLICT DO NOTHING', TG_TABLE_SCHEMA)
        USING NEW.node;
        NEW.commit_seq := -1;
    END IF;
    RETURN NEW;
END
$$;

CREATE OR REPLACE TRIGGER keep_heads BEFORE INSERT OR UPDATE OF fence, dead OR DELETE ON nodes
    FOR EACH ROW EXECUTE FUNCTION keep_heads();

-- No `session_replication_role` may turn fencing off.
ALTER TABLE nodes ENABLE ALWAYS TRIGGER keep_heads;
