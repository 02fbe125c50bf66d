"""Validates the deployment files, and runs their probes against a local server: `cargo xtask nightly deployment`."""

import os
import shutil
import subprocess
from pathlib import Path

import yaml

from processes import ROOT, Processes, wait_until

KUBERNETES = ROOT / "deploy/kubernetes.yaml"
COMPOSE = ROOT / "deploy/compose.yaml"
PROMETHEUS = ROOT / "deploy/prometheus.yml"

KUBERNETES_VERSIONS = ("1.30", "1.37")


def succeeds(command: list[str], **variables: str) -> bool:
    return subprocess.run(command, env=os.environ | variables, timeout=300, check=False).returncode == 0


def validate(folder: Path, file: Path, key: str, command: str) -> None:
    """The validator must accept the file, and reject it once `key` is misspelled."""
    copy = folder / file.name
    arguments = [word.format(copy) for word in command.split()]
    copy.write_text(file.read_text())
    assert succeeds(arguments, TOKEN="token", PASSWORD="password"), f"{file.name} is invalid"

    print(f"The next error is expected, because {key} is misspelled:", flush=True)
    copy.write_text(file.read_text().replace(f"{key}:", f"{key}x:", 1))
    assert not succeeds(arguments, TOKEN="token", PASSWORD="password"), f"`{command}` accepts an unknown key"


def check_schemas(folder: Path) -> None:
    for version in KUBERNETES_VERSIONS:
        validate(folder, KUBERNETES, "runAsNonRoot", f"kubernetes-validate --strict -k {version} {{}}")
    validate(folder, COMPOSE, "start_period", "docker-compose --file {} config --quiet")

    shutil.copy(ROOT / "docs/monitoring/alerts.yml", folder)
    (folder / "leasehold-token").write_text("token")
    validate(folder, PROMETHEUS, "names", "promtool check config {}")


def check_probes(processes: Processes) -> None:
    address = processes.serve("node", LEASEHOLD_HTTP__TOKEN="token")
    node = {"LEASEHOLD_HTTP__LISTEN": address.replace("127.0.0.1", "0.0.0.0"), "LEASEHOLD_HTTP__TOKEN": "token"}
    health_check = yaml.safe_load(COMPOSE.read_text())["services"]["node1"]["healthcheck"]["test"][1:]
    assert succeeds(health_check, **node), "the health check of Compose fails"

    create = ["leasehold", "api-key", "create", "workers", "--role", "worker"]
    key = subprocess.check_output(create, env=os.environ | node, text=True).strip()
    variables = {"LEASEHOLD_URL": f"http://{address}", "LEASEHOLD_TOKEN": key}
    objects = {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(KUBERNETES.read_text())}
    (worker,) = objects["Deployment", "leasehold-worker"]["spec"]["template"]["spec"]["containers"]
    assert {variable["name"] for variable in worker["env"]} == set(variables)

    probe = worker["startupProbe"]["exec"]["command"]
    assert not succeeds(probe, **variables), "the worker's probe passes without a worker"
    processes.start("worker", worker["command"], **variables)
    wait_until("the worker's probe passes", lambda: succeeds(probe, **variables))


if __name__ == "__main__":
    with Processes() as owned:
        check_schemas(owned.folder)
        check_probes(owned)
    print("The deployment files are valid, and their probes work.")
