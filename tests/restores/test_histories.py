from __future__ import annotations

import os

import pytest

from tests.restores.histories import live, load_code
from tests.restores.options import call
from tests.restores.oracle import describe, differences
from tests.restores.trees import FIXED, WindowsTree, remove
from tests.variants import few

SEEDS = few(range(40), 3)


@pytest.fixture(scope="module", autouse=True)
def _loaded():
    load_code()


@pytest.mark.safety
@pytest.mark.parametrize("number", SEEDS)
def test_a_restored_folder_is_identical_to_the_original_or_each_difference_is_reported(fresh_seed, number):
    reached = live(fresh_seed + number)
    assert reached["over a changed folder: identical"] + reached["over a changed folder: named differences"] == 1


@pytest.mark.full
@pytest.mark.parametrize("number", range(4))
def test_the_form_for_windows_passes_here_too(fresh_seed, number):
    assert live(fresh_seed + number, kind=WindowsTree)


@pytest.mark.parametrize(
    "seed",
    [301, 361, 446, 487, 710599],
    ids=[
        "a default ACL makes new folders on a long path read-only",
        "a folder loses its last readable file",
        "a hard link lacks what its file lacks",
        "only the time of a folder has changed",
        "an unchanged folder is named like a shortened key",
    ],
)
@pytest.mark.full
def test_histories_with_a_rare_coincidence_end_well(seed):
    assert live(seed)


@pytest.mark.big
@pytest.mark.parametrize("seed", range(0, 40, 2))
def test_rsync_restic_and_tar_agree(seed):
    def compare(history):
        source, copy, other = (os.fsdecode(tree.top) for tree in (history.source, history.copy, history.older))
        assert history.capsa("restore", "tree", "-o", "b", "--privileged", "--overwrite", "--yes").code == 0
        assert (
            call("rsync", "-aHAX", "--numeric-ids", "--checksum", "-n", "-i", "--delete", f"{source}/", f"{copy}/")
            == b""
        )
        call("restic", "init")
        call("restic", "backup", "tree", cwd="a")
        call("restic", "restore", "latest", "--target", "c", check=False)
        original, restored = describe(history.source.top), describe(history.older.top)
        # restic leaves out sockets, and some attributes and links. Where it is right, the two restores must be alike.
        right = original.keys() - differences(original, restored, ["holes"]).keys()
        assert len(right) >= FIXED
        assert right.isdisjoint(differences(restored, describe(history.copy.top), ["holes"]))
        remove(os.fsencode(other))

    live(seed, compare, with_oracles=True)
