"""A real mount, and the programs that people point at it."""

from __future__ import annotations

import errno
import json
import mmap
import os
import shutil
import signal
import subprocess
from contextlib import ExitStack, suppress
from functools import partial

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, command, run, run_well
from tests.big.mounts import mounted, shell
from tests.frontends.s3.meeting import meet
from tests.node.network import noise
from tests.releases.capsas import until

pytestmark = [pytest.mark.big, pytest.mark.usefixtures("shared_loopback")]

MIB = 1024 * 1024
TREE = r"""
mkdir -p tree/d/d/d tree/empty; cd tree
echo one > d/a; ln d/a hard; ln d/a d/d/third; ln -s d/a link; ln -s nowhere broken; : > zero
head -c 9000000 /dev/urandom > large; truncate -s 5M holes; echo odd > "$(printf 'x\377\ny')"
for number in $(seq 300); do seq $number > d/d/$number; done
setfattr -n user.note -v 'a b' large; setfattr -n user.folder -v 1 d
setfacl -m u:nobody:r d/a; setfacl -d -m g:nogroup:rx empty
chown nobody:nogroup large; chmod 4750 large; chmod 1710 d/d; touch -d '1960-01-02 03:04:05.123456789' zero
"""


def up(home, listen="tcp://127.0.0.1:0"):
    return NodeProcess.started(home, "--listen", listen, "--http", "off")


@pytest.fixture
def nodes(room):
    """Those of Ann and of her holder Ben, by name."""
    (room / "phrase").write_text(run_well(room / "ann", "init", "--copies", "1", "--no-passphrase").last["phrase"])
    with ExitStack() as stack:
        running = {"ann": stack.enter_context(up(room / "ann"))}
        invite = run_well(room / "ann", "invite").last["invite"]
        run_well(room / "ben", "join", "--name", "Ben", "--no-passphrase", stdin=invite.encode())
        running["ben"] = stack.enter_context(up(room / "ben"))
        meet(room / "ann")
        yield running
        run(room / "ann", "stop")


def recover(room, nodes, *paths):
    """Lose Ann's computer; return her new home, which has no file."""
    nodes["ann"].kill()
    card = run_well(room / "ben", "card").last["card"]
    run_well(room / "new", "recover", card, "--phrase-file", str(room / "phrase"), *(paths or ["--no-passphrase"]))
    return room / "new"


@pytest.mark.parametrize("library", ["fuse3", "fuse"])
def test_a_snapshot_equals_its_source_also_on_a_new_computer_with_a_passphrase_and_no_node(room, nodes, library):
    shell(room, TREE)
    run_well(room / "ann", "backup", str(room / "tree"))
    shell(room, "umask 077; echo sesame > passphrase")
    paths = "--passphrase-file", str(room / "passphrase")
    with mounted(recover(room, nodes, *paths), room / "m", *paths, FUSE_LIBRARY_NAME=library):
        for shown in ("m/snapshots/2*/tree", "m/snapshots/latest/tree", "m/now/tree"):
            assert not shell(room, f"diff -r --no-dereference tree {shown}")
            assert not shell(room, f"rsync -aHAXi --checksum --dry-run --delete {shown}/ tree/")
            assert not shell(room, f"rsync -aHAXi --checksum --dry-run --delete tree/ {shown}/")
        shell(room, "cp -a m/snapshots/latest/tree back; test back/hard -ef back/d/d/third")
        assert len(shell(room, "find m -name third").split()) == 3


@pytest.mark.parametrize("top", ["now", "snapshots/2*"])
def test_fio_verifies_random_reads_from_eight_threads(room, nodes, top):
    job = "fio --name=job --thread --numjobs=8 --size=32M --offset_increment=32M --bs=16k"
    job += " --verify=crc32c --verify_state_save=0"
    shell(room, f"mkdir data; truncate -s 256M data/file; {job} --filename=data/file --rw=write --do_verify=0")
    run_well(room / "ann", "backup", str(room / "data"))
    with up(home := recover(room, nodes)), mounted(home, room / "m", "--no-passphrase"):
        done = shell(room, f"cd m/{top}/data; {job} --filename=file --rw=randread --readonly --output-format=json")
    assert [(one["error"], one["read"]["io_bytes"]) for one in json.loads(done)["jobs"]] == [(0, 32 * MIB)] * 8


def test_ffmpeg_seeks_in_a_film_that_lies_elsewhere(room, nodes):
    ffmpeg = "ffmpeg -nostdin -loglevel error"
    shell(
        room, f"{ffmpeg} -f lavfi -i testsrc=s=640x360:r=10:d=120 -vf noise=alls=40:allf=t -c:v mjpeg -q:v 2 film.mp4"
    )
    run_well(room / "ann", "put", str(room / "film.mp4"))
    with up(home := recover(room, nodes)), mounted(home, room / "m") as process:
        frames = [shell(room, f"{ffmpeg} -ss 100 -i {at}film.mp4 -frames:v 3 -f framemd5 -") for at in ("", "m/now/")]
        with open(f"/proc/{process.pid}/status") as status:  # noqa: PTH123
            assert int(next(line for line in status if line.startswith("VmHWM")).split()[1]) < 200_000
        nodes["ben"].stop()
        with (room / "m/now/film.mp4").open("rb") as film, pytest.raises(OSError, match="Input/output"):
            os.pread(film.fileno(), 100, (room / "film.mp4").stat().st_size // 2)  # so it was not fetched
    assert frames[0] == frames[1]


def test_an_open_file_outlasts_a_restart_a_new_version_and_its_snapshot(room, nodes):
    ann, old = room / "ann", noise(40 * MIB)
    (room / "a").write_bytes(old)
    run_well(ann, "put", str(room / "a"))
    run_well(ann, "snapshot", "--name", "before")
    with mounted(ann, room / "m"), ExitStack() as stack:
        files = [stack.enter_context((room / "m" / top / "a").open("rb")) for top in ("now", "snapshots/before")]
        assert [file.read(100) for file in files] == [old[:100]] * 2
        (room / "a").write_bytes(b"new")
        run_well(ann, "put", str(room / "a"), "--new-version")
        run_well(ann, "forget", "before")
        until(lambda: not any((room / "m/snapshots").iterdir()), "the end of the snapshot")
        restart = stack.enter_context(subprocess.Popen(command(ann, "restart"), stdout=subprocess.DEVNULL))
        assert files[0].read() == old[100:]
        assert restart.wait() == 0 and files[1].read() == old[100:]
        with mmap.mmap(files[0].fileno(), 0, access=mmap.ACCESS_READ) as mapped:
            assert mapped[:] == old
        assert shutil.copyfile(room / "m/now/a", room / "copy").read_bytes() == old
        files[0].close()
        until(lambda: (room / "m/now/a").read_bytes() == b"new", "the new version")


def is_whole(path, data):
    with suppress(OSError):
        return path.read_bytes() == data
    return False


def test_a_holder_that_hangs_is_an_error_with_its_reason(room, nodes):
    (room / "a").write_bytes(data := noise(3 * MIB))
    run_well(room / "ann", "put", str(room / "a"))
    run_well(room / "ann", "snapshot")
    with up(home := recover(room, nodes)), mounted(home, room / "m") as process:
        [path] = (room / "m/snapshots").glob("2*/a")
        os.kill(nodes["ben"].pid, signal.SIGSTOP)
        try:
            with pytest.raises(OSError, match="Input/output"):
                path.read_bytes()
        finally:
            os.kill(nodes["ben"].pid, signal.SIGCONT)
        assert b"No node that" in process.stderr.readline()
        until(partial(is_whole, path, data), "the holder's return")


def test_it_is_private_read_only_and_left_out_of_backups(room, nodes):
    shell(room, "mkdir top; echo a > top/a")
    run_well(room / "ann", "backup", str(room / "top"))
    with mounted(room / "ann", room / "top/m"):
        with pytest.raises(OSError, match="Read-only"):
            (room / "top/m/now/b").touch()
        other = {"cwd": room / "top", "user": "nobody", "capture_output": True}
        codes = [subprocess.run(["cat", path], **other, check=False).returncode for path in ("a", "m/now/top/a")]
        assert codes == [0, 1]
        assert run_well(room / "ann", "backup", str(room / "top")).last["snapshot"]["files"] == 1
        run_well(room / "ann", "put", "-r", str(room / "top/m/snapshots/latest/top"), "--as", "again")
        assert "mounted at" in run(room / "ann", "mount", str(room / "top/m")).stderr
    assert [one["key"] for one in run_well(room / "ann", "ls").documents] == ["again/a", "top/a"]


@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, "umount"])
def test_it_ends_cleanly_also_after_a_crash_and_while_it_is_used(room, end):
    run_well(home := room / "ann", "init", "--copies", "0", "--no-passphrase")
    run_well(home, "put", "-", "--as", "a", stdin=b"piped")
    (folder := room / "a folder").mkdir()
    with mounted(home, folder) as process:
        process.kill()
        process.wait()
    with pytest.raises(OSError, match=f"Errno {errno.ENOTCONN}"):
        os.statvfs(folder)
    with mounted(home, folder) as process:
        assert (folder / "now/a").read_bytes() == b"piped"
        if end == "umount":
            subprocess.run(["umount", folder], check=True)
        else:
            held = os.open(folder / "now/a", os.O_RDONLY)
            process.send_signal(end)
        assert process.wait(60) == 0 and not folder.is_mount()
        if end != "umount":
            with suppress(OSError):
                os.close(held)


def test_a_read_says_so_when_this_computers_node_was_stopped(room, nodes):
    (room / "a").write_bytes(noise(MIB))
    run_well(room / "ann", "put", str(room / "a"))
    with mounted(room / "ann", room / "m") as mount:
        run_well(room / "ann", "stop")
        with pytest.raises(OSError, match="Input/output"):
            (room / "m/now/a").read_bytes()
        assert b"node does not answer" in mount.stderr.readline()
