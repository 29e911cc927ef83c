"""What a computer makes of a path that a computer with Windows has stored."""

from __future__ import annotations

from capsa.api.home.places import explain_unsafe_path, local


def test_a_folder_below_the_home_directory_is_mapped_and_one_on_a_drive_is_asked_for(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "ann"))
    assert local("~/OneDrive/Photos") == tmp_path / "ann" / "OneDrive" / "Photos"
    assert explain_unsafe_path(local("~/OneDrive/Photos"), tmp_path / "capsa") == ""
    for stored, typed in (("/D:/Photos", "D:\\Photos"), ("/D:/", "D:\\")):
        assert (
            explain_unsafe_path(local(stored), tmp_path / "capsa") == f"{typed} is a path of another operating system"
        )
    assert "There is no folder" in explain_unsafe_path(local("//nas/share/Photos"), tmp_path / "capsa")
