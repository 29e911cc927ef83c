"""Prepare the volumes of the cluster in compose.yaml. This runs before the hosts, whenever Compose starts them.

The first start founds the cluster in staging folders, records that, and only then renames the folders. If it is
interrupted, the next start therefore either begins again or finishes the renaming. No later start founds anything.
"""

from __future__ import annotations

import json
import os
import pwd
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

VOLUMES = [Path("/hosts", name) for name in ("store1", "store2", "store3")]
COMMON = Path("/etc/capsa")
FOUNDED = COMMON / "founded"
HOME = "node"
"""The name of the data directory in a host's volume."""
STAGING = "node.new"
"""The name of that directory until the cluster is complete."""
TIMEOUT_SECONDS = 120


def main() -> None:
    access_key = Path("/run/secrets/access-key").read_bytes()
    settings = Path("/setup/capsa.toml").read_bytes()
    give_up_root()
    provide_certificate()

    if not FOUNDED.exists():
        for volume in VOLUMES:
            with suppress(FileNotFoundError):
                shutil.rmtree(volume / STAGING)
        # Unlike Path.exists, this listing does not take an unreadable volume for an empty one.
        if not any(entry.name == HOME for volume in VOLUMES for entry in volume.iterdir()):
            found_cluster(access_key, settings)
        os.sync()
        FOUNDED.touch()
        os.sync()

    for volume in VOLUMES:
        if (volume / STAGING).exists():
            (volume / STAGING).rename(volume / HOME)
        elif not (volume / HOME / "home.json").exists():
            prepare_replacement(volume, settings)
    check_one_network()


def give_up_root() -> None:
    """Hand the volumes to the user capsa, and become that user."""
    user = pwd.getpwnam("capsa")
    for volume in (COMMON, *VOLUMES):
        # This is not recursive, because a host whose files change their owner takes them for a restored backup.
        os.chown(volume, user.pw_uid, user.pw_gid)
    os.setgroups([])
    os.setgid(user.pw_gid)
    os.setuid(user.pw_uid)
    os.environ["HOME"] = user.pw_dir
    os.umask(0o077)


def provide_certificate() -> None:
    """Create the certificate that all hosts show to HAProxy, unless it exists.

    A host's own certificate would not do: the host renews that, and HAProxy would then reject the host.
    """
    certificate = COMMON / "certificate.pem"
    if not certificate.exists():
        new = certificate.with_suffix(".new")
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 36500 -subj /CN=localhost"
        run(*request.split(), "-addext", "subjectAltName=DNS:localhost", "-keyout", COMMON / "key.pem", "-out", new)
        os.sync()
        new.rename(certificate)
    for volume in VOLUMES:
        with suppress(FileExistsError):
            (COMMON / f"{volume.name}.pem").symlink_to(certificate.name)


def found_cluster(access_key: bytes, settings: bytes) -> None:
    """Create all hosts in their staging folders, with the first access key.

    The hosts run together once, on loopback addresses. So each knows its quorum and the key before a client reaches it.
    """
    print("Founding a new cluster. Its recovery words are shown by 'capsa kit' on any host.", flush=True)
    homes = [volume / STAGING for volume in VOLUMES]
    first = homes[0]
    addresses = [f"127.0.0.{number}" for number, _ in enumerate(homes, 1)]
    with ExitStack() as nodes:
        for home, address in zip(homes, addresses, strict=True):
            options = ("--name", home.parent.name, "--no-passphrase")
            if home == first:
                capsa(home, "init", "--copies", "2", *options)
            else:
                capsa(home, "join", "--kit", "-", *options, stdin=capsa(first, "kit", "--format", "text"))
            nodes.enter_context(running_node(home, address))
        for address in addresses:
            wait_until_ready(address)
        scope = ("--shared", "--all-folders", "--can", "read,add,delete,public")
        capsa(first, "access", "add", "first", *scope, "--import", "-", stdin=access_key)
        capsa(first, "wait", "--timeout", f"{TIMEOUT_SECONDS}s")
    for home in homes:
        (home / "capsa.toml").write_bytes(settings)


@contextmanager
def running_node(home: Path, address: str) -> Iterator[None]:
    """Run a node that counts as a server, although it does not serve S3."""
    (home / "capsa.toml").write_text('consistency = "quorum"\n')
    words = ["capsa", "--home", home, "--json", "up", "--listen", f"tcp://{address}:4747", "--http", f"{address}:4748"]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as node:
        try:
            if b'"ready"' not in (line := node.stdout.readline()):
                sys.exit(f"The node of {home.parent.name} did not start. {line.decode()}")
            yield
        finally:
            node.terminate()
            node.communicate()


def wait_until_ready(address: str) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        with suppress(OSError), build_opener(ProxyHandler({})).open(f"http://{address}:4748/readyz", timeout=10):
            return
        time.sleep(0.2)
    sys.exit("A new host did not become ready. Start the cluster again.")


def prepare_replacement(volume: Path, settings: bytes) -> None:
    """Report a lost data directory, and provide the settings for its replacement. The other hosts still start."""
    print(f"The data directory of {volume.name} is lost. Replace that host as docs/guides/containers.md describes.")
    (volume / HOME).mkdir(exist_ok=True)
    if not (file := volume / HOME / "capsa.toml").exists():
        file.write_bytes(settings)


def check_one_network() -> None:
    """Exit if the hosts belong to different networks, because their answers would contradict each other."""
    networks = {}
    for volume in VOLUMES:
        # A host whose file is missing or damaged does not start, and says so itself.
        with suppress(OSError, ValueError, KeyError):
            networks[volume.name] = json.loads((volume / HOME / "home.json").read_bytes())["network"]
    if len(set(networks.values())) > 1:
        listed = ", ".join(f"{name} is in {network[:12]}" for name, network in networks.items())
        sys.exit(f"The hosts are in different networks: {listed}. Mount the right volumes, or replace the wrong host.")


def capsa(home: Path, *words: str, stdin: bytes = b"") -> bytes:
    return run("capsa", "--home", home, *words, stdin=stdin)


def run(*words: str | Path, stdin: bytes = b"") -> bytes:
    """Return the output of a command, which may contain secrets and must stay out of the log. Exit if it fails."""
    done = subprocess.run(words, input=stdin, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"'{' '.join(map(str, words))}' exited with status {done.returncode}.\n{done.stderr.decode()}")
    return done.stdout


if __name__ == "__main__":
    main()
