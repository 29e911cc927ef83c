"""Which moves and deletions belong to the saving of a document."""

from __future__ import annotations

import pytest

from capsa.core.files.safe_saves import FRESH_SECONDS, SafeSaves


@pytest.mark.parametrize(
    ("target", "makes_way"),
    [
        *((name, True) for name in ("d/~WRL0001.tmp", "d/a.txt~", "d/a.BAK", "d/7F3A20B1", "d/a.txt~RF3b.TMP")),
        *((name, True) for name in ("d/a.txt.sb-0a1b2c3d-Xy12Zz", "d/a.txt___jb_old___", "d/a.txt.tmp.1888")),
        *((name, False) for name in ("d/b.txt", "e/a.txt", "d/a.txt.md", "d/20261227", "d/deadbeef", "x.old/a.txt")),
        *((name, False) for name in ("x.tmp/a.txt", "d/template.txt", "d/a.temperature", "d/20261227A")),
    ],
)
def test_a_move_to_a_temporary_name_makes_way(target, makes_way):
    assert SafeSaves().makes_way("d/a.txt", target, 0) is makes_way


@pytest.mark.parametrize(
    ("draft", "path", "makes_way"),
    [
        ("d/a.kdbx.tmp", "d/a.kdbx", True),
        ("a.tmp", "a", True),
        ("d/a.txt.sb-0a1b2c3d-Xy12Zz/a.txt", "d/a.txt", True),
        ("d/a.tmp", "d/a.tmp", False),
        ("d/film.part", "d/a", False),
        ("d/ab.tmp", "d/a", False),
        ("d/e/a.tmp", "d/a", False),
        ("d/a.tmp", "d/e/a", False),
        ("d/~$a.docx", "d/b.docx", False),
        ("d/notes.bak", "d/a", False),
    ],
)
def test_a_deleted_file_makes_way_while_its_own_new_draft_lies_beside_it(draft, path, makes_way):
    (saves := SafeSaves()).note_written(draft, "word", 100)
    assert [saves.makes_way(path, target, 101) for target in (None, "d/any")] == [makes_way, False]
    assert not saves.makes_way(path, None, 101 + FRESH_SECONDS)
    saves.note_gone(draft)
    assert not saves.makes_way(path, None, 101)


def test_what_was_deleted_is_taken_back_once_and_only_within_a_minute():
    saves = SafeSaves()
    for path in "ab":
        saves.note_deleted(path, frozenset({1, 2}), 100)
    assert [saves.take_deleted("a", 101) for _ in range(2)] == [{1, 2}, set()]
    assert not saves.take_deleted("b", 101 + FRESH_SECONDS)
