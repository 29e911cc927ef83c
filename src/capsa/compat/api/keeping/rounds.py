"""A node of 0.2.0 starts each backup by this name: without it, backups would fail until the node is restarted."""

from __future__ import annotations

from capsa.api.schedule.run import main

if __name__ == "__main__":
    main()
