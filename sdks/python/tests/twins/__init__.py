"""The runner and the agents for the table in `tests/agents` of the repository."""
