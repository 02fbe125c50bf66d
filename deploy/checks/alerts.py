"""Runs Prometheus with the shipped rules against real servers: `cargo xtask nightly alerts`.

A cluster of two nodes has four incidents, and each must raise its alert. Another server has the same load without the
incidents, and a paused lane without a worker. It must raise nothing. The rules are unchanged, so this takes as long as
they wait: about six minutes.
"""

import itertools
import json
import os
import sys
import time
from urllib.parse import urlencode

from leasehold import Client, Schedule

from processes import ROOT, Processes, free_address, get_json, responds, wait_until
from work import mail, order, report, resize

MONITORING = ROOT / "docs/monitoring"
PATIENCE_SECONDS = 600

# Enough that both nodes almost always own some.
HUNG = 8

EXPECTED = {
    ("incidents", "LeaseholdAttemptsFail", "orders", "order"),
    ("incidents", "LeaseholdAttemptsFail", "mail", "mail"),
    ("incidents", "LeaseholdScheduleFailed", "reports", "report"),
    ("incidents", "LeaseholdRunOverdue", "images", "resize"),
}


class Prometheus:
    def __init__(self, processes: Processes, jobs: dict[str, list[str]]) -> None:
        scrapes = [{"job_name": job, "static_configs": [{"targets": nodes}]} for job, nodes in jobs.items()]
        config = {
            "global": {"scrape_interval": "10s", "evaluation_interval": "10s"},
            "rule_files": [str(MONITORING / "alerts.yml")],
            "scrape_configs": scrapes,
        }
        (processes.folder / "prometheus.yml").write_text(json.dumps(config))

        address = free_address()
        self.url = f"http://{address}"
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=series", f"--web.listen-address={address}"]
        processes.start("prometheus", ["prometheus", *options])
        wait_until("Prometheus is ready", lambda: responds(f"{self.url}/-/ready"))

    def query(self, expression: str) -> list[dict[str, str]]:
        """Returns the labels of each matching series."""
        response = get_json(f"{self.url}/api/v1/query?{urlencode({'query': expression})}")
        return [series["metric"] for series in response["data"]["result"]]

    def alerts(self, expression: str) -> set[tuple[str, ...]]:
        names = ("job", "alertname", "lane", "kind")
        return {tuple(labels.get(name, "") for name in names) for labels in self.query(expression)}


def start_cluster(processes: Processes) -> list[str]:
    settings = {
        "LEASEHOLD_STORE__KIND": "postgres",
        "LEASEHOLD_STORE__POSTGRES__URL": os.environ["LEASEHOLD_TEST_POSTGRES"],
        "LEASEHOLD_CLUSTER__LISTEN": "127.0.0.1:0",
        "LEASEHOLD_CLUSTER__SETTLE_MS": "1000",
    }
    return [processes.serve(name, **settings) for name in ("node-1", "node-2")]


def open_shop(processes: Processes, name: str, address: str) -> Client:
    """Starts a worker, and lets the server see how long `resize` usually takes."""
    url = f"http://{address}"
    processes.start(name, [sys.executable, "-m", "leasehold", "work:worker"], LEASEHOLD_URL=url)
    client = processes.enter_context(Client(url))
    for _ in range(5):
        client.submit(resize, False).result(timeout=120)
    return client


def submit_round(client: Client, number: int, *, has_incidents: bool) -> None:
    if number == 0:
        # Too rare for any rule that counts failures.
        client.put_schedule(Schedule("report", report, has_incidents, cron="@daily"))
        client.call("trigger_schedule", name="report")
        for _ in range(HUNG):
            client.submit(resize, has_incidents)

    client.submit(order, has_incidents)
    client.submit(resize, False)
    for index in range(8):
        client.submit(mail, has_incidents and index == 0)


def check_grafana(prometheus: Prometheus) -> None:
    """Every query must be valid, and the panels that are visible at first must have data."""
    for outer in json.loads((MONITORING / "grafana.json").read_text())["panels"]:
        for panel in outer.get("panels", [outer]):
            expression = panel["targets"][0]["expr"].replace("$__rate_interval", "1m")
            series = prometheus.query(expression.replace("$job", ".*").replace("$lane", ".*"))
            assert series or panel is not outer, f"the panel {panel['title']} is empty"


def main(processes: Processes) -> None:
    jobs = {"incidents": start_cluster(processes), "healthy": [processes.serve("healthy")]}
    troubled = open_shop(processes, "troubled-worker", jobs["incidents"][0])
    healthy = open_shop(processes, "healthy-worker", jobs["healthy"][0])
    healthy.call("set_lane_state", lane_id="paused", state="paused")
    healthy.submit("export", 1, lane="paused")
    prometheus = Prometheus(processes, jobs)

    started = time.monotonic()
    firing: set[tuple[str, ...]] = set()
    for number in itertools.count():
        submit_round(troubled, number, has_incidents=True)
        submit_round(healthy, number, has_incidents=False)
        elapsed = time.monotonic() - started
        before = firing
        firing = prometheus.alerts('ALERTS{alertstate="firing"}')
        for alert in sorted(firing - before):
            print(f"{elapsed:4.0f} s:", *alert, flush=True)
        if firing >= EXPECTED or elapsed > PATIENCE_SECONDS:
            break
        time.sleep(10 if number >= 3 else 0)

    fired = prometheus.alerts('max_over_time(ALERTS{alertstate="firing"}[1h])')
    assert fired == firing == EXPECTED, f"missing: {EXPECTED - firing}, unexpected: {fired - EXPECTED}"
    # No rule is even counting down, so a longer run would stay quiet too.
    pending = prometheus.alerts('ALERTS{job="healthy"}')
    assert not pending, f"about to fire: {pending}"
    assert prometheus.query('leasehold_findings{job="healthy", code="lane_paused"} == 1'), "the pause was not seen"

    all_hung = f'leasehold_findings{{code="run_overdue"}} == {HUNG}'
    wait_until("the hung runs of both nodes are counted", lambda: bool(prometheus.query(all_hung)))
    check_grafana(prometheus)
    print("All four incidents raised their alerts. The paused lane and the healthy load raised none.")


if __name__ == "__main__":
    with Processes() as owned:
        main(owned)
