"""A node whose store is in a bucket of a real Garage, and of a real SeaweedFS."""

from __future__ import annotations

import filecmp
import random
import shutil
import subprocess

import pytest

from benchmarks.buckets.servers import BUCKET, KEY_ID, SECRET, SERVERS, obtain, serving
from capsa.frontends.cli.demo.processes import command, run, run_well
from tests.big.members import members
from tests.loopback import loopback_alone

pytestmark = pytest.mark.big

MB = 10**6
NAMES = ("ann", "ben")


@pytest.fixture(params=SERVERS)
def server(request, room, monkeypatch):
    program = obtain(request.param)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with loopback_alone(), serving(program, room / "server") as running:
        yield running


@pytest.fixture
def options(server, room):
    (room / "key").write_text(f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
    where = ("--store", f"s3://{BUCKET}/our café/", "--store-endpoint", server.endpoint)
    return (*where, "--store-credentials", str(room / "key"), "--capacity", "1TB")


@pytest.fixture
def network(server, room):
    """Ann and Ben, with one copy at each other's, and the home `cloud`; the words of each lie beside the homes."""
    with members(room, 'http = "off"\n') as network:
        for name in (*NAMES, "cloud"):
            if name == "ann":
                made = network.ask(name, "init", "--name", name, "--copies", "1")
            else:
                made = network.ask(name, "join", "--name", name, network.ask("ann", "invite")["invite"])
            (room / f"{name}.words").write_text(made["phrase"])
            if name != "cloud":
                network.start(name, "--capacity", "100GB")
        network.meet()
        yield network


def make_files(folder, sizes):
    folder.mkdir(parents=True)
    rng = random.Random(str(folder.parts[-2:]))
    for number, size in enumerate(sizes):
        with (folder / str(number)).open("wb") as file:
            file.writelines(rng.randbytes(min(MB, size - done)) for done in range(0, size, MB))
    return str(folder)


def recover(network, room, name, *more, via):
    card = network.ask(via, "card")["card"]
    network.ask(name, "recover", "--phrase-file", str(room / f"{name}.words"), *more, card)


def check_back(network, room, name, *more):
    folders = sorted((room / "files" / name).iterdir())
    assert folders
    for folder in folders:
        network.ask(name, "get", "-r", folder.name, "-o", str(back := room / "back"), *more)
        assert all(filecmp.cmp(file, back / folder.name / file.name, shallow=False) for file in folder.iterdir())
        shutil.rmtree(back)


def objects(server):
    pages = server.client().get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
    return {one["Key"]: one["Size"] for page in pages for one in page.get("Contents", ())}


def test_five_gigabytes_come_back_after_a_kill_a_wipe_and_the_loss_of_both_members(network, options, room):
    files = room / "files"
    for name in NAMES:
        network.ask(name, "put", "-r", make_files(files / name / "old", [200 * MB, *range(0, 100_000, 200)]))
    network.start("cloud", *options)
    network.meet()
    for name in NAMES:
        network.ask(name, "copies", "2")
        network.ask(name, "put", "-r", make_files(files / name / "new", [1000 * MB, *[5 * MB] * 100]))
        network.ask(name, "wait")

    # Killed in a put. All that it had confirmed must be there without its spool, and without any other node.
    confirmed = network.stored("cloud")
    caps = {name: network.ask(name, "share", "new/0")["cap"] for name in NAMES}
    last = make_files(files / "ann" / "last", [1600 * MB])
    with subprocess.Popen(command(network.root("ann"), "put", "-r", last), stdout=subprocess.DEVNULL) as put:
        network.wait("cloud", "status", lambda told: told["bytes"] > confirmed + 100 * MB)
        assert put.poll() is None
        network.nodes.pop("cloud").kill()
    for name in NAMES:
        network.stop(name)
    shutil.rmtree(network.root("cloud") / "store")
    network.start("cloud")
    status = network.ask("cloud", "status")
    assert status["bytes"] >= confirmed and not status["damaged"]
    for name, cap in caps.items():
        run_well(network.root("cloud"), "get", "-", "-o", str(room / "one"), stdin=cap.encode(), timeout=600)
        assert filecmp.cmp(room / "one", files / name / "new" / "0", shallow=False)
        (room / "one").unlink()

    for name in NAMES:
        network.start(name)
    network.meet()
    network.ask("ann", "wait")
    assert network.stored("cloud") > 5000 * MB
    assert sum(file.stat().st_size for file in (network.root("cloud") / "store").rglob("*")) < 100 * MB
    network.nodes.pop("cloud").kill()
    shutil.rmtree(network.root("cloud") / "store")
    for name in NAMES:
        network.lose(name)
    network.start("cloud")
    assert network.ask("cloud", "status")["bucket"]["downloaded_bytes"] < 10 * MB
    for name in NAMES:
        recover(network, room, name, via="cloud")
        check_back(network, room, name)


def test_damage_is_repaired_a_second_node_refused_and_a_successor_takes_over(network, server, options, room):
    client = server.client()
    for number in range(1100):  # ours are on the second page
        client.put_object(Bucket=BUCKET, Key=f"our café/segments/+{number}", Body=b"x")
    network.start("cloud", *options)
    network.meet()
    for name in ("ann", "cloud"):
        network.ask(name, "copies", "2")
        network.ask(name, "put", "-r", make_files(room / "files" / name / "some", [40 * MB, 1000]))
    stored = network.stored("cloud")

    deleted, changed, *_ = (name for name, size in objects(server).items() if size > 10 * MB)
    client.delete_object(Bucket=BUCKET, Key=deleted)
    client.put_object(Bucket=BUCKET, Key=changed, Body=b"something else")
    uploaded = network.ask("cloud", "status")["bucket"]["uploaded_bytes"]
    network.restart("cloud")
    network.wait(
        "cloud",
        "status",
        lambda told: (
            told["bucket"]["uploaded_bytes"] > uploaded + 20 * MB
            and not told["damaged"]
            and not told["bucket"]["spool_bytes"]
        ),
    )
    assert network.stored("cloud") == stored

    shutil.copytree(network.root("cloud"), room / "copy", ignore=shutil.ignore_patterns("control.sock"))
    assert (
        "A copy of this data directory"
        in run(room / "copy", "up", "--listen", "none", timeout=600).last["error"]["message"]
    )
    assert network.nodes["cloud"].running

    old = network.nodes["cloud"].node
    network.lose("cloud")
    (room / "passphrase").write_text("a long and winding road")
    locked = ("--passphrase-file", str(room / "passphrase"))
    recover(network, room, "cloud", *locked, via="ann")
    refused = run(network.root("cloud"), "up", "--http", "off", *options)
    assert refused.code and f"belongs to node {old[:12]}" in refused.last["error"]["message"]
    network.ask("cloud", "recover", "--replaces", old[:12], *locked)
    network.start("cloud", *options)
    network.meet()
    network.ask("ann", "wait")
    assert network.ask("cloud", "status")["bucket"]["uploaded_bytes"] < MB
    for name in NAMES:
        network.lose(name)
    recover(network, room, "ann", via="cloud")
    check_back(network, room, "ann")
    network.stop("cloud")
    assert network.ask("cloud", "doctor", "--rebuild")["damaged"] == 0
    check_back(network, room, "cloud", *locked)
    said = (room / "cloud.log").read_text() + (network.root("cloud") / "capsa.toml").read_text()
    assert SECRET not in said and KEY_ID not in said
