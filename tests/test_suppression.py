"""A suppressed error is logged with its reason and its origin, but never with its message."""

from __future__ import annotations

import asyncio
import errno
import logging
import re
from importlib.machinery import ModuleSpec

import pytest

from capsa.core.text.quantities import parse_size
from capsa.errors import CapsaError, DiskError, NotFoundError, from_os_error
from capsa.suppression import log_suppressed, suppress_and_log


@pytest.fixture(autouse=True)
def _debug_log(caplog):
    caplog.set_level(logging.DEBUG, "capsa.suppression")


def test_a_suppressed_error_is_logged_with_its_class_its_origin_and_the_reason(caplog):
    with suppress_and_log(CapsaError, reason="The size is optional."):
        parse_size("diary")
    [message] = caplog.messages
    assert re.search(r"UsageError from capsa\.core\.text\.quantities:\d+.* The size is optional\.$", message)


def test_the_log_names_the_system_error_behind_a_failure_but_not_the_file(caplog):
    with suppress_and_log(CapsaError, reason="The next run writes it."):
        try:
            raise OSError(errno.ENOSPC, "No space left on device", "diary.txt")
        except OSError as error:
            raise from_os_error(error, "diary.txt cannot be written") from None
    assert "NoSpaceError, after OSError (ENOSPC)" in caplog.text
    assert "diary" not in caplog.text


def test_a_block_that_succeeds_logs_nothing(caplog):
    with suppress_and_log(CapsaError, reason="Nothing can fail."):
        pass
    assert caplog.messages == []


@pytest.mark.parametrize(
    "error", [KeyError(), asyncio.CancelledError(), ExceptionGroup("", [DiskError("It failed."), KeyError()])]
)
def test_an_error_of_another_class_is_raised(error, caplog):
    with pytest.raises(type(error)), suppress_and_log(CapsaError, reason="It is tried again."):
        raise error
    assert caplog.messages == []


def test_a_group_of_only_the_named_errors_is_suppressed(caplog):
    with suppress_and_log(CapsaError, reason="It is tried again."):
        raise ExceptionGroup("", [ExceptionGroup("", [DiskError("It failed.")]), NotFoundError("It is gone.")])
    assert "DiskError" in caplog.text


def test_an_error_that_is_its_own_cause_is_logged_in_one_short_line(caplog):
    error = DiskError("It failed.")
    error.__cause__ = error
    log_suppressed(error, reason="It is tried again.")
    assert caplog.text.count("DiskError") == 1


def test_the_main_module_of_a_worker_process_is_logged_by_its_real_name(caplog):
    module = {"__name__": "__main__", "__spec__": ModuleSpec("capsa.api.schedule.run", None)}
    with suppress_and_log(ValueError, reason="It is tried again."):
        exec("raise ValueError", module)
    assert "suppressed in capsa.api.schedule.run:1" in caplog.text
