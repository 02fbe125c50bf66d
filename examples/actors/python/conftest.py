"""Kills a worker and its server at the worst moment."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from leasehold.testing import Engine

import mocks


class World:
    """A server on a file. It has the members of its present `Engine`."""

    def __init__(self):
        self.engine = Engine(db="store.db")

    def __getattr__(self, name):
        return getattr(self.engine, name)

    def crash(self, kind, nth=1):
        """Kills both once a handler of this kind has returned for the nth time, before that is stored."""
        command = [sys.executable, Path(__file__).with_name("doomed.py"), kind, str(nth)]
        environment = os.environ | {"LEASEHOLD_URL": self.url}
        assert subprocess.run(command, env=environment, timeout=120).returncode == -signal.SIGKILL
        self.engine.close()  # By SIGKILL too.
        self.engine = Engine(db="store.db")
        # This only spares the wait for the dead worker's leases.
        for found in self.client.call("search_executions", state="active")["items"]:
            self.client.call("revoke_lease", execution_id=found["id"])


@pytest.fixture
def world(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    mocks.down.clear()
    world = World()
    yield world
    world.close()
