"""What snapshots of a large catalog cost: `python -m benchmarks.snapshots`."""
