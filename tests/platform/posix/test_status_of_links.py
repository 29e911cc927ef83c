"""Only `is_symbolic_link` examines a link itself. The other questions are about the link's destination."""

from __future__ import annotations

import pytest

from capsa.platform.status import is_directory, is_symbolic_link, path_exists


@pytest.mark.parametrize(("destination", "is_there"), [(".", True), ("missing", False), ("link", False)])
def test_a_link_exists_only_if_its_destination_does(tmp_path, destination, is_there):
    link = tmp_path / "link"
    link.symlink_to(destination)
    assert is_symbolic_link(link)
    assert path_exists(link) == is_directory(link) == is_there
