"""fsspec's own tests of file systems, with a real home: all pass, as overwriting adds a version.

They know file systems without empty folders, as S3 is one. What they try for 32 patterns each is left to `make long`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import fsspec
import pytest
from fsspec.tests.abstract import (
    AbstractCopyTests,
    AbstractFixtures,
    AbstractGetTests,
    AbstractOpenTests,
    AbstractPipeTests,
    AbstractPutTests,
)

import capsa


@pytest.fixture(scope="module")
def stored(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    root = tmp_path_factory.mktemp("fsspec") / "home"
    capsa.create_home(root, copies=0)
    made = fsspec.filesystem("capsa", home=root, skip_instance_cache=True)
    yield made
    made.close()


class CapsaFixtures(AbstractFixtures):  # type: ignore[misc] # fsspec has no types
    @pytest.fixture
    def fs(self, stored: Any) -> Any:
        return stored

    @pytest.fixture
    def fs_path(self) -> str:
        return "tests"

    @pytest.fixture
    def supports_empty_directories(self) -> bool:
        return False


@pytest.mark.full
class TestCopy(CapsaFixtures, AbstractCopyTests):  # type: ignore[misc]
    test_copy_glob_edge_cases = pytest.mark.long(AbstractCopyTests.test_copy_glob_edge_cases)


@pytest.mark.full
class TestGet(CapsaFixtures, AbstractGetTests):  # type: ignore[misc]
    test_get_glob_edge_cases = pytest.mark.long(AbstractGetTests.test_get_glob_edge_cases)


@pytest.mark.full
class TestPut(CapsaFixtures, AbstractPutTests):  # type: ignore[misc]
    test_put_glob_edge_cases = pytest.mark.long(AbstractPutTests.test_put_glob_edge_cases)


class TestOpen(CapsaFixtures, AbstractOpenTests):  # type: ignore[misc]
    pass


class TestPipe(CapsaFixtures, AbstractPipeTests):  # type: ignore[misc]
    pass
