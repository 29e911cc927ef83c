"""What the system knows about this computer: its power supply, its network, its drives and paths, and FUSE."""

from __future__ import annotations
