"""Runs every snippet of the manual and of the README."""

import re
import sqlite3
import sys
from contextlib import closing
from datetime import timedelta
from types import ModuleType, SimpleNamespace

from operations import ROOT

from leasehold.testing import Engine


def snippets(page):
    return re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text(), re.DOTALL | re.MULTILINE)


def ask(question, on_token):
    for token in "Because", ".":
        on_token(token)
    return SimpleNamespace(text="Because.", tokens=2)


async def hold(order, key):
    return str(order.cents)


def test_the_manual(tmp_path, monkeypatch, capsys):
    work = ModuleType("work")
    work.bank = SimpleNamespace(hold=hold, pay=lambda hold, key: int(hold))
    work.prices, work.model = SimpleNamespace(fare=len, room=lambda _: 80), SimpleNamespace(ask=ask)
    monkeypatch.setitem(sys.modules, "work", work)
    monkeypatch.chdir(tmp_path)
    with Engine(db="leasehold.db") as engine:
        monkeypatch.setattr("leasehold.Client", lambda: engine.client)
        for file, table in ("leasehold.db", "users (name)"), ("shop.db", "seats (number)"):
            with closing(sqlite3.connect(file, timeout=60)) as connection:
                connection.execute(f"CREATE TABLE {table}")
        # The worker starts once the snippets that define tasks and handlers have run.
        page = snippets("docs/python.md")
        for snippet in (defining := [snippet for snippet in page if re.search(r"@worker|= Task", snippet)]):
            exec(snippet, vars(work))
        engine.start(work.worker)
        for snippet in (snippet for snippet in page if snippet not in defining):
            exec(snippet, vars(work))
        work.connection.close()
        assert "Because." in capsys.readouterr().out
        assert engine.client.submit("trip", "Rome").result() == [4, 80]
        assert engine.client.submit("book", 12).result() == 1
        engine.start(work.worker)
        work.test_a_large_refund_needs_two_votes(engine)
        engine.advance(timedelta(days=1))
        assert engine.client.get_schedule("billing:nightly")["schedule"]["counts"]["started"] >= 1


def test_the_readme(leasehold):
    (snippet,), work = snippets("sdks/python/README.md"), {}
    exec(snippet, work)
    leasehold.start(work["worker"])
    assert leasehold.client.submit(work["greet"], "Ann").result() == "Hello, Ann"
