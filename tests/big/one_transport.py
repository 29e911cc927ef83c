"""Run capsa with a node that has only the transport which the environment names."""

from __future__ import annotations

import os
import sys
from typing import Final

from capsa.frontends.cli import main
from capsa.net.transports import table

ROAD: Final = "CAPSA_TEST_ROAD"

if __name__ == "__main__":
    road = os.environ[ROAD]
    vars(table)["SCHEMES"] = {road: table.SCHEMES[road]}
    sys.exit(main())
