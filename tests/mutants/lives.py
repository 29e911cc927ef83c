"""`python -m tests.mutants.lives WORKLOAD SEED ...`: live these seeds, and tell of each as a line of JSON."""

from __future__ import annotations

import sys

import msgspec

from capsa.testing.swarm.command import run_seed

if __name__ == "__main__":
    for seed in map(int, sys.argv[2:]):
        sys.stdout.write(f"{msgspec.json.encode(run_seed(seed, sys.argv[1])).decode()}\n")
        sys.stdout.flush()
