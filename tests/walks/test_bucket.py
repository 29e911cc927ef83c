"""The guide to a node that stores in a bucket. The S3 server of a node in another network stands in for the service."""

from __future__ import annotations

import json

import pytest

from tests.node.network import noise
from tests.walks.households import found_network, type_lines, wait_for_peers, with_values
from tests.walks.lan import lan
from tests.walks.pages import walk
from tests.walks.results import answers
from tests.walks.walking import walking

SERVICE = "http://192.168.1.2:4750"
FILM = noise(3_000_000)


@pytest.mark.big
def test_a_member_gets_a_further_copy_in_the_bucket(tmp_path):
    names = ("service", "ann", "ben", "cloud")
    with lan(tmp_path) as street, walking({name: street.machine(name, answers(name)) for name in names}) as walker:
        found_network(walker, "ann", "ben")
        walker.set_up("service", "cloud")
        type_lines(walker, "service", "capsa init --copies 0 --no-passphrase", f"capsa up --s3 {SERVICE}")
        type_lines(walker, "service", "echo a > a", "capsa put a --as family/a")
        key = json.loads(
            type_lines(walker, "service", "capsa -q --json access add a --all-folders --can read,add,delete")
        )
        (walker.machines["ann"].folder / "film").write_bytes(FILM)
        type_lines(walker, "ann", "capsa put film", "capsa invite > invite.txt")

        values = {"https://s3.example.net": SERVICE, "YOUR_KEY_ID": key["id"], "YOUR_SECRET": key["secret"]}
        *set_up, raise_copies = with_values(walk("bucket"), values)
        walker.walk(set_up)
        wait_for_peers(walker, "ann", "cloud")
        walker.walk([raise_copies])
        assert "Cloud" in type_lines(walker, "ann", "capsa info film")
        stored = type_lines(walker, "service", "capsa --json du family/cloud")
    assert json.loads(stored)["size"] > len(FILM)
