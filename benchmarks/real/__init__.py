"""What real data costs in capsa, beside restic and Borg: `python -m benchmarks.real`."""
