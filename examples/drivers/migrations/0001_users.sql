-- The name is checked only at the commit, so a duplicate rolls back a transaction that has already submitted its task.
CREATE TABLE users (name text NOT NULL UNIQUE DEFERRABLE INITIALLY DEFERRED);
