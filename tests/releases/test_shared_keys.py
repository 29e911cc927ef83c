"""Shared access keys beside a host of 0.5.0, whose commands know nothing of them."""

from __future__ import annotations

import time
from datetime import UTC, datetime
from functools import partial

import pytest

from tests.frontends.s3.conftest import ALL, Program, far_from_aws, up
from tests.homes import stop_all
from tests.releases.capsas import TODAY, released, until
from tests.releases.networks import Network


@pytest.mark.big
def test_no_restore_on_a_released_host_brings_a_removed_key_back(tmp_path):
    old, network = released("0.5.0"), Network(tmp_path)
    on_old = partial(old.run, tmp_path / "ann")

    def add_host(name):
        network.capsas[name] = TODAY
        card = network.ask("ann", "card")["card"]
        recovered = network.ask(name, "recover", card, "--phrase-file", tmp_path / "phrase", "--name", name)
        network.nodes[name] = up(tmp_path / name, "--capacity", "1GB")
        network.meet()
        return recovered["access_keys"]

    def statuses(name):
        return [Program(None, network.nodes[name].s3, key=key).ask("GET", "/").status for key in (kept, removed)]

    with far_from_aws():
        try:
            network.capsas["ann"] = old
            (tmp_path / "phrase").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "1")["phrase"])
            network.up("ann")
            add_host("first")
            kept, removed = (
                network.ask("first", "access", "add", name, "--all-folders", "--shared", *ALL)
                for name in ("kept", "removed")
            )
            network.ask("first", "put", "-", "--as", "films/one", stdin="film")
            before = int(time.time()) + 1
            until(lambda: time.time() > before + 1, "the next second")
            network.ask("first", "rm", "films/one")
            assert network.ask("first", "access", "remove", "removed")["unconfirmed"] == []

            path, moment = f".capsa-access/{removed['id']}", datetime.fromtimestamp(before, UTC).isoformat()
            assert [line["key"] for line in on_old("bin", "list").documents] == ["films/one"]
            assert on_old("bin", "restore", path).code == on_old("get", path, "-o", tmp_path / "key").code == 3
            on_old("bin", "restore", "-r", ".capsa-access/")
            on_old("mv", "-r", ".capsa-access", "films/keys")
            on_old("rm", "-r", ".capsa-access")
            network.ask("ann", "bin", "restore", "--at", moment)
            assert network.lists("ann", {"films/one"})
            assert TODAY.run(tmp_path / "first", "bin", "restore", "--at", moment).code == 0
            assert statuses("first") == [200, 403]

            # The released host now merges the revoked host's catalog into its own.
            network.stop("first")
            network.ask("ann", "revoke", "first", "--yes")
            on_old("put", "-", "--as", "films/two", stdin="film")
            assert add_host("second") == ["kept"]
            assert statuses("second") == [200, 403]
        finally:
            stop_all(list(network.nodes.values()))
