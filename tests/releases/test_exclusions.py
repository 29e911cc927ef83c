"""No excluded file is deleted if one release makes a backup, and another restores it or frees space."""

from __future__ import annotations

import pytest

from capsa.client.scan.mounts import CACHE_TAG
from tests.frontends.cli.commands.backing import read, write
from tests.releases.capsas import TODAY, released

pytestmark = pytest.mark.full

MIRROR = ("--in-place", "--overwrite", "--delete", "--no-backup", "--yes")


@pytest.fixture
def home(tmp_path):
    released("0.5.0").ask(tmp_path / "home", "init", "--name", "Ann", "--copies", "0", "--no-passphrase")
    write(tmp_path / "docs", {"letter": "letter"})
    return tmp_path / "home"


@pytest.mark.parametrize("backs_up_today", [True, False])
@pytest.mark.parametrize(("count", "code"), [(3, 0), (300, 7)])
def test_restore_delete_spares_the_large_files_of_the_other_release_or_refuses(home, backs_up_today, count, code):
    docs, old = home.parent / "docs", released("0.5.0")
    writer, reader = (TODAY, old) if backs_up_today else (old, TODAY)
    videos = [f"videos/a video of the summer holiday, number {number}" for number in range(count)]
    write(docs, dict.fromkeys(videos, "x" * 2000))
    writer.ask(home, "backup", str(docs), "--exclude-larger-than", "1kB")
    write(docs, dict.fromkeys(videos, "shortened"))
    assert reader.run(home, "restore", str(docs), *MIRROR).code == code
    assert read(docs).keys() == {"letter", *videos}


def test_free_does_not_guess_whether_a_released_backup_excluded_caches(home):
    docs = home.parent / "docs"
    name, _, text = CACHE_TAG.partition(":")
    write(docs, {f"target/{name}": text, "target/program": "built"})
    released("0.5.0").ask(home, "backup", str(docs), "--caches")
    (docs / "target" / "program").unlink()
    released("0.5.0").ask(home, "backup", str(docs), "--caches")
    TODAY.run(home, "free", "excluded", str(docs), "--yes")
    TODAY.ask(home, "restore", "docs/target/program", "-o", str(home.parent / "out"))
    assert list(read(home.parent / "out").values()) == ["built"]
