"""The README's local cluster, and the guide to a cluster on real hosts, typed as they stand."""

from __future__ import annotations

import json
import re
import shutil
from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from tests.big.haproxy import Haproxy, Server
from tests.node.network import noise
from tests.walks.disks import disks
from tests.walks.households import YES, type_lines, with_values
from tests.walks.lan import lan
from tests.walks.local_cluster import try_the_readme
from tests.walks.machines import Machine
from tests.walks.pages import example, walk
from tests.walks.services import end_service, service_manager
from tests.walks.walking import walking


@pytest.mark.full
def test_a_newcomer_stores_and_fetches_by_path(tmp_path):
    here = Machine(tmp_path / "here")
    (here.folder / "film.mkv").write_bytes(noise(3_000_000))
    try_the_readme(here)


class Operator:
    """Types the guide's steps on any host, although the guide shows each of them for one host only."""

    def __init__(self, walker, balancer):
        self._walker = walker
        self._balancer = balancer

    def type(self, blocks, on):
        self._walker.walk([replace(block, on=on) for block in blocks])

    def start(self, name):
        with (self._home(name) / "capsa.toml").open("a") as settings:
            settings.write(example("settings of a cluster"))
        self.type(walk("a host is started"), name)

    def bring_kit(self, source, target):
        self.type(walk("a kit is made"), source)
        self._walker.carry("kit.txt", source, target)
        (self._walker.machines[source].folder / "kit.txt").unlink()

    def add(self, name, source):
        self.bring_kit(source, name)
        self.type(walk("a host joins"), name)
        self.start(name)

    def balance(self, *names):
        servers = [Server(name, self._home(name) / "certificate.pem") for name in names]
        self._balancer.serve(servers)

    def _home(self, name):
        return self._walker.machines[name].folder / ".local/share/capsa"


@pytest.mark.big
def test_an_operator_sets_up_a_cluster_changes_its_hosts_and_survives_a_lost_majority(tmp_path):
    assert shutil.which("aws"), "run '.ci/install big'"
    film = noise(3_000_000)
    with lan(tmp_path) as street, street.entered(), ExitStack() as stack:
        hosts = {f"store{number}": street.server(f"store{number}", YES) for number in range(1, 6)}
        client = street.server("client", {})
        for host in hosts.values():
            stack.enter_context(service_manager(host.folder))
        walker = stack.enter_context(walking({**hosts, "client": client}))
        balancer = stack.enter_context(closing(Haproxy(tmp_path / "haproxy", street.names_file)))
        operator = Operator(walker, balancer)
        walker.set_up(*hosts)

        walker.walk(walk("a cluster is founded"))
        operator.start("store1")
        operator.add("store2", source="store1")
        operator.add("store3", source="store1")
        (hosts["store1"].folder / "film.mkv").write_bytes(film)
        walker.walk(walk("storage cluster"))
        assert (hosts["store3"].folder / "film.mkv").read_bytes() == film

        operator.balance("store1", "store2", "store3")
        [added] = [typed.shown for _, line, typed in walker.typed if "access add" in line.command]
        with (client.folder / ".bashrc").open("a") as pasted:
            pasted.write(f"export AWS_EC2_METADATA_DISABLED=true AWS_CA_BUNDLE={balancer.certificate}\n")
            pasted.writelines(re.findall(r"^ *export AWS_\w*ACCESS_KEY.*\n", added, re.MULTILINE))
        walker.walk(walk("storage cluster with S3"))
        disk = stack.enter_context(disks("backup")) / "backup"
        walker.walk(with_values(walk("the cluster is backed up"), {"/media/backup": str(disk)}))
        walker.walk(walk("a host is restarted"))

        end_service(hosts["store1"].folder)
        operator.bring_kit("store2", "store4")
        walker.walk(walk("a host is replaced"))
        operator.start("store4")
        operator.balance("store4", "store2", "store3")
        walker.walk(walk("the copies are restored"))
        assert len(json.loads(type_lines(walker, "store3", "capsa --json info films/one"))["holders"]) == 3
        walker.walk(walk("storage cluster with S3"))

        operator.add("store5", source="store3")
        walker.walk(walk("a host leaves"))

        for name in ("store2", "store3"):
            end_service(hosts[name].folder)
        assert walker.run("store4", "capsa ls films").code == 6
        walker.walk(walk("the majority is lost"))
        type_lines(walker, "store4", "capsa get -r films -o fetched")
        fetched = [path.read_bytes() for path in (hosts["store4"].folder / "fetched").rglob("*") if path.is_file()]
        assert fetched == [film, film]
