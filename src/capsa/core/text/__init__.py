"""Text that people type and read: sizes, durations, times, ranges, and the `armour` of caps and invites."""
