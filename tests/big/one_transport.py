"""Run capsa with a node that has only the transport which the environment names."""

from __future__ import annotations

import os
import sys
from typing import Final

from capsa.frontends.cli import main
from capsa.net.transports import table

SCHEME_VARIABLE: Final = "CAPSA_TEST_SCHEME"

if __name__ == "__main__":
    scheme = os.environ[SCHEME_VARIABLE]
    vars(table)["SCHEMES"] = {scheme: table.SCHEMES[scheme]}
    sys.exit(main())
