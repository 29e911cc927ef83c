"""Makes the homes of a release, by its own code: `python -m tests.releases.add VERSION`, once `COMMITS` names it.

Ann has a laptop and a desktop, and Ben is the other member. What lies in their homes once all nodes have ended goes
into `homes/VERSION.tar.xz`, with the kits that Ann printed; what must come out of it, into `homes/VERSION.json`:

    phrase, passphrases   what opens Ann's homes
    tree                  what `get -r` makes of all that is stored
    listed                what `ls` says
    versions              the SHA-256 of each version of letter.txt, the first one first
    removed               the SHA-256 of what lies in the bin, by key
    short                 the keys of what Ben lacks, who was away in the end

From 0.2.0 on:

    snapshots             what `snapshots` says of each, and as `tree` what `get -r --at` makes of it
    offloaded             the keys of what the laptop stored, and only the other two hold
    published             by the path under which Ben reads a folder of Ann's, what `get -r` makes of it
    secrets               how often the network got a new secret; the kits are from before

From 0.3.0 on, most files are in packs, and `offloaded` includes the file of a backup without a local copy:

    backups               the folders that were backed up: `texts` was compacted, `scans` has no local copy
    thumbnails            the SHA-256 of each stored thumbnail, by the key of its photo
    s3                    Ben's access keys, and what S3 answered about each version of his objects
    cloud                 what `restore` makes of the backup in a fourth home, whose store is a bucket

Neither file is ever made again. The nodes listen in 127.83.0.0/16, which nothing else uses: who opens a copy dials them
in vain. Linux has all of 127.0.0.0/8; elsewhere the loopback interface has to be given the three addresses first.
"""

from __future__ import annotations

import io
import json
import lzma
import os
import random
import shutil
import subprocess
import sys
import tarfile
import tempfile
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.s3.conftest import Bucket, Program, far_from_aws
from tests.frontends.s3.uploads import Upload
from tests.homes import stop_all
from tests.photos import photo
from tests.releases.capsas import COMMITS, Capsa, install, until
from tests.releases.homes import BEN, BUCKET, CLOUD, DESKTOP, HOMES, LAPTOP, tree, use_bucket
from tests.stores.bucket.service import KEY, s3_service

_PASSPHRASES: Final = {LAPTOP: "ein Gefäß aus Holz", DESKTOP: "scrolls in a round case", BEN: ""}
_RETAINED_UNTIL: Final = "2100-01-31"
"""Still to come for all who open this."""
_SETTINGS: Final = 'preallocation = 0\nsegment_size = "64KiB"\n'
"""Several segments, which take no more room than they need."""
_LEFT_OUT: Final = {"lock", "reserve", "http.address", "s3.address", *(f"{name}.log" for name in _PASSPHRASES)}
"""The next process of a home makes them anew."""
_MODIFIED_SECONDS: Final = 1_700_000_000
_CHUNKED_SIZE: Final = 70_000
_OFFLOADED_SIZE: Final = 132_000
"""Files of up to 128 KiB stay at home."""
_PACKING_LIST: Final = b"Boots\n"
_SMALL_CHUNKS: Final = """
import sys
try:
    from capsa.core.files import pages
except ImportError:  # 0.2.0 and earlier
    from capsa.core import pages
pages.DEFAULT_SHAPE = pages.Shape(chunk_size=16 * 1024)
from capsa.__main__ import main
sys.exit(main())
"""
"""Runs a command that cuts files into small chunks: one that has several fits into a repository."""
_THUMBNAIL: Final = """
import sys, capsa
with capsa.Client(sys.argv[1]) as home:
    home.update_thumbnails()
    sys.stdout.buffer.write(home.thumbnail(sys.argv[2]))
"""
_NEW_LETTER: Final = "\U000105d2\u0307"
"""Unicode 16 composes these two to one. Earlier versions do not know the first."""


class _Homes:
    """Three homes in a folder, and their nodes."""

    def __init__(self, capsa: Capsa, folder: Path) -> None:
        self._capsa = capsa
        self._folder = folder
        self._nodes: dict[str, NodeProcess] = {}
        for name in _PASSPHRASES:
            self.root(name).mkdir(mode=0o700)
            (self.root(name) / "capsa.toml").write_text(_SETTINGS)

    def root(self, name: str) -> Path:
        return self._folder / name

    def ask(self, name: str, *words: str | Path, stdin: str = "") -> dict[str, Any]:
        return self._capsa.ask(self.root(name), *words, stdin=stdin, passphrase=_PASSPHRASES[name])

    def lines(self, name: str, *words: str) -> list[dict[str, Any]]:
        return self._capsa.run(self.root(name), *words, passphrase=_PASSPHRASES[name]).documents

    def put_in_small_chunks(self, name: str, *words: str | Path) -> None:
        """Store something by a process that knows nothing of the usual size of a chunk."""
        self.run_python(name, _SMALL_CHUNKS, "--home", self.root(name), "--json", "put", *words)

    def run_python(self, name: str, code: str, *arguments: str | Path) -> bytes:
        """Return the output of a program that imports the release, and has the passphrase of a home."""
        environment = {**os.environ, **self._capsa.environment, "CAPSA_PASSPHRASE": _PASSPHRASES[name]}
        return subprocess.check_output([sys.executable, "-c", code, *arguments], env=environment)

    def up(self, name: str, *options: str) -> NodeProcess:
        number = 1 + list(_PASSPHRASES).index(name)
        self._nodes[name] = self._capsa.up(self.root(name), *options, listen=f"tcp://127.83.0.{number}:0")
        return self._nodes[name]

    def stop(self, *names: str) -> None:
        stop_all([self._nodes.pop(name) for name in names or list(self._nodes)])

    def meet(self) -> None:
        for name in _PASSPHRASES:
            until(partial(self._sees_all, name), f"{name} to see the others")

    def _sees_all(self, name: str) -> bool:
        return sum(node["state"] == "alive" for node in self.ask(name, "peers")["nodes"]) == len(self._nodes)

    def has_binned(self, name: str) -> bool:
        return bool(self.ask(name, "status")["bin"]["blocks"])

    def fetch(self, name: str, prefix: str, *words: str) -> dict[str, dict[str, Any]]:
        """Return what `get -r` makes of a prefix."""
        with tempfile.TemporaryDirectory() as out:
            self.ask(name, "get", "-r", prefix, *words, "-o", Path(out) / "back")
            return tree(Path(out) / "back")


def _make_network(homes: _Homes, folder: Path) -> str:
    """Let all three in; return Ann's recovery words."""
    phrase = str(homes.ask(LAPTOP, "init", "--name", "Ann", "--copies", "2")["phrase"])
    homes.up(LAPTOP)
    homes.ask(BEN, "join", "--name", "Ben", stdin=homes.ask(LAPTOP, "invite")["invite"])
    homes.up(BEN)
    words = folder / "words"
    words.write_text(phrase)
    homes.ask(DESKTOP, "recover", homes.ask(BEN, "card")["card"], "--phrase-file", words, "--name", DESKTOP)
    homes.up(DESKTOP)
    homes.meet()
    return phrase


def _make_sources(folder: Path) -> None:
    """Lay out the folder that Ann stores, with one file of several chunks."""
    photos = folder / "photos"
    (photos / "album").mkdir(parents=True)
    (photos / "sea.txt").write_text("A picture of the sea.\n")
    (photos / "red.jpg").write_bytes(photo("red"))
    (photos / "empty").touch()
    (photos / "run.sh").write_text("#!/bin/sh\n")
    (photos / "film.bin").write_bytes(random.Random(1).randbytes(_CHUNKED_SIZE))
    (photos / "Größe.txt").write_text("Grüße\n")
    (photos / f"{_NEW_LETTER}.txt").write_text("Todhri\n")
    (photos / "to-sea").symlink_to("sea.txt")
    (photos / "run.sh").chmod(0o750)
    (photos / "empty").chmod(0o600)
    for number, path in enumerate(sorted(photos.rglob("*"))):
        time_ns = (_MODIFIED_SECONDS + number) * 10**9 + 123_456_789
        os.utime(path, ns=(time_ns, time_ns), follow_symlinks=False)


def _write_texts(folder: Path, count: int, size: int) -> Path:
    """Make a folder of files that compress to half of their `size`, and share no content."""
    folder.mkdir()
    chance = random.Random(folder.name)
    for number in range(count):
        (folder / f"{number}.txt").write_text(chance.randbytes(size // 2).hex())
    return folder


def _back_up_and_compact(homes: _Homes, work: Path) -> str:
    """Make two snapshots whose files a compaction then moves into another pack; return the folder's key."""
    texts = _write_texts(work / "texts", 4, 6000)
    (texts / "dump.txt").write_text(random.Random(4).randbytes(_CHUNKED_SIZE).hex())
    homes.ask(LAPTOP, "backup", texts)
    (texts / "0.txt").write_text("Shortened.\n")
    homes.ask(LAPTOP, "backup", texts)
    homes.ask(LAPTOP, "rm", "--from-snapshots", "texts/dump.txt")
    compacted = homes.ask(LAPTOP, "compact")
    assert compacted["moved"] == compacted["alive"] > 0, compacted
    for name in _PASSPHRASES:
        homes.ask(name, "bin", "empty")
    return texts.name


def _back_up_without_local_copy(homes: _Homes, work: Path) -> str:
    """Make a snapshot of `scans`, whose content only the desktop and Ben hold; return the folder's key."""
    scans = _write_texts(work / "scans", 1, 40_000)
    homes.ask(LAPTOP, "backup", scans, "--local-copy", "no")
    assert homes.ask(LAPTOP, "info", "scans/0.txt")["offloaded"]
    return scans.name


def _store_thumbnail(homes: _Homes, key: str) -> dict[str, str]:
    return {key: sha256(homes.run_python(LAPTOP, _THUMBNAIL, homes.root(LAPTOP), key)).hexdigest()}


def _store_objects(homes: _Homes) -> dict[str, Any]:
    """Store objects at Ben's node: with two versions, with a delete marker, with a lock, and by a multipart upload."""
    homes.stop(BEN)
    url = homes.up(BEN, "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0").s3
    homes.meet()
    rights = {"writer": ("read,add,delete,lock", "--longest-lock", "30000d"), "reader": ("read",)}
    keys = {
        name: homes.ask(BEN, "access", "add", name, "--folder", "objects", "--can", *can)
        for name, can in rights.items()
    }
    bucket = Bucket(Program(homes.root(BEN), url, key=keys["writer"]).s3, "objects")
    bucket.create_bucket(ObjectLockEnabledForBucket=True)
    for text in ("first", "second"):
        bucket.put("report", text.encode(), Metadata={"draft": text}, ContentType="text/markdown")
    bucket.put("hidden", b"behind a delete marker")
    bucket.delete_object(Key="hidden")
    bucket.put("locked", b"stays", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=_RETAINED_UNTIL)
    upload = Upload(bucket, "parts")
    upload.send(1, b"the only part")
    upload.complete()
    homes.ask(BEN, "wait")
    logins = {name: {"id": key["id"], "secret": key["secret"]} for name, key in keys.items()}
    return {"keys": logins, "names": bucket.names(), "versions": describe_objects(bucket)}


def describe_objects(bucket: Bucket) -> list[dict[str, Any]]:
    """Return what S3 answers about each version in a bucket, with its content."""
    described = []
    for version in bucket.list_object_versions()["Versions"]:
        answer = bucket.get_object(Key=version["Key"], VersionId=version["VersionId"])
        fields = {name: answer.get(name) for name in ("VersionId", "ETag", "ContentType", "Metadata", "ObjectLockMode")}
        described.append({"Key": version["Key"], "Body": answer["Body"].read().decode(), **fields})
    return described


def _store_in_bucket(capsa: Capsa, folder: Path, work: Path) -> dict[str, dict[str, Any]]:
    """Make a home whose store is a bucket, and save the bucket's objects; return the folder that it backed up."""
    capsa = Capsa(capsa.name, {**capsa.environment, **KEY})
    home, papers = folder / CLOUD, _write_texts(work / "papers", 3, 6000)
    capsa.ask(home, "init", "--name", "Cloud", "--copies", "0", "--no-passphrase")
    with s3_service() as service:
        use_bucket(home, service.url)
        capsa.ask(home, "backup", papers)
    for name, data in service.objects.items():
        (folder / BUCKET / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / BUCKET / name).write_bytes(data)
    return tree(papers)


def _store(homes: _Homes, work: Path) -> tuple[list[str], dict[str, str]]:
    """Store files, and remove some; return the hashes of the versions of one, and of what was removed."""
    homes.put_in_small_chunks(LAPTOP, "-r", work / "photos")
    letter, versions = work / "letter.txt", []
    for name, text in ((LAPTOP, "Dear Ben,\n"), (DESKTOP, "Dear Ben, dear Cleo,\n"), (LAPTOP, "Dear all,\n")):
        letter.write_text(text)
        versions.append(_hash(letter))
        homes.ask(name, "put", letter, "--new-version")
    homes.ask(LAPTOP, "put", letter, "--as", "will.txt", "--retain", _RETAINED_UNTIL)
    homes.ask(DESKTOP, "put", letter, "--as", "diary.txt", "--private")

    cut, draft = work / "cut.bin", work / "draft.txt"
    cut.write_bytes(random.Random(2).randbytes(_CHUNKED_SIZE))
    draft.write_text("Dear\n")
    homes.put_in_small_chunks(LAPTOP, cut)
    homes.ask(DESKTOP, "put", draft)
    homes.ask(LAPTOP, "rm", cut.name, draft.name)
    for name in _PASSPHRASES:
        until(partial(homes.has_binned, name), f"{name} to lay what was removed into its bin")
    return versions, {cut.name: _hash(cut), draft.name: _hash(draft)}


def _take_snapshots(homes: _Homes, work: Path) -> list[dict[str, Any]]:
    """Let each device keep a folder as it is; in between, one of its files is changed, and one removed."""
    notes = work / "notes"
    notes.mkdir()
    (notes / "plan.txt").write_text("By train.\n")
    (notes / "list.txt").write_bytes(_PACKING_LIST)
    homes.ask(LAPTOP, "put", "-r", notes)
    homes.ask(LAPTOP, "snapshot", "notes", "--name", "before the trip")
    (notes / "plan.txt").write_text("By boat.\n")
    homes.ask(LAPTOP, "put", "-r", notes, "--new-version")
    homes.ask(LAPTOP, "rm", "notes/list.txt")
    homes.ask(DESKTOP, "snapshot", "notes", "--name", "after the trip")
    return [
        {**line, "tree": homes.fetch(LAPTOP, line["prefix"], "--at", line["id"])}
        for line in homes.lines(LAPTOP, "snapshots")
    ]


def _offload(homes: _Homes, work: Path) -> list[str]:
    """Leave a file to the desktop and to Ben; return its key."""
    film = work / "far.bin"
    film.write_bytes(random.Random(3).randbytes(_OFFLOADED_SIZE))
    homes.ask(LAPTOP, "put", film, "--copies", "1")
    assert homes.ask(LAPTOP, "offload", film.name)["offloaded"]
    return [film.name]


def _publish(homes: _Homes) -> dict[str, dict[str, Any]]:
    """Let Ben read a folder; return what he gets."""
    homes.ask(LAPTOP, "publish", "photos", "--name", "pictures", "--yes")
    until(lambda: any("path" in line for line in homes.lines(BEN, "ls", "@")), "Ben to learn of the folder")
    return {"@Ann/pictures": homes.fetch(BEN, "@Ann/pictures")}


def _rotate(homes: _Homes) -> int:
    """Give all three a new secret; return its number."""
    changed = homes.ask(LAPTOP, "rotate")
    assert changed["taken"] == 2, changed
    homes.meet()
    return int(changed["number"])


def _store_without_ben(homes: _Homes, work: Path) -> tuple[list[str], dict[str, str]]:
    """As `_store`, of what Ben has not heard of: the keys that he lacks, and what was removed."""
    note = work / "note.txt"
    note.write_text("Milk\n")
    homes.ask(LAPTOP, "put", note)
    homes.stop(BEN)
    short = [f"late-{number}.txt" for number in range(2)]
    for key in short:
        note.write_text(f"{key}\n")
        homes.lines(LAPTOP, "put", str(note), "--as", key)
    homes.ask(LAPTOP, "rm", "note.txt")
    return short, {"note.txt": sha256(b"Milk\n").hexdigest()}


def make(capsa: Capsa, folder: Path) -> dict[str, Any]:
    """Make the homes and the kits in a folder; return what must come out of them."""
    work = folder / "work"
    _make_sources(work)
    homes = _Homes(capsa, folder)
    try:
        phrase = _make_network(homes, work)
        backups = [_back_up_and_compact(homes, work), _back_up_without_local_copy(homes, work)]
        versions, removed = _store(homes, work)
        for form in ("txt", "html"):
            homes.ask(LAPTOP, "kit", "-o", folder / f"kit.{form}")
        later = {
            "snapshots": _take_snapshots(homes, work),
            "offloaded": [*_offload(homes, work), "scans/0.txt"],
            "backups": backups,
            "thumbnails": _store_thumbnail(homes, "photos/red.jpg"),
            "s3": _store_objects(homes),
            "cloud": _store_in_bucket(capsa, folder, work),
            "published": _publish(homes),
            "secrets": _rotate(homes),
        }
        short, removed_last = _store_without_ben(homes, work)
        homes.ask(LAPTOP, "get", "-r", ".", "-o", work / "back")
        told = {
            "phrase": phrase,
            "passphrases": _PASSPHRASES,
            "tree": tree(work / "back"),
            "listed": homes.lines(LAPTOP, "ls"),
            "versions": versions,
            "removed": {**removed, **removed_last, "notes/list.txt": sha256(_PACKING_LIST).hexdigest()},
            "short": short,
            **later,
        }
    finally:
        homes.stop()
    assert tree(work / "photos") == tree(work / "back" / "photos"), "the release does not bring back what was stored"
    shutil.rmtree(work)
    return told


def _hash(path: Path) -> str:
    return sha256(path.read_bytes()).hexdigest()


def pack(folder: Path) -> bytes:
    """Pack what lies in a folder, with its modes: the same bytes for the same content."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for path in sorted(folder.rglob("*")):
            if path.name not in _LEFT_OUT and (path.is_file() or path.is_dir()):
                facts = tar.gettarinfo(path, str(path.relative_to(folder)))
                facts.uid = facts.gid = facts.mtime = 0
                facts.uname = facts.gname = ""
                with path.open("rb") if path.is_file() else io.BytesIO() as content:
                    tar.addfile(facts, content)
    return lzma.compress(packed.getvalue(), preset=9 | lzma.PRESET_EXTREME)


def main(version: str) -> None:
    """Add the homes of a release to those that are kept."""
    packed, listed = HOMES / f"{version}.tar.xz", HOMES / f"{version}.json"
    if packed.exists() or listed.exists():
        sys.exit(f"{packed} is there already, and is never made again.")
    with tempfile.TemporaryDirectory() as place, tempfile.TemporaryDirectory() as code, far_from_aws():
        told = make(install(COMMITS[version], Path(code)), Path(place))
        HOMES.mkdir(exist_ok=True)
        packed.write_bytes(pack(Path(place)))
        listed.write_text(json.dumps(told, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
