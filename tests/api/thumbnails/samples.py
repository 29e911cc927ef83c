"""A photo that the tests cannot make themselves."""

from __future__ import annotations

from pathlib import Path

HEIC = Path(__file__).with_name("turned.heic").read_bytes()
