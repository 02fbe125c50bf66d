-- Marks that all records have format 2.
PRAGMA user_version = 5;
