"""Clients, files and peers in programs that start other processes. The programs are in `forking_programs`."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

import capsa
from tests.variants import few

PROGRAMS = Path(__file__).with_name("forking_programs.py")


@pytest.fixture
def run(tmp_path):
    """Run a program in a new data directory, and require that it succeeds without a word."""

    def run(*arguments, passphrase=None):
        capsa.create_home(tmp_path / "home", copies=0, passphrase=passphrase)
        environment = {**os.environ, "CAPSA_HOME": str(tmp_path / "home"), "CAPSA_PASSPHRASE": ""}
        # Python warns of any fork in a process with threads.
        command = [sys.executable, "-W", "ignore::DeprecationWarning", PROGRAMS, *arguments]
        options = {"env": environment, "stderr": subprocess.PIPE, "text": True, "start_new_session": True}
        with subprocess.Popen(command, **options) as program:
            try:
                errors = program.communicate(timeout=90)[1]
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(program.pid, signal.SIGKILL)
        assert (program.returncode, errors) == (0, "")

    return run


@pytest.mark.steady
@pytest.mark.parametrize("method", few(["spawn", "fork", "forkserver"]))
def test_a_pool_works_with_a_running_node_whose_keys_are_unlocked(run, method):
    run("pool", method, passphrase="correct horse")


@pytest.mark.steady
def test_a_forked_worker_reads_the_open_version_and_cannot_continue_a_listing(run):
    run("inherited_reads")


@pytest.mark.safety
def test_a_forked_worker_keeps_no_lock_and_never_opens_the_databases_of_its_parent(run):
    run("closed_parent")


@pytest.mark.steady
def test_a_worker_that_outlives_its_killed_parent_keeps_neither_the_lock_nor_the_socket(run):
    run("killed_parent")


@pytest.mark.safety
@pytest.mark.parametrize("program", ["exiting_child", "exiting_async_child"])
def test_a_child_that_exits_leaves_the_files_and_the_node_of_its_parent_alone(run, program):
    run(program)


@pytest.mark.steady
def test_inherited_asynchronous_objects_raise_at_once_and_keep_no_port(run):
    run("inherited_async")


@pytest.mark.full
def test_a_fork_while_another_thread_opens_the_client_does_not_hang(run):
    run("fork_while_opening")
