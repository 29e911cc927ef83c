"""The benchmark of overwrites, with a short history on one host: it runs through."""

from __future__ import annotations

import sys

import pytest

from benchmarks import years


@pytest.mark.full
def test_each_kind_of_request_is_measured_for_both_histories(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["years", "overwrites", "--hosts", "1", "--times", "30", "--versioned"])
    monkeypatch.setattr(years, "_TURNS", 1)
    monkeypatch.setattr(years, "_SETTLING_MINUTES", 0)
    years.main()
    assert [line.partition(":")[0] for line in capsys.readouterr().out.splitlines()[1:]] == ["read", "listing", "write"]
