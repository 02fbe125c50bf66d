"""The pytest fixture `leasehold`."""

from collections.abc import Iterator

import pytest

from .testing import Engine


@pytest.fixture
def leasehold(monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    """A server of its own for this test, whose clock skips. Clients without an address reach it too."""
    with Engine() as engine:
        monkeypatch.setenv("LEASEHOLD_URL", engine.url)
        yield engine
