"""A cluster that is run by its guide gives busy S3 clients a right answer or an error, and grows with its hosts."""

from __future__ import annotations

import math
import os
import time
from contextlib import contextmanager
from dataclasses import replace

import pytest

from capsa.testing.linearizability import Answer
from tests.big.applications import LongUpload, append_to_delta_table, docker_registry, push_and_pull_image
from tests.big.histories import Kind, Outcome, Read, Write, find_violations
from tests.big.registers import Registers
from tests.big.s3_clients import BUCKET, Workload, working
from tests.big.storage_cluster import BALANCER, storage_cluster
from tests.releases.capsas import PREVIOUS, released, until
from tests.walks.pages import example

pytestmark = pytest.mark.big

MIB = 1024 * 1024
DISK_SIZE = 400 * MIB
OBJECT_SIZE = 4 * MIB
GROWTH_MIN = 1.7
FULL_SECONDS = 60
"""A cluster counts as full once it has refused all writes for this long."""


@pytest.fixture
def cluster(tmp_path):
    with storage_cluster(tmp_path) as made:
        yield made


@pytest.fixture
def settings():
    guide = example("settings of a cluster")
    assert "consistency" not in guide
    return guide


def serve(cluster):
    """Put HAProxy in front of the hosts, and return a shared key for a new bucket."""
    cluster.balance()
    key = cluster.add_key("store1", "--shared")
    cluster.client(BALANCER, key).s3.create_bucket(Bucket=BUCKET)
    return key


def audit(cluster, key):
    """Read everything on every host, and check the whole history."""
    for name in cluster.hosts:
        cluster.client(name, key).audit()
    check(cluster.record.history)


def check(history):
    assert find_violations(history) == []
    # A failed deletion excuses the absence of its key for ever. Most objects must have no such excuse.
    writes = [one for one in history if isinstance(one, Write)]
    as_if_lost = [replace(one, value=None) for one in history if isinstance(one, Read) and one.final and one.value]
    assert len(find_violations([*writes, *as_if_lost])) > len(as_if_lost) / 2


@contextmanager
def busy_clients(cluster, key):
    """Keep clients working through the load balancer, and directly at store3. Yield the main workload."""
    main = Workload("main/")
    # The direct writes have their own keys, since each of their many failures weakens the check of its key.
    direct = Workload("direct/")
    jobs = [
        *[(BALANCER, main.write_or_read)] * 4,
        (BALANCER, direct.read),
        ("store3", main.read),
        ("store3", direct.write_or_read),
    ]
    with working([(cluster.client(endpoint, key), step) for endpoint, step in jobs]):
        main.advance()
        yield main


def test_a_rolling_restart_fails_no_operation(cluster, settings):
    cluster.found(settings)
    key = serve(cluster)
    workload = Workload("main/")
    with working([(cluster.client(BALANCER, key), workload.write_or_read) for _ in range(6)]):
        workload.advance()
        for name in cluster.hosts:
            cluster.restart(name)
        workload.advance()
    assert cluster.record.failures == []
    audit(cluster, key)


@contextmanager
def rivals(cluster, key):
    """Keep rivals for a few names working through the load balancer, and directly at store3. Yield their histories."""
    registers = Registers()
    endpoints = (BALANCER, BALANCER, BALANCER, BALANCER, "store3")
    with working([(cluster.client(endpoint, key, repeats=False), registers.step) for endpoint in endpoints]):
        registers.advance()
        yield registers


@pytest.mark.parametrize("consistency", ["", 'consistency = "quorum"\n'], ids=["by default", "with the setting"])
def test_a_rolling_upgrade_loses_nothing_and_ends_with_atomic_writes(cluster, settings, consistency):
    cluster.found(settings + consistency, release=released(PREVIOUS).environment)
    key = serve(cluster)
    with busy_clients(cluster, key) as workload:
        for name in cluster.hosts:
            cluster.upgrade(name)
            workload.advance()
            is_told = "in release 0.6.0" in str(cluster.hosts["store1"].run("doctor")[1])
            assert is_told == (name != "store3")
    for name in cluster.hosts:
        cluster.client(name, key).audit()
    # Without the setting, the hosts of the previous release may give stale answers.
    assert [one for one in find_violations(cluster.record.history) if consistency or one.read.final] == []
    with rivals(cluster, key) as registers:
        registers.advance(200)
    assert registers.find_wrong_answers() == []


def test_any_host_answers_any_request_rightly(cluster, settings, tmp_path):
    cluster.found(settings)
    key = serve(cluster)
    with rivals(cluster, key) as registers:
        cluster.hosts["store2"].down()
        registers.advance()
        cluster.hosts["store2"].up()
        cluster.wait_until_ready("store2")

        with cluster.cut_off("store1"):
            until(lambda: cluster.readiness("store1") == 503, "the cut-off host to be unready")
            registers.advance()
        cluster.wait_until_ready("store1")

        uploads = [LongUpload(cluster.client(BALANCER, key), f"long/{number}") for number in range(5)]
        for name in cluster.hosts:
            for upload in uploads:
                upload.add_part()
            cluster.restart(name)
            registers.advance()

        cluster.hosts["store1"].down()
        registers.advance()
        cluster.add("store4", settings, replaces="store1")
        cluster.balance()
        registers.advance()
    for host in cluster.hosts:
        assert all(registers.read(cluster.client(host, key), name) for name in registers.histories)
    assert registers.find_wrong_answers() == []
    assert registers.answers[Answer.REFUSED] > 0

    for upload in uploads:
        upload.add_part()
        upload.complete_and_check()
    assert append_to_delta_table(cluster.environment(key), commits=12) == list(range(25))
    with docker_registry(cluster.environment(key), tmp_path):
        push_and_pull_image()


def test_no_answer_is_wrong_through_a_kill_a_partition_and_a_replacement(cluster, settings):
    cluster.found(settings)
    key = serve(cluster)
    with busy_clients(cluster, key) as workload:
        cluster.hosts["store2"].down()
        workload.advance()
        cluster.hosts["store2"].up()
        cluster.wait_until_ready("store2")
        workload.advance()

        with cluster.cut_off("store3"):
            cut_at = time.monotonic()
            until(lambda: cluster.readiness("store3") == 503, "the cut-off host to be unready")
            try_every_operation(cluster.client("store3", key))
            workload.advance()
            healed_at = time.monotonic()
        cluster.wait_until_ready("store3")
        workload.advance()

        cluster.hosts["store1"].down()
        workload.advance()
        cluster.add("store4", settings, replaces="store1")
        cluster.balance()
        workload.advance()
    during_cut = [one for one in cluster.record.history if cut_at < one.began and one.ended < healed_at]
    answered = [one for one in during_cut if not isinstance(one, Write) or one.outcome is not Outcome.FAILED]
    assert {one.endpoint for one in answered} == {BALANCER}
    refused = [one for one in cluster.record.failures if cut_at < one.began and one.ended < healed_at]
    assert {one.code for one in refused if one.endpoint == "store3"} == {"503"}
    audit(cluster, key)

    # The replacement is a full member: with one other host, it forms a majority.
    cluster.hosts["store4"].ask("wait", "--timeout", "100s")
    cluster.hosts.pop("store2").down()
    audit(cluster, key)


def try_every_operation(client):
    client.put("direct/probe", b"probe")
    client.delete("direct/probe")
    client.get("direct/probe")
    client.head("direct/probe")
    client.list("main/")


def test_without_quorum_the_checker_finds_a_stale_read_on_the_cut_off_host(cluster, settings):
    cluster.found(settings + 'consistency = "eventual"\n')
    with busy_clients(cluster, serve(cluster)) as workload, cluster.cut_off("store3"):
        workload.advance(100)
    found = {(violation.kind, violation.read.endpoint) for violation in find_violations(cluster.record.history)}
    assert (Kind.STALE_READ, "store3") in found


def test_three_added_hosts_let_a_full_cluster_hold_much_more(cluster, settings):
    cluster.found(settings, disk_size=DISK_SIZE)
    key = serve(cluster)
    client = cluster.client(BALANCER, key)
    in_three_hosts = fill(client)
    assert in_three_hosts * OBJECT_SIZE > 0.8 * DISK_SIZE, "the hosts refuse writes long before they are full"
    # A host answers 507 if it is full itself, and 503 if no other host has space for a copy.
    assert {failure.code for failure in cluster.record.failures} <= {"503", "507"}

    for name in ("store4", "store5", "store6"):
        cluster.add(name, settings, disk_size=DISK_SIZE)
        cluster.wait_until_ready(name)
    cluster.balance()
    # Writing stops at the goal, because a full cluster accepts its last objects with only two copies.
    more = math.ceil(GROWTH_MIN * in_three_hosts) - in_three_hosts
    assert fill(client, objects_max=more) == more

    for host in cluster.hosts.values():
        host.ask("wait", "--timeout", "100s")
    # With three copies, every object survives the loss of two hosts, and four hosts are still a majority.
    for name in ("store1", "store4"):
        cluster.hosts.pop(name).down()
    cluster.client("store6", key).audit()
    check(cluster.record.history)


def fill(client, objects_max=math.inf):
    """Store objects until the cluster is full, or until there are so many more; return their number."""
    stored = 0
    last_success = time.monotonic()
    while stored < objects_max and time.monotonic() < last_success + FULL_SECONDS:
        if client.put(os.urandom(8).hex(), os.urandom(OBJECT_SIZE)):
            stored += 1
            last_success = time.monotonic()
    return stored
