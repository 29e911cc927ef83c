"""Bad sectors are counted once."""

from __future__ import annotations

from capsa.core.targets.corrections import UNREPAIRED_MAX, Corrections


def test_a_sector_counts_again_only_after_its_file_was_rewritten():
    found = Corrections().with_damage("a", [1, 2]).with_damage("b", [1]).with_damage("a", [2, 3])
    assert found.sectors == found.with_damage("a", [1]).sectors == 4
    assert found.without(["a"]).with_damage("a", [1]).with_damage("b", [1]).sectors == 5


def test_an_acknowledgement_covers_only_sectors_that_were_found_and_seen():
    found = Corrections(sectors=5, acknowledged=2)
    assert [found.acknowledging(seen).acknowledged for seen in (0, 3, 9)] == [2, 3, 5]


def test_the_count_goes_on_when_no_further_file_can_be_remembered():
    full = Corrections(unrepaired=Corrections().with_damage("old", [0]).unrepaired * UNREPAIRED_MAX)
    found = full.with_damage("new", [0]).with_damage("new", [0])
    assert (found.sectors, len(found.unrepaired)) == (1, UNREPAIRED_MAX)
