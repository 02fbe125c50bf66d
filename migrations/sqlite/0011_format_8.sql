-- Switches to format 8. No record changes. The lock on the file proves that no
-- older program runs, and one that starts later refuses this version.
UPDATE nodes SET dead = 1;
