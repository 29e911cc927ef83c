"""To a released node, one with a bucket is a holder like any other."""

from __future__ import annotations

import shutil

import pytest

from tests.homes import stop_all
from tests.node.network import noise
from tests.releases.capsas import PREVIOUS, TODAY, released
from tests.releases.networks import Network
from tests.stores.bucket.service import KEY, s3_service


@pytest.mark.full
def test_a_released_member_gets_its_file_back_from_a_second_computers_bucket(tmp_path):
    old, network = released(PREVIOUS), Network(tmp_path)
    network.capsas = {"ann": TODAY, "cloud": TODAY}
    (tmp_path / "words").write_text(network.ask("ann", "init", "--name", "Ann", "--copies", "2")["phrase"])
    (tmp_path / "key").write_text("".join(f"{name}={value}\n" for name, value in KEY.items()))
    (tmp_path / "file").write_bytes(noise(3_000_000))
    with s3_service() as service:
        try:
            network.up("ann")
            network.join("ben", old, host="ann")
            network.meet()
            network.ask("ann", "put", tmp_path / "file", "--copies", "1")
            recover = ("recover", network.ask("ann", "card")["card"], "--phrase-file", tmp_path / "words")
            TODAY.ask(tmp_path / "cloud", *recover, passphrase="a long and winding road")
            where = ("--store", "s3://pool", "--store-endpoint", service.url, "--capacity", "1GB")
            network.nodes["cloud"] = TODAY.up(tmp_path / "cloud", *where, "--store-credentials", str(tmp_path / "key"))
            network.meet()
            network.put("ben", tmp_path / "file")
            for name in ("ann", "ben", "cloud"):
                network.stop(name)
                shutil.rmtree(tmp_path / name / "store")
            network.up("cloud")
            network.up("ben")
            network.meet()
            network.ask("ben", "get", "file", "-o", tmp_path / "back")
            assert (tmp_path / "back").read_bytes() == (tmp_path / "file").read_bytes()
        finally:
            stop_all(list(network.nodes.values()))
