"""Checks the manual's blocks that are no programs, and that each block has a test."""

import argparse
import json
import re
import shlex
import subprocess

import psycopg
import urllib3
from conftest import serve
from operations import ROOT
from test_docs import PAGES

from leasehold import Worker
from leasehold.testing import find_binary

# docs/internals/examples.md names the test of each.
ON_ANY_PAGE = "(python|ts|typescript)( no_run)?|rust(,no_run)?|sh|console|toml|jsonc?|sql|yaml|text"
ON_ONE_PAGE = {
    "docs/tutorial.md": r"(python|ts) \w+\.\w+|(sh|console) (python|typescript)",
    "docs/cluster.md": "nginx|haproxy",
    "docs/internals/extending.md": "rust,ignore",  # excerpts of the engine's source
    "docs/traces.md": "rust,ignore",  # needs the OpenTelemetry crates, which the workspace does not build
}

BLOCK = re.compile(r"^([ >]*(?:```|~~~)[^\n]*)\n(.*?)^[ >]*(?:```|~~~)", re.DOTALL | re.MULTILINE)
BLOCKS = [(page, *block) for page in PAGES for block in BLOCK.findall((ROOT / page).read_text())]


def blocks(language):
    found = [code for _, fence, code in BLOCKS if fence == f"```{language}"]
    assert found
    return found


def accepts(code, *command):
    ran = subprocess.run(command, input=code, text=True, capture_output=True)
    assert ran.returncode == 0, code + ran.stderr


def test_each_block_has_a_fence_that_a_test_reads():
    for page, fence, _ in BLOCKS:
        assert re.fullmatch(f"```({ON_ANY_PAGE}|{ON_ONE_PAGE.get(page, ON_ANY_PAGE)})", fence), page


def test_scripts_json_and_yaml_parse():
    for code in blocks("sh"):
        accepts(code, "bash", "-n")
    for code in blocks("json"):
        json.loads(code)
    accepts("---\n".join(blocks("yaml")), ROOT / "sdks/typescript/node_modules/.bin/prettier", "--parser=yaml")


def test_the_server_accepts_the_files_of_flows_and_schedules(leasehold):
    for code in blocks("jsonc"):
        command = ["schedule", "apply"] if '"schedules"' in code else ["flow", "submit"]
        accepts(code, find_binary(), *command, "-", "--url", leasehold.url)


def test_the_server_accepts_the_requests_of_scripts(leasehold):
    curl = argparse.ArgumentParser()
    for option in "-X", "-H", "-d":
        curl.add_argument(option)
    script = "".join(blocks("sh")).replace("\\\n", "")
    for line in re.finditer(r"^curl .*localhost:7420(/[^\s'\"]*).*", script, re.MULTILINE):
        given, _ = curl.parse_known_args(shlex.split(line[0], comments=True))
        method, headers = given.X or ("POST" if given.d else "GET"), dict([given.H.split(": ")] if given.H else [])
        response = urllib3.request(method, leasehold.url + line[1], body=given.d, headers=headers)
        assert response.status < 300, (line[0], response.data)


def test_the_feed_of_events_has_the_members_of_its_transcript(leasehold):
    (transcript,) = [code for code in blocks("console") if "/v1/events" in code]
    shown = [json.loads(line.replace(",…", "")) for line in re.findall("^data: (.*)", transcript, re.MULTILINE)]
    leasehold.stub("ping", lambda text: text)
    leasehold.start(Worker())
    leasehold.client.submit("ping", "a").result()
    path = re.search("localhost:7420(/[^']*)", transcript)[1]
    feed = urllib3.request("GET", leasehold.url + path, preload_content=False, timeout=60)
    items = (json.loads(line[6:]) for line in feed if line.startswith(b"data: "))
    checkpoint, event = next(items), next(item for item in items if item["item"] == "event")
    feed.close()
    assert shown == [
        {**checkpoint, "cursor": shown[0]["cursor"]},
        {**{name: event[name] for name in shown[1]}, "id": shown[1]["id"], "occurred_at": shown[1]["occurred_at"]},
    ]


def test_postgres_runs_the_statements(postgres, tmp_path):
    store = {"store__kind": "postgres", "store__postgres__url": postgres, "store__postgres__schema": "manual"}
    with serve(tmp_path, **store), psycopg.connect(postgres) as connection:
        connection.execute("CREATE TABLE carts (id text, fence bigint, items text)")
        for code in blocks("sql"):
            connection.execute(re.sub(r"\$\w+", "'1'", code).replace("leasehold.", "manual."))
        connection.rollback()
