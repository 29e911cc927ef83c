"""`python -m tests.restores FIRST STOP`: live the histories of these seeds, and print those that fail."""

from __future__ import annotations

import sys
import traceback
from collections import Counter

from tests.restores.histories import live, load_code

load_code()
reached, failed = Counter(), []
for seed in range(int(sys.argv[1]), int(sys.argv[2])):
    try:
        reached += live(seed)
    except Exception:  # noqa: BLE001 - the other seeds go on
        failed.append(seed)
        traceback.print_exc(limit=-3)
print(*(f"{count:6} {what}" for what, count in sorted(reached.items())), f"failed: {failed or 'none'}", sep="\n")
sys.exit(bool(failed))
