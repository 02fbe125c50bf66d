"""The pytest fixture `leasehold`."""

import sys
from collections.abc import Iterator

import pytest

from .testing import Engine

_DATABASE_FIXTURES = {"db", "transactional_db", "live_server"}


@pytest.fixture
def leasehold(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    """A server of its own for this test, whose clock skips. Clients without an address reach it too.

    Under pytest-django it is a `leasehold.django.testing.Engine`.
    """
    if _is_django_test(request):
        from .django import testing

        # The database must be set up before the handlers start, and be torn down after their end.
        if request.node.get_closest_marker("django_db") or _DATABASE_FIXTURES & {*request.fixturenames}:
            request.getfixturevalue("db")
        with testing.Engine() as kit:
            yield kit
    else:
        with Engine() as engine:
            monkeypatch.setenv("LEASEHOLD_URL", engine.url)
            yield engine


def _is_django_test(request: pytest.FixtureRequest) -> bool:
    has_plugin = any(map(request.config.pluginmanager.has_plugin, ("django", "pytest_django.plugin")))
    return has_plugin and "django.apps" in sys.modules and sys.modules["django.apps"].apps.ready
