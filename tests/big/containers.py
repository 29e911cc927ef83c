"""A stand-in for a Docker engine, which runs the services of the cluster's Compose file in Linux namespaces.

Compose itself reads the file. This computer's programs take the place of the images. It needs root.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import socketserver
import struct
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from ipaddress import IPv4Address
from itertools import count
from pathlib import Path
from typing import Any, Final

import psutil

from benchmarks.peers.tools import Package, from_conda_forge
from tests.loopback import loopback_alone
from tests.releases.capsas import until
from tests.walks.pages import ROOT

_COMPOSE: Final = Package("docker-compose", "5.5.1", "docker-compose", from_conda_forge)
_RECIPE: Final = (ROOT / "packages" / "container" / "Containerfile").read_text()
_GATEWAY: Final = IPv4Address("172.30.0.1")
_IMITATED: Final = {
    *("command", "depends_on", "entrypoint", "environment", "healthcheck", "hostname", "image", "network_mode"),
    *("networks", "secrets", "stop_grace_period", "user", "volumes"),
}
_IGNORED: Final = {"build", "ports", "pull_policy", "restart"}
_CAPSA_UID: Final = 1000
_HAPROXY_UID: Final = 99


def _instruction(name: str) -> str:
    """Return the arguments of the last instruction with this name in the Containerfile."""
    return re.findall(rf"^{name} (.*)$", _RECIPE, re.MULTILINE)[-1]


def read_compose_file(file: Path) -> dict[str, Any]:
    """Return the model that `docker compose config` makes of a file. This may install Compose."""
    compose = _COMPOSE.obtain(ROOT / "build" / "tools" / "compose")
    return json.loads(compose.run("--file", file, "config", "--format", "json"))


@dataclass
class Container:
    """A running or finished container."""

    sandbox: subprocess.Popen[bytes]
    network: Sequence[str]
    """The words that run a command in the container's network namespace."""
    address: IPv4Address

    def processes(self) -> list[psutil.Process]:
        """Return the processes in the container, beginning with its process 1."""
        with suppress(psutil.NoSuchProcess):
            if self.sandbox.poll() is None:
                return psutil.Process(self.sandbox.pid).children(recursive=True)
        return []

    def kill(self) -> None:
        """End all processes at once, which the kernel does when process 1 ends."""
        while self.sandbox.poll() is None:
            for process in self.processes()[:1]:
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            with suppress(subprocess.TimeoutExpired):
                self.sandbox.wait(1)


class Project:
    """The services, volumes and network of a Compose file. Each new container gets an address that none had before."""

    def __init__(self, model: dict[str, Any], folder: Path, stack: ExitStack) -> None:
        self.services: dict[str, Any] = model["services"]
        self.containers: dict[str, Container] = {}
        self._secrets = model["secrets"]
        self._folder = folder
        self._stack = stack
        self._numbers = count(1)
        assert {option for service in self.services.values() for option in service} <= _IMITATED | _IGNORED

        self._etc = folder / "etc"
        self._etc.mkdir(parents=True)
        users = {"root": 0, "capsa": _CAPSA_UID, "haproxy": _HAPROXY_UID}
        files = {
            "passwd": "".join(f"{name}:x:{uid}:{uid}::/home/{name}:/bin/sh\n" for name, uid in users.items()),
            "group": "".join(f"{name}:x:{uid}:\n" for name, uid in users.items()),
            "hosts": "127.0.0.1 localhost\n",
            "resolv.conf": f"nameserver {_GATEWAY}\n",
        }
        for name, text in files.items():
            (self._etc / name).write_text(text)
            (self._etc / name).chmod(0o644)

    def volume(self, name: str) -> Path:
        """Return the folder of a volume. A missing volume is created empty, and belongs to root."""
        folder = self._folder / "volumes" / name
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def log(self, name: str) -> str:
        """Return all that the containers of a service have printed."""
        return (self._folder / f"{name}.log").read_text()

    def type(self, commands: str) -> str:
        """Run lines of `docker compose` commands, which must succeed, and return the output of the last one."""
        output = ""
        for line in commands.splitlines():
            output = ""
            for command in line.split(" | "):
                match shlex.split(command.removeprefix("docker compose ")):
                    case ["up", "--detach", "--wait"] | ["up", "--detach", "--build", "--wait"]:
                        assert self.up() == 0, self.log("setup")
                        self.wait_until_healthy(*self.services)
                    case ["stop", name]:
                        self.stop(name)
                    case ["exec", "-T", name, *words] | ["exec", name, *words]:
                        output = self._finish(self._in_container(name, words), output)
                    case ["run", "--rm", "-T", name, *words]:
                        network, _ = self._connect(name)
                        output = self._finish([*network, *self._sandboxed(name, self._command(name, words))], output)
                    case _:
                        raise AssertionError(f"{command} is not imitated")
        return output

    def up(self, *names: str) -> int:
        """Start these services, or all, unless they run. Return the status of a dependency that fails, or 0."""
        names = names or tuple(self.services)
        awaited = {}
        for name in names:
            awaited |= self.services[name].get("depends_on", {})
        for name, dependency in awaited.items():
            assert dependency["condition"] == "service_completed_successfully"
            if status := self.start(name).sandbox.wait():
                return status
        for name in names:
            if name not in awaited and not self.is_running(name):
                self.start(name)
        return 0

    def start(self, name: str) -> Container:
        """Start a new container of a service, regardless of its dependencies."""
        network, address = self._connect(name)
        with (self._folder / f"{name}.log").open("ab") as log:
            words = [*network, *self._sandboxed(name, self._command(name))]
            sandbox = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        container = self.containers[name] = Container(sandbox, network, address)
        self._stack.callback(container.kill)
        return container

    def is_running(self, name: str) -> bool:
        return name in self.containers and self.containers[name].sandbox.poll() is None

    def wait_until_healthy(self, *names: str) -> None:
        for name in names:
            if test := self.services[name].get("healthcheck", {}).get("test"):
                until(lambda name=name, test=test: self._passes(name, test), f"the health check of {name}")

    def stop(self, *names: str) -> list[int]:
        """Send SIGTERM to process 1 of these containers, or of all, and return the statuses of those that ran."""
        running = [self.containers[name] for name in names or self.services if self.is_running(name)]
        for container in running:
            for process in container.processes()[:1]:
                process.terminate()
        return [container.sandbox.wait(120) for container in running]

    def resolve(self, name: str) -> IPv4Address | None:
        return self.containers[name].address if self.is_running(name) else None

    def _passes(self, name: str, test: Sequence[str]) -> bool:
        assert test[0] == "CMD" and self.is_running(name), self.log(name)
        return not subprocess.run(self._in_container(name, test[1:]), capture_output=True, check=False).returncode

    def _in_container(self, name: str, words: Sequence[str]) -> list[str]:
        return [*self.containers[name].network, *self._sandboxed(name, words)]

    def _command(self, name: str, words: Sequence[str] = ()) -> list[str]:
        service = self.services[name]
        entrypoint = service["entrypoint"] or json.loads(_instruction("ENTRYPOINT"))
        return [*entrypoint, *(words or service["command"] or ())]

    def _connect(self, name: str) -> tuple[list[str], IPv4Address]:
        """Create a network namespace for a service; return the words that enter it, and its address."""
        # The holder waits for the end of its input, which comes even if this process is killed.
        words = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo && exec cat"]
        holder = self._stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout.readline()
        network = ["nsenter", f"--target={holder.pid}", "--net", "--"]
        number = next(self._numbers)
        if self.services[name].get("network_mode") != "none":
            _ip(f"link add port{number} up master bridge0 type veth peer name eth0 netns {holder.pid}")
            _ip(f"addr add {_GATEWAY + number}/24 dev eth0\nlink set eth0 up", network)
        return network, _GATEWAY + number

    def _sandboxed(self, name: str, command: Sequence[str]) -> list[str]:
        """Return the words that run a command with the files, the user and the environment of a service."""
        service = self.services[name]
        words = ["bwrap", "--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", service.get("hostname", "id")]
        words += ["--proc", "/proc", "--dev", "/dev", "--perms", "1777", "--tmpfs", "/tmp", "--chdir", "/"]
        words += ["--die-with-parent"]

        def mount(source: str | Path, target: str | Path, *, read_only: bool = True) -> None:
            for parent in reversed(Path(target).parents[:-1]):
                words.extend(["--dir", str(parent)])
            words.extend(["--ro-bind" if read_only else "--bind", str(source), str(target)])

        system = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/ssl", sys.base_prefix, sys.prefix, ROOT / "src")
        for folder in filter(os.path.exists, system):
            mount(folder, folder)
        for file in self._etc.iterdir():
            mount(file, f"/etc/{file.name}")
        for volume in service["volumes"]:
            source = self.volume(volume["source"]) if volume["type"] == "volume" else volume["source"]
            mount(source, volume["target"], read_only=volume.get("read_only", False))
        for secret in service.get("secrets", ()):
            mount(self._secrets[secret["source"]]["file"], Path("/run/secrets", secret["target"]))

        user = service.get("user") or _instruction("USER")
        environment = {
            **dict(pair.split("=") for pair in _instruction("ENV").split()),
            "PATH": f"{sys.prefix}/bin:/usr/sbin:/usr/bin",
            "PYTHONPATH": ROOT / "src",
            "HOME": f"/home/{user}",
            **service.get("environment", {}),
        }
        words += ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--pdeathsig=KILL"]
        return [*words, "env", "-i", *(f"{variable}={value}" for variable, value in environment.items()), *command]

    @staticmethod
    def _finish(words: Sequence[str], stdin: str) -> str:
        done = subprocess.run(words, input=stdin, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout


class _NameServer(socketserver.UDPServer):
    """Answers with the addresses of the running containers, as the engine's name server does (RFC 1035)."""

    def __init__(self, project: Project) -> None:
        super().__init__((str(_GATEWAY), 53), socketserver.BaseRequestHandler)
        self._project = project

    def finish_request(self, request, client_address) -> None:
        query, connection = request
        question = query[12 : query.index(0, 12) + 5]
        address = self._project.resolve(question[1:-5].decode())
        answer = b""
        if address and question.endswith(struct.pack("!HH", 1, 1)):
            answer = struct.pack("!HHHIH4s", 0xC00C, 1, 1, 600, 4, address.packed)
        header = query[:2] + struct.pack("!5H", 0x8180 if address else 0x8183, 1, bool(answer), 0, 0)
        connection.sendto(header + question + answer, client_address)


def _ip(commands: str, network: Sequence[str] = ()) -> None:
    subprocess.run([*network, "ip", "-batch", "-"], input=commands, text=True, check=True)


@contextmanager
def project(file: Path, folder: Path) -> Iterator[Project]:
    """Yield a project without containers, and move the calling thread into its network."""
    assert shutil.which("bwrap"), "run '.ci/install big'"
    model = read_compose_file(file)
    with loopback_alone(), ExitStack() as stack:
        _ip(f"link add bridge0 up address 02:00:00:00:00:01 type bridge\naddr add {_GATEWAY}/24 dev bridge0")
        made = Project(model, folder, stack)
        names = stack.enter_context(_NameServer(made))
        threading.Thread(target=names.serve_forever).start()
        stack.callback(names.shutdown)
        yield made
