"""Run capsa with a node that throws away the blocks it is given, and says that it has them."""

from __future__ import annotations

import random
import sys
from functools import partial

from capsa.api.home import node_factory
from capsa.faces.cli import main
from capsa.node.peers import reputation
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import LyingNode

if __name__ == "__main__":
    lies = {Lie.FALSE_ACKNOWLEDGEMENT, Lie.FALSE_HAVE}
    vars(reputation)["_TOLD_SECONDS"] = 0.0  # it logs each time that it is told of missing blocks, not once a day
    vars(node_factory)["Node"] = partial(LyingNode, lies=lies, chance=random.Random(0))
    sys.exit(main())
