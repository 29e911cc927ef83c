"""The cluster of docs/guides/containers.md, with namespaces in place of containers."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from contextlib import closing, contextmanager, suppress
from unittest import mock

import boto3
import psutil
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.big.containers import project, read_compose_file
from tests.frontends.s3.conftest import NO_AWS
from tests.loopback import network_of
from tests.releases.capsas import until
from tests.walks.pages import ROOT, example

pytestmark = pytest.mark.big
HOSTS = ("store1", "store2", "store3")
START = example("the containers are started")
FILM = bytes(range(256)) * 5000
OPERATOR_UID = 1234


@pytest.fixture
def secrets(tmp_path):
    """The guide's secrets in a copy of `packages`. Only their owner, who is no user of an image, can read them."""
    folder = shutil.copytree(ROOT / "packages", tmp_path / "packages", ignore=shutil.ignore_patterns("secrets"))
    folder = folder / "container" / "cluster"
    subprocess.run(["sh", "-ec", example("secrets of the containers")], cwd=folder, check=True, capture_output=True)
    for file in (folder / "secrets").iterdir():
        os.chown(file, OPERATOR_UID, OPERATOR_UID)
        file.chmod(0o600)
    return folder / "secrets"


@pytest.fixture
def cluster(tmp_path, secrets):
    with project(secrets.parent / "compose.yaml", tmp_path / "engine") as made, mock.patch.dict(os.environ, NO_AWS):
        yield made


@contextmanager
def client(cluster, secrets):
    """Yield a client of the load balancer that has the first access key, and repeats no request."""
    key_id, secret = (secrets / "access-key").read_text().split()
    s3 = boto3.client(
        "s3",
        "us-east-1",
        endpoint_url="https://localhost",
        verify=str(secrets / "front.crt"),
        aws_access_key_id=key_id,
        aws_secret_access_key=secret,
        config=Config(retries={"total_max_attempts": 1}),
    )
    # No port is published, so the client connects from within the network namespace of the load balancer.
    with network_of(cluster.containers["balancer"].sandbox.pid), closing(s3):
        yield s3


def wait_for_balancer(cluster, *hosts):
    """Wait until HAProxy sends its requests to exactly these hosts, in turn."""

    def has_reached_them():
        status = subprocess.run(probe, capture_output=True, text=True, check=False).stdout
        answers = re.findall(r"\] (\S+) \d+ (\d+) .* GET /readyz", cluster.log("balancer")[begin:])
        return status == "200" and sorted(answers[-2 * len(hosts) :]) == sorted([(host, "200") for host in hosts] * 2)

    begin = len(cluster.log("balancer"))
    url = f"https://{cluster.containers['balancer'].address}/readyz"
    probe = ["curl", "-sk", "--noproxy", "*", "-o", os.devnull, "-w", "%{http_code}", url]
    until(has_reached_them, f"the load balancer to use {hosts}")


def store(cluster, secrets):
    wait_for_balancer(cluster, *HOSTS)
    with client(cluster, secrets) as s3:
        s3.create_bucket(Bucket="films")
        s3.put_object(Bucket="films", Key="one", Body=FILM)


def assert_readable(cluster, secrets, *hosts):
    wait_for_balancer(cluster, *hosts)
    with client(cluster, secrets) as s3:
        for _ in hosts:
            assert s3.get_object(Bucket="films", Key="one")["Body"].read() == FILM


def assert_refused(cluster, secrets, status):
    with client(cluster, secrets) as s3:
        for _ in HOSTS:
            with pytest.raises(ClientError) as refusal:
                s3.get_object(Bucket="films", Key="one")
            assert refusal.value.response["ResponseMetadata"]["HTTPStatusCode"] == status


def describe_files(cluster):
    """Return the inode and the change time of each file in the volumes."""
    files = (file for name in ("common", *HOSTS) for file in cluster.volume(name).rglob("*"))
    return {file: (file.lstat().st_ino, file.lstat().st_ctime_ns) for file in files}


def identities(cluster):
    """Return the home.json of each host that has a data directory."""
    files = {name: cluster.volume(name) / "node" / "home.json" for name in HOSTS}
    return {name: json.loads(file.read_text()) for name, file in files.items() if file.exists()}


def lose(cluster, *volumes):
    cluster.stop()
    for name in volumes:
        shutil.rmtree(cluster.volume(name))


def test_a_second_start_changes_nothing_and_serves_the_files_at_new_addresses(cluster, secrets):
    cluster.type(START)
    store(cluster, secrets)
    cluster.type(START)
    for name in (*HOSTS, "balancer"):
        assert cluster.containers[name].processes()[-1].uids().effective != 0
    assert cluster.stop(*HOSTS) == [0, 0, 0]
    cluster.stop()

    with (cluster.volume("store1") / "node" / "capsa.toml").open("a") as settings:
        settings.write("bin_days = 7\n")
    before = describe_files(cluster)
    assert cluster.start("setup").sandbox.wait() == 0
    assert describe_files(cluster) == before

    cluster.type(START)
    assert_readable(cluster, secrets, *HOSTS)
    assert not [name for name in HOSTS if "older copy" in cluster.log(name) or "Traceback" in cluster.log(name)]


def test_the_load_balancer_follows_hosts_that_start_late_or_get_new_addresses(cluster, secrets):
    assert cluster.up("balancer") == 0
    until(lambda: "Loading success" in cluster.log("balancer"), "HAProxy")
    cluster.type(START)
    store(cluster, secrets)
    cluster.stop(*HOSTS)
    cluster.type(START)
    assert_readable(cluster, secrets, *HOSTS)


def test_the_first_start_needs_two_hosts_but_not_the_third(cluster, secrets):
    assert cluster.up("store2") == 0
    until(lambda: "4750" in cluster.log("store2"), "store2")
    with pytest.raises(AssertionError, match="no quorum"):
        cluster.type("docker compose exec store2 capsa ls")
    assert cluster.up("store3", "balancer") == 0
    wait_for_balancer(cluster, "store2", "store3")
    with client(cluster, secrets) as s3:
        s3.create_bucket(Bucket="films")
        s3.put_object(Bucket="films", Key="one", Body=FILM)
    cluster.type(START)
    assert_readable(cluster, secrets, *HOSTS)


def test_no_secret_is_in_arguments_the_environment_or_a_log(cluster, secrets):
    visible = set()

    def look():
        for container in cluster.containers.values():
            for process in container.processes():
                with suppress(psutil.Error):
                    visible.update([*process.cmdline(), *process.environ().values()])

    cluster.start("setup")
    until(lambda: look() or not cluster.is_running("setup"), "the first start")
    cluster.type(START)
    store(cluster, secrets)
    look()
    kit = cluster.type(example("the recovery words of the containers"))
    words = re.findall(r"\b\d+  ([a-z]+)\b", kit.partition("RECOVERY WORDS")[2].partition("If ")[0])
    assert len(words) == 24

    text = " ".join([*visible, *map(cluster.log, cluster.services)])
    assert "--advertise" in visible
    assert (secrets / "access-key").read_text().split()[1] not in text
    assert "PRIVATE KEY" not in text
    assert not re.search(r"[\W\d]+".join(words[:3]), text)


def test_a_removed_key_neither_blocks_a_start_nor_returns(cluster, secrets):
    cluster.type(START)
    store(cluster, secrets)
    cluster.type("docker compose exec store2 capsa access remove first")
    cluster.stop()
    cluster.type(START)
    wait_for_balancer(cluster, *HOSTS)
    assert_refused(cluster, secrets, 403)


def test_a_first_start_that_fails_or_is_killed_is_completed_by_the_next(cluster, secrets):
    key = (secrets / "access-key").read_text()
    secret = key.split()[1]
    # Without the id, no first start can finish before it is killed.
    (secrets / "access-key").write_text(secret)
    staged = cluster.volume("store2") / "node.new" / "home.json"
    setup = cluster.start("setup")
    until(staged.exists, "the second host")
    setup.kill()

    assert cluster.up() != 0
    assert "access add" in cluster.log("setup") and secret not in cluster.log("setup")
    assert not identities(cluster)

    (secrets / "access-key").write_text(key)
    assert cluster.start("setup").sandbox.wait() == 0
    founded = identities(cluster)
    # This is what a kill between two renamings leaves.
    (cluster.volume("store2") / "node").rename(staged.parent)
    cluster.type(START)
    assert identities(cluster) == founded
    store(cluster, secrets)
    assert_readable(cluster, secrets, *HOSTS)


def test_the_host_of_a_lost_volume_stays_down_until_it_is_replaced(cluster, secrets):
    cluster.type(START)
    store(cluster, secrets)
    lose(cluster, "store1", "common")
    assert cluster.up() == 0
    assert "The data directory of store1 is lost." in cluster.log("setup")
    assert cluster.containers["store1"].sandbox.wait() == 10
    assert_readable(cluster, secrets, "store2", "store3")

    cluster.type(example("a container's volume is replaced"))
    assert_readable(cluster, secrets, *HOSTS)
    cluster.stop("store2")
    assert_readable(cluster, secrets, "store1", "store3")


def test_a_start_after_the_loss_of_some_volumes_creates_no_second_network(cluster, secrets):
    cluster.type(START)
    store(cluster, secrets)
    survivor = identities(cluster)["store3"]
    lose(cluster, "store1", "store2", "common")
    assert cluster.up() == 0
    assert identities(cluster) == {"store3": survivor}
    until(lambda: "Loading success" in cluster.log("balancer") and cluster.log("store3").count("4750") > 1, "store3")
    assert_refused(cluster, secrets, 503)
    with pytest.raises(AssertionError, match="no quorum"):
        cluster.type("docker compose exec store3 capsa ls")

    cluster.stop()
    cluster.type("docker compose run --rm -T store1 init --no-passphrase")
    assert cluster.up() != 0
    assert "different networks" in cluster.log("setup")

    lose(cluster, *HOSTS)
    assert cluster.up() == 0
    assert not identities(cluster)


def test_compose_accepts_the_network_of_four_friends():
    model = read_compose_file(ROOT / "packages" / "container" / "compose.yaml")
    assert set(model["services"]) == {"homes", "ann", "ben", "eve", "tom"}
