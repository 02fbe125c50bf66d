"""Runs the peers of the codec on a real S3 server. `cargo xtask nightly s3` names SeaweedFS as LEASEHOLD_TEST_WEED."""

import json
import os
import socket
from contextlib import ExitStack, suppress

import pytest
import test_codec_peers as peers
from botocore.exceptions import BotoCoreError, ClientError
from codec_peer import s3_client
from conftest import PATIENCE, Program, eventually
from silent_proxy import silent_proxy

LOGIN = {"name": "test", "credentials": [{"accessKey": "test", "secretKey": "test-secret"}], "actions": ["Admin"]}


def free_ports(names):
    with ExitStack() as stack:
        return {name: stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for name in names}


@pytest.fixture(scope="module")
def s3_port(tmp_path_factory):
    home = tmp_path_factory.mktemp("weed")
    (home / "s3.json").write_text(json.dumps({"identities": [LOGIN]}))
    ports = free_ports(f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc"))
    command = [os.environ["LEASEHOLD_TEST_WEED"], "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-volume.max=32"]
    command += ["-master.telemetry=false", "-master.peers=none", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]
    command += ["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]
    command += [f"-{name}={port}" for name, port in ports.items()]
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        for name in "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE":
            patch.setenv(name, os.devnull)
        with Program(command, cwd=home) as server:
            client = s3_client(f"http://127.0.0.1:{ports['s3.port']}")

            def is_ready():
                assert server.process.poll() is None, "".join(server.seen)
                with suppress(BotoCoreError, ClientError):
                    return client.list_buckets()

            eventually(is_ready)
            client.create_bucket(Bucket="values")
            yield ports["s3.port"]


@pytest.fixture(scope="module")
def rig(tmp_path_factory, s3_port):
    with peers.started(tmp_path_factory.mktemp("codec"), f"http://127.0.0.1:{s3_port}") as rig:
        # A page has 1,000 objects, and these come before all names.
        for number in range(1001):
            rig.codec._store.put(f"-{number}", b"")
        yield rig


@peers.each_language
def test_each_kind_of_value_and_the_removal(rig, language):
    peers.test_large_values_pass_and_only_unused_objects_are_removed(rig, language)


def test_50_mib_pass_through_all_sdks(rig):
    peers.relay_through_all(rig, os.urandom(50 << 20))


def test_all_sdks_survive_requests_that_are_never_answered(tmp_path, s3_port):
    """All nine cases wait for the real retry at the same time."""
    large = "a" * 40_000
    with silent_proxy(s3_port) as proxy, peers.started(tmp_path, proxy.url) as rig:
        runs = []
        for language in peers.COMMANDS:
            # The download of a payload, the upload of a result, and the upload of a step's result.
            for method, kind, payload in ("GET", "relay", large), ("PUT", "relay", large), ("PUT", "grow", "a" * 40):
                run = rig.client.submit(kind, payload, lane=language, delay=3600)
                seen = proxy.ignore_next(method)
                run.promote()
                assert seen.wait(PATIENCE)
                runs.append(run)

        for run in runs:
            assert run.result(PATIENCE) == large
            assert run.status()["current_attempt_index"] == 0
        for language in "python", "typescript":  # The Rust peer has no log.
            rig.peers[language].line("has not responded for 60 s")
