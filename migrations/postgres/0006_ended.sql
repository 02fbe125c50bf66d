-- Ends the upgrade to format 2 with the index by time of completion.
--
-- The score of an ended execution is that time. It comes before the partition,
-- so that a commit appends to one page however many partitions it covers.
CREATE INDEX executions_ended ON executions_done (score, partition, id);
