"""The runner and the agents for the table in `tests/twins` of the repository."""
