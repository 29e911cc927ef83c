"""What it costs to find a name among all that a catalog ever had: `python -m benchmarks.finding`."""
