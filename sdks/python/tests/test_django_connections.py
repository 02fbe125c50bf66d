"""The app observes SQLite connections. A project that never enqueues must not notice."""

import subprocess
import sys

import pytest
from conftest import PATIENCE

PROJECT = """
import copy, django
from django.conf import settings
from django.db import connection, connections, transaction

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}
settings.configure(INSTALLED_APPS=["leasehold.django"], DATABASES={"default": database})
django.setup()
connection.cursor().execute("CREATE TABLE t (n)")

%s

connection.close()
assert connection.cursor().execute("SELECT n FROM t").fetchall() == [(1,)]
"""

CLOSED_BY_HOOK = """
with transaction.atomic():
    connection.cursor().execute("INSERT INTO t VALUES (1)")
    transaction.on_commit(connection.close)
"""

COPIED = """
other = copy.copy(connections["default"])
other.connect()
other.set_autocommit(False)
assert connection.get_autocommit()
other.cursor().execute("INSERT INTO t VALUES (1)")
other.commit()
"""


@pytest.mark.parametrize("code", [CLOSED_BY_HOOK, COPIED], ids=["closed by a hook", "copied"])
def test_a_connection_commits_as_without_the_app(tmp_path, code):
    subprocess.run([sys.executable, "-c", PROJECT % code], cwd=tmp_path, check=True, timeout=PATIENCE)
