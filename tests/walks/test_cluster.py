"""The README's local cluster, and the guide to a cluster on real hosts, typed as they stand."""

from __future__ import annotations

import json
import re
import shutil
from contextlib import ExitStack

import pytest

from tests.node.network import noise
from tests.walks.households import type_lines
from tests.walks.lan import lan
from tests.walks.local_cluster import try_the_readme
from tests.walks.machines import Machine
from tests.walks.pages import walk
from tests.walks.services import end_service, service_manager
from tests.walks.walking import walking


@pytest.mark.full
def test_a_newcomer_stores_and_fetches_by_path(tmp_path):
    here = Machine(tmp_path / "here")
    (here.folder / "film.mkv").write_bytes(noise(3_000_000))
    try_the_readme(here)


@pytest.mark.big
def test_three_hosts_serve_s3_and_one_is_replaced(tmp_path):
    assert shutil.which("aws"), "run '.ci/install big'"
    film = noise(3_000_000)
    with lan(tmp_path) as street, ExitStack() as stack:
        hosts = {name: street.machine(name, {}) for name in ("store1", "store2", "store3", "store4")}
        for host in hosts.values():
            stack.enter_context(service_manager(host.folder))
        walker = stack.enter_context(walking(hosts))
        walker.set_up(*hosts)
        (hosts["store1"].folder / "film.mkv").write_bytes(film)
        walker.walk(walk("storage cluster"))
        assert (hosts["store3"].folder / "film.mkv").read_bytes() == film

        [added] = [typed.shown for _, line, typed in walker.typed if "access add" in line.command]
        with (hosts["store2"].folder / ".bashrc").open("a") as pasted:
            pasted.write("export AWS_EC2_METADATA_DISABLED=true\n")
            pasted.writelines(re.findall(r"^ *export .*\n", added, re.MULTILINE))
        walker.walk(walk("storage cluster with S3"))

        end_service(hosts["store1"].folder)
        walker.walk(walk("storage cluster after a loss"))
        assert len(json.loads(type_lines(walker, "store3", "capsa --json info films/one"))["holders"]) == 3

        for name in ("store2", "store3"):
            end_service(hosts[name].folder)
        type_lines(walker, "store4", "capsa get -r films -o fetched", "capsa get greeting")
        fetched = [path.read_bytes() for path in (hosts["store4"].folder / "fetched").rglob("*") if path.is_file()]
        assert fetched == [film, film]
