"""Debian's HAProxy with the shipped configuration, in the network namespace of the calling thread."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.releases.capsas import until
from tests.walks.lan import GATEWAY_NAME
from tests.walks.pages import ROOT, example

_SHIPPED: Final = ROOT / "packages" / "haproxy" / "haproxy.cfg"
_RUN: Final = """
mount --bind "$0" /etc/haproxy
mount --bind "$1" /etc/hosts
exec haproxy -W -db -f /etc/haproxy/haproxy.cfg
"""
_MAKE_CERTIFICATE: Final = f"""
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout front.key -out front.crt \\
    -subj /CN={GATEWAY_NAME} -addext subjectAltName=DNS:{GATEWAY_NAME},IP:127.0.0.1 \\
    -addext basicConstraints=critical,CA:FALSE
cat front.crt front.key > capsa/front.pem
"""
_LOADED: Final = "Loading success"


@dataclass(frozen=True)
class Server:
    """A host behind the load balancer."""

    name: str
    certificate: Path


class Haproxy:
    """A load balancer whose /etc/haproxy is `folder`, and whose /etc/hosts is `names_file`."""

    url: Final = "https://127.0.0.1"

    def __init__(self, folder: Path, names_file: Path) -> None:
        assert shutil.which("haproxy"), "run '.ci/install big'"
        self._folder = folder
        self._names_file = names_file
        self._log = folder / "haproxy.log"
        self._process: subprocess.Popen[bytes] | None = None
        (folder / "capsa").mkdir(parents=True)
        self._log.touch()
        self.certificate = folder / "front.crt"
        """What clients must trust."""
        subprocess.run(["sh", "-ec", _MAKE_CERTIFICATE], cwd=folder, check=True, capture_output=True)

    def serve(self, servers: Sequence[Server]) -> None:
        """Start with these servers, or reload as `systemctl reload haproxy` does."""
        for server in servers:
            shutil.copy(server.certificate, self._folder / "capsa" / f"{server.name}.pem")
        (self._folder / "haproxy.cfg").write_text(_configuration(servers))
        loads = self._log.read_text().count(_LOADED)
        if self._process is None:
            with self._log.open("ab") as log:
                words = ["unshare", "--mount", "sh", "-ec", _RUN, self._folder, self._names_file]
                self._process = subprocess.Popen(words, stdout=log, stderr=log)
        else:
            self._process.send_signal(signal.SIGUSR2)
        until(lambda: self._log.read_text().count(_LOADED) > loads, f"HAProxy; see {self._log}")

    def close(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait()


def _configuration(servers: Sequence[Server]) -> str:
    """Return the shipped configuration with the guide's line for each server, and with the log on standard output."""
    shipped = re.sub(r"^ +server .*\n", "", _SHIPPED.read_text(), flags=re.MULTILINE)
    first = example("HAProxy's servers").splitlines(keepends=True)[0]
    lines = [first.replace("store1", server.name) for server in servers]
    return shipped.replace("log /dev/log", "log stdout format raw") + "".join(lines)
