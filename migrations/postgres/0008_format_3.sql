-- Ends the upgrade to format 3.

-- Executions that wait for anything, by time of creation. A search finds
-- claimed ones through their own index, so a claim writes no entry here.
CREATE INDEX executions_waiting ON executions (created_at, partition, id) WHERE queue <> 'active';

-- Retention deletes steadily. Only a vacuum lets new rows use that room.
ALTER TABLE executions_done SET (autovacuum_vacuum_threshold = 500, autovacuum_vacuum_scale_factor = 0.05);
ALTER TABLE blobs SET (autovacuum_vacuum_threshold = 500, autovacuum_vacuum_scale_factor = 0.05);
ALTER TABLE attempts SET (autovacuum_vacuum_threshold = 500, autovacuum_vacuum_scale_factor = 0.05);
ALTER TABLE idempotency SET (autovacuum_vacuum_threshold = 500, autovacuum_vacuum_scale_factor = 0.05);
ALTER TABLE events SET (autovacuum_vacuum_threshold = 500, autovacuum_vacuum_scale_factor = 0.05);
