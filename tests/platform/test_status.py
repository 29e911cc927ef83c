"""Asking whether a path exists gives a true answer or an error, and never a guess."""

from __future__ import annotations

import errno
import os

import pytest

from capsa.platform.status import is_directory, is_regular_file, is_symbolic_link, path_exists

QUESTIONS = [path_exists, is_directory, is_regular_file, is_symbolic_link]


def true_of(path):
    return [question for question in QUESTIONS if question(path)]


def test_files_and_folders_are_told_apart(tmp_path):
    (tmp_path / "file").touch()
    assert true_of(tmp_path) == [path_exists, is_directory]
    assert true_of(tmp_path / "file") == [path_exists, is_regular_file]


@pytest.mark.parametrize("name", ["missing", "missing/below", "file/below", "zero\0", "what?"])
def test_a_path_that_leads_nowhere_is_no_error(tmp_path, name):
    (tmp_path / "file").touch()
    assert true_of(tmp_path / name) == []


@pytest.mark.parametrize("code", [errno.EIO, errno.EACCES], ids=errno.errorcode.get)
@pytest.mark.parametrize("question", QUESTIONS)
def test_a_path_that_cannot_be_examined_is_an_error(tmp_path, monkeypatch, question, code):
    def fail(*_, **__):
        raise OSError(code, os.strerror(code))

    with monkeypatch.context() as patch, pytest.raises(OSError, match=os.strerror(code)):
        patch.setattr(os, "stat", fail)
        question(tmp_path)
