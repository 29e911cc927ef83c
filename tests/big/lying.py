"""Run capsa with a node that throws away the blocks it is given, and says that it has them."""

from __future__ import annotations

import random
import sys
from functools import partial
from unittest import mock

from capsa.api.home import node_factory
from capsa.frontends.cli import main
from capsa.node.peers import reputation
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import LyingNode

if __name__ == "__main__":
    lies = {Lie.FALSE_ACKNOWLEDGEMENT, Lie.FALSE_HAVE}
    mock.patch.object(reputation, "_REPORT_SECONDS", 0.0).start()  # it logs each report of missing blocks
    mock.patch.object(node_factory, "Node", partial(LyingNode, lies=lies, rng=random.Random(0))).start()
    sys.exit(main())
