"""Seeds of the swarm, run over a copy of capsa in which a bug is planted."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing, contextmanager
from itertools import count, islice
from pathlib import Path
from typing import Final

import msgspec

import capsa
from capsa.testing.swarm.results import RunResult
from capsa.testing.swarm.workloads import WORKLOADS
from tests.mutants.mutant import Mutant

PACKAGE: Final = Path(capsa.__file__).parent
_TESTS: Final = Path(__file__).parents[1]


@contextmanager
def planted(mutant: Mutant) -> Iterator[Path]:
    """A folder for the path of imports, with a capsa that has this bug; raises `RenewalError`."""
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder) / PACKAGE.name
        shutil.copytree(PACKAGE, copy)  # with what is compiled already, which stays valid
        for edit in mutant.edits:
            edit.apply(copy)
        yield Path(folder)


def results(mutant: Mutant, seeds: Iterable[int]) -> Generator[RunResult]:
    """What becomes of seeds with this bug, each as soon as it is known."""
    command = [sys.executable, "-m", "tests.mutants.lives", mutant.workload, *map(str, seeds)]
    with planted(mutant) as folder:
        path = os.pathsep.join((str(folder), str(_TESTS.parent)))
        # Without a seed for hashes, sets of bytes would be walked in another order each time.
        environment = {**os.environ, "PYTHONPATH": path, "PYTHONHASHSEED": "0"}
        with subprocess.Popen(command, env=environment, cwd=folder, stdout=subprocess.PIPE) as process:
            assert process.stdout is not None
            try:
                for line in process.stdout:
                    yield msgspec.json.decode(line, type=RunResult)
            finally:
                process.kill()  # who has seen enough does not wait for the rest


def worth_living(mutant: Mutant, many: int) -> list[int]:
    """The first so many seeds whose plans have what the bug needs."""
    draw = WORKLOADS[mutant.workload].draw
    return list(islice((seed for seed in count() if mutant.needs(draw(seed))), many))


def first_seen(mutant: Mutant, seeds: Iterable[int]) -> RunResult | None:
    """The first life in which an invariant that may see this bug does; None if there is none."""
    with closing(results(mutant, seeds)) as lives:
        return next((life for life in lives if life.invariant in mutant.seen_by), None)
