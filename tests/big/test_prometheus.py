"""Debian's Prometheus checks the alert rules, and scrapes a host that is set up as the manual says."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import urlopen

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.s3.conftest import ALL, Program, far_from_aws
from tests.releases.capsas import until
from tests.walks.pages import ROOT, example

pytestmark = [pytest.mark.big, pytest.mark.usefixtures("shared_loopback")]

RULES = ROOT / "packages" / "prometheus" / "alerts.yml"
ADDRESS = "127.0.0.1:9090"


def test_promtool_accepts_the_rules_and_each_of_them_fires_in_a_test():
    tests = RULES.with_name("alerts_test.yml")
    subprocess.run(["promtool", "check", "rules", "--lint-fatal", RULES], check=True)
    subprocess.run(["promtool", "test", "rules", tests], check=True)
    alerts = set(re.findall(r"- alert: (\w+)", RULES.read_text()))
    assert alerts == set(re.findall(r"- alertname: (\w+)", tests.read_text()))
    assert alerts == set(re.findall(r"`(Capsa[A-Z]\w+)`", (ROOT / "docs" / "reference" / "http.md").read_text()))


def scraped_names():
    """Return the names of the metrics that Prometheus has stored; none while it starts."""
    with suppress(OSError), urlopen(f"http://{ADDRESS}/api/v1/label/__name__/values", timeout=30) as answer:
        return set(json.load(answer)["data"])
    return set()


def test_a_new_host_that_serves_only_s3_is_scraped_and_has_every_metric_that_a_rule_uses(tmp_path):
    capsa.create_home(home := tmp_path / "store1", name="store1", copies=0)
    options = ("--listen", "none", "--http", "off", "--s3", "https://127.0.0.1:0")
    with far_from_aws(), NodeProcess.started(home, *options) as node:
        Program(home, node.s3, "--all-folders", *ALL).client(verify=str(home / "certificate.pem")).list_buckets()
        path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
        environment = os.environ | {"CAPSA_HOME": str(home), "PATH": path}
        subprocess.run(["sh", "-ec", example("token for Prometheus")], cwd=tmp_path, env=environment, check=True)
        shutil.copy(home / "certificate.pem", tmp_path / "store1.pem")
        shutil.copy(RULES, tmp_path)
        configuration = example("configuration of Prometheus").replace("192.0.2.1:4750", urlsplit(node.s3).netloc)
        (tmp_path / "prometheus.yml").write_text(configuration.replace("15s", "1s"))
        words = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={ADDRESS}"]
        with subprocess.Popen(["prometheus", *words], cwd=tmp_path) as prometheus:
            try:
                used = set(re.findall(r"capsa_\w+", RULES.read_text()))
                until(lambda: used <= scraped_names(), "the metrics that the rules use")
            finally:
                prometheus.terminate()
