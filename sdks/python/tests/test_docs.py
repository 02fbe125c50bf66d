"""Checks the types of the manual's Python examples, and runs them. docs/internals/examples.md has the rules."""

import importlib
import io
import re
import signal
import subprocess
import symtable
import sys
from functools import partial
from types import SimpleNamespace

import pytest
from operations import ROOT

from leasehold import AsyncClient, Worker
from leasehold.testing import Engine

BLOCK = re.compile(r"^```python( no_run)?\n(.*?)^```", re.DOTALL | re.MULTILINE)
PATIENCE = 180
PLACES = "README.md", "sdks/*/README.md", "examples/drivers/README.md", "examples/sentry/README.md", "docs/**/*.md"
PAGES = sorted(str(path.relative_to(ROOT)) for place in PLACES for path in ROOT.glob(place))

# examples/tutorial.py, test_agents.py and test_django.py run these.
ELSEWHERE = {"docs/tutorial.md", "docs/agents.md", "docs/django.md"}


def snippets(page):
    return [code for _, code in BLOCK.findall((ROOT / page).read_text())]


def pages():
    return [page for page in PAGES if page not in ELSEWHERE and snippets(page)]


def write_package(page, folder):
    """Makes a module of each block, with the page's line numbers. Returns their package, and those that run."""
    text, package = (ROOT / page).read_text(), folder / re.sub(r"\W", "_", str(page))
    package.mkdir()
    (package / "__init__.py").write_text("from leasehold.testing import Engine\n\nengine: Engine\n")
    running, files, homes, running_homes = [], [], {}, {}
    for block in BLOCK.finditer(text):
        (no_run, code), before = block.groups(), text[: block.start(2)]
        line, file = before.count("\n"), re.match(r"# (\w+)\.py\b", code)
        module = file[1] if file else f"line_{line}"
        symbols = symtable.symtable("\n" * line + code, str(page), "exec").get_symbols()
        own = {symbol.get_name() for symbol in symbols if symbol.is_assigned() or symbol.is_imported()}
        visible = {} if file else homes if no_run else running_homes
        if before.rfind("<!--") > before.rfind("-->"):
            visible = visible | {"engine": ""}
        borrowed = sorted(visible.keys() & set(re.findall(r"\w+", code)) - own)
        for name in files:
            code = re.sub(rf"^from {name} import", f"from .{name} import", code, flags=re.MULTILINE)
        with (package / f"{module}.py").open("x") as source:
            source.write("; ".join(f"from .{visible[name]} import {name}" for name in borrowed) + "\n" * line + code)
        files.append(module)
        homes |= dict.fromkeys(own, module)
        if not no_run:
            running_homes |= dict.fromkeys(own, module)
            running.append(module)
    return package.name, running


def type_errors(pages, folder, cache=ROOT / "sdks/python/.mypy_cache/manual"):
    packages = [write_package(page, folder)[0] for page in pages]
    options = ["--config-file=", "--check-untyped-defs", "--no-error-summary", f"--cache-dir={cache}"]
    mypy = subprocess.run([sys.executable, "-m", "mypy", *options, *packages], cwd=folder, capture_output=True)
    return (mypy.stdout + mypy.stderr).decode()


def restart(engine, worker, started):
    """Runs the worker with all that the page has given it so far."""
    size = len(worker._handlers) + sum(map(len, worker._schedules.values()))
    version, old = (size, len(worker._middleware)), started.get(worker)
    if not size or (old and old.version == version):
        return
    if old:
        _, service, thread = old.running
        service.stop(at_once=True)
        thread.join()
        engine._running.remove(old.running)
    engine.start(worker)
    started[worker] = SimpleNamespace(version=version, running=engine._running[-1])


@pytest.fixture
def run_page(tmp_path, monkeypatch):
    output, plain_print, plain_init = [], print, AsyncClient.__init__

    def record(*values, file=None, **options):
        """Keeps a line whole, also if a handler's thread prints meanwhile."""
        plain_print(*values, file=file, **options)
        plain_print(*values, file=(text := io.StringIO()), **options)
        output.append(text.getvalue())

    def run(page):
        def skipping_time(client, *arguments, **options):
            plain_init(client, *arguments, **options)
            client._skip_time = partial(engine._skip_to_end, client)

        (package, modules), started = write_package(page, tmp_path), {}
        code = "".join(snippets(page))
        monkeypatch.syspath_prepend(tmp_path)
        with Engine(db="leasehold.db" if "leasehold.db" in code else None) as engine:
            monkeypatch.setenv("LEASEHOLD_URL", engine.url)
            monkeypatch.setattr(AsyncClient, "__init__", skipping_time)
            importlib.import_module(package).engine = engine
            for module in modules:
                for name, value in vars(importlib.import_module(f"{package}.{module}")).items():
                    if isinstance(value, Worker):
                        restart(engine, value, started)
                    elif name.startswith("test_"):
                        with Engine() as own:
                            value(own)
                engine.advance()
        lines = "".join(output).splitlines()
        for shown in sorted(re.findall(r"# prints: (.*)", code), key=lambda shown: "…" in shown):
            fits = re.compile(".*".join(map(re.escape, shown.split("…")))).fullmatch
            assert any(map(fits, lines)), f"{page} does not print {shown!r}; the other lines are {lines}"
            lines.remove(next(filter(fits, lines)))

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("builtins.print", record)
    previous = signal.signal(signal.SIGALRM, lambda *_: pytest.fail("the example does not end"))
    signal.alarm(PATIENCE)
    yield run
    signal.alarm(0)
    signal.signal(signal.SIGALRM, previous)


@pytest.mark.parametrize("page", pages())
def test_a_page_runs_and_prints_what_it_says(page, run_page):
    run_page(page)


def test_a_wrong_result_fails_its_page(run_page, tmp_path):
    (page := tmp_path / "wrong.md").write_text("```python\nn = 1\n```\n```python\nprint(n)  # prints: 2\n```\n")
    with pytest.raises(AssertionError, match=r"does not print '2'; the other lines are \['1'\]"):
        run_page(page)


def test_only_a_planted_example_has_wrong_types(tmp_path):
    (page := tmp_path / "wrong.md").write_text("```python\nimport leasehold\nleasehold.Client().planted()\n```\n")
    errors = type_errors([*pages(), page], tmp_path)
    assert re.fullmatch(r'.*:3: error: "Client" has no attribute "planted".*\n', errors), errors
