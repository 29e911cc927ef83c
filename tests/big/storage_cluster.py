"""The cluster of docs/guides/cluster.md: hosts in network namespaces, with TLS, behind Debian's HAProxy."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import cached_property
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, Final
from unittest import mock

from tests.big.disks import mounted
from tests.big.haproxy import Haproxy, Server
from tests.big.hosts import Host
from tests.big.s3_clients import BUCKET, Record, RecordingClient
from tests.frontends.s3.conftest import NO_AWS
from tests.releases.capsas import until
from tests.walks.lan import Lan, lan

BALANCER: Final = "balancer"
NAMES: Final = tuple(f"store{number}" for number in range(1, 7))
_S3_PORT: Final = 4750
_LOGGING: Final = {"CAPSA_LOG": "info"}


class StorageCluster:
    """The machines of a cluster, and what its clients have seen. The calling thread is where the clients are."""

    def __init__(self, folder: Path, street: Lan, stack: ExitStack) -> None:
        self._folder = folder
        self._stack = stack
        self._machines = {name: street.server(name, {}) for name in NAMES}
        self._addresses = street.addresses
        self._names_file = street.names_file
        self.hosts: dict[str, Host] = {}
        """The hosts that belong to the cluster now."""
        self.record = Record()

    @cached_property
    def _balancer(self) -> Haproxy:
        """Return the load balancer. It is made only when needed, because the gate runs without HAProxy."""
        return self._stack.enter_context(closing(Haproxy(self._folder / "haproxy", self._names_file)))

    def found(self, settings: str, *, release: Mapping[str, str] | None = None, disk_size: int = 0) -> None:
        """Set up three hosts with these lines in capsa.toml. `release` is the environment of an earlier capsa."""
        for name in NAMES[:3]:
            self.add(name, settings, release=release, disk_size=disk_size)

    def add(
        self,
        name: str,
        settings: str,
        *,
        replaces: str = "",
        release: Mapping[str, str] | None = None,
        disk_size: int = 0,
    ) -> Host:
        """Set up a host, start it, and wait until all hosts see each other. It gets a disk of its own if sized."""
        host = self.prepare(name, release=release, disk_size=disk_size)
        self.hosts.pop(replaces, None)
        if not self.hosts:
            host.ask("init", "--name", name, "--copies", "2", "--no-passphrase")
        else:
            kit = self._folder / f"kit-for-{name}.txt"
            next(iter(self.hosts.values())).ask("kit", "--format", "text", "-o", kit)
            command = ("recover", "--replaces", replaces) if replaces or release else ("join",)
            host.ask(*command, "--kit", kit, "--no-passphrase")
        self.hosts[name] = host
        self.configure(name, settings)
        host.up()
        self.meet()
        return host

    def prepare(self, name: str, *, release: Mapping[str, str] | None = None, disk_size: int = 0) -> Host:
        """Return a machine without a data directory, which does not belong to the cluster yet."""
        disk = self._folder / f"{name}-disk"
        if disk_size:
            self._stack.enter_context(mounted(disk, "-t", "tmpfs", "-o", f"size={disk_size}", "tmpfs"))
        else:
            disk.mkdir()
        options = ("--advertise", f"tcp://{name}:4747", "--s3", f"https://0.0.0.0:{_S3_PORT}")
        host = Host(disk / name, self._machines[name].within, {**_LOGGING, **(release or {})}, options)
        host.log = self._folder / f"{name}.log"
        self._stack.callback(host.down)
        return host

    def configure(self, name: str, settings: str) -> None:
        """Append lines to the capsa.toml of a host."""
        with (self.hosts[name].home / "capsa.toml").open("a") as file:
            file.write(settings)

    def meet(self) -> None:
        """Wait until all hosts see each other alive."""
        for host in self.hosts.values():
            host.sees(*self.hosts)

    def restart(self, name: str) -> None:
        """Restart a host, and wait until it is ready, as the guide asks before the next host is restarted."""
        self.hosts[name].stop()
        self.hosts[name].up()
        self.wait_until_ready(name)

    def upgrade(self, name: str) -> None:
        """Restart a host of an earlier release with today's capsa."""
        self.hosts[name].environment = _LOGGING
        self.restart(name)

    def wait_until_ready(self, name: str) -> None:
        until(lambda: self.readiness(name) == 200, f"/readyz of {name}")

    def readiness(self, name: str) -> int | None:
        """Return the status of a host's /readyz, or `None` if it does not answer."""
        trust = ssl.create_default_context(cafile=self._certificate_of(name))
        with closing(HTTPSConnection(self._addresses[name], _S3_PORT, timeout=30, context=trust)) as connection:
            try:
                connection.request("GET", "/readyz")
                return connection.getresponse().status
            except OSError, HTTPException:
                return None

    def cut_off(self, name: str) -> AbstractContextManager[None]:
        """Cut a host off from the other hosts. The load balancer and the clients still reach it."""
        return self.hosts[name].cut_off_from([self._addresses[other] for other in NAMES if other != name])

    def balance(self) -> None:
        """Start or reload HAProxy with the present hosts, once these are ready."""
        for name in self.hosts:
            self.wait_until_ready(name)
        self._balancer.serve([Server(name, self._certificate_of(name)) for name in self.hosts])

    def add_key(self, host: str, *options: str, name: str = "app") -> dict[str, Any]:
        """Create an access key for the bucket on a host."""
        return self.hosts[host].ask("access", "add", name, "--folder", BUCKET, "--can", "read,add,delete", *options)

    def client(self, endpoint: str, key: Mapping[str, Any], *, repeats: bool = True) -> RecordingClient:
        """Return a new client of the load balancer, or of one host. It `repeats` failed requests as boto3 does."""
        if endpoint == BALANCER:
            url, certificate = self._balancer.url, self._balancer.certificate
        else:
            url, certificate = f"https://{self._addresses[endpoint]}:{_S3_PORT}", self._certificate_of(endpoint)
        client = RecordingClient(endpoint, url, key, certificate, self.record, repeats=repeats)
        self._stack.callback(client.s3.close)
        return client

    def environment(self, key: Mapping[str, Any]) -> dict[str, str]:
        """Return the whole environment of an application that uses the load balancer."""
        return {
            **NO_AWS,
            "PATH": os.environ["PATH"],
            "AWS_ACCESS_KEY_ID": key["id"],
            "AWS_SECRET_ACCESS_KEY": key["secret"],
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": self._balancer.url,
            "SSL_CERT_FILE": str(self._balancer.certificate),
        }

    def _certificate_of(self, name: str) -> Path:
        return self.hosts[name].home / "certificate.pem"


@contextmanager
def storage_cluster(folder: Path) -> Iterator[StorageCluster]:
    """Machines without capsa yet; nothing runs on them afterwards. This needs root."""
    with (
        lan(folder / "machines") as street,
        street.entered(),
        mock.patch.dict(os.environ, NO_AWS),
        ExitStack() as stack,
    ):
        yield StorageCluster(folder, street, stack)
