"""Snapshots: make, list, compare and forget them, and read files as of a `point_in_time`."""
