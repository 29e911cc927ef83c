"""A failed stage of a pipeline fails its command, however the shell was started."""

from __future__ import annotations

import shlex
import subprocess
import sys

import pytest

from capsa.platform.posix.pipelines import hides_pipeline, in_shell, with_pipefail

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="cmd.exe refuses pipelines.")


@pytest.mark.full
@pytest.mark.parametrize(
    "shell",
    ["sh -c", "bash -Eec", "bash -eo nounset -c", "/bin/sh -ec", "bash --norc -e -c", "env A=1 nice -n 5 sh -c"],
)
@pytest.mark.parametrize(("stage", "code"), [("false", 1), ("true", 0)])
def test_a_pipeline_in_a_local_shell_has_the_status_of_a_failed_stage(shell, stage, code):
    command = f"{shell} '$0 | cat' {stage}"
    for words in (with_pipefail(shlex.split(command)), in_shell(command), in_shell(f"cd / && ({command}) 2>&1")):
        assert subprocess.run(words, check=False).returncode == code
    assert not hides_pipeline(command)


@pytest.mark.parametrize("command", ["echo \"sh -c 'a | b'\"", "cat <<END\nsh -c 'a | b'\nEND", "echo sh -c 'a | b'"])
def test_text_that_only_looks_like_a_shell_is_not_rewritten(command):
    assert in_shell(command)[-1] == command


@pytest.mark.parametrize(
    ("command", "is_hidden"),
    [
        ("ssh db 'dump | gzip'", True),
        ("docker exec db sh -c 'dump | gzip'", True),
        ("flock lock -c 'dump | gzip'", True),
        ("sh -c 'sh -c \"dump | gzip\"'", True),
        ("fish -c 'dump | gzip'", True),
        ("ssh db 'set -o pipefail; dump | gzip'", False),
        ("ssh db dump | gzip", False),
        ("ssh db 'dump || true'", False),
        ("grep -E 'a|b' log", False),
    ],
)
def test_a_pipeline_that_cannot_be_checked_is_recognised(command, is_hidden):
    assert hides_pipeline(command) == is_hidden


@pytest.mark.full
def test_a_script_for_sh_prints_the_same_with_pipefail():
    words = ["/bin/sh", "-c", r"echo 'a\tb' | cat"]
    assert subprocess.check_output(with_pipefail(words)) == subprocess.check_output(words)


@pytest.mark.parametrize("shell", ["bash", "bash -e", "sh -o errexit"])
def test_the_arguments_of_a_script_file_are_not_changed(shell):
    words = [*shell.split(), "dump.sh", "-c", "a|b"]
    assert with_pipefail(words) == words
