"""Convert between stored names and local file names, for frontends that choose or report local paths."""

from __future__ import annotations

from capsa.client.files.disk_paths import is_renamed, name_of, part_of, target_of

__all__ = ["is_renamed", "name_of", "part_of", "target_of"]
