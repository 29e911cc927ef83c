"""The snapshots workload: an owner's devices make and forget snapshots concurrently, while faults are injected.

Up to three devices store, replace, remove and restore files in overlapping folders. Commands are killed at arbitrary
messages. A device stays offline for longer than bins keep data, or is presumed lost and returns. Stores are lost, data
directories are rolled back, disks fill up, and clocks are a week off.

These modules check the invariants:

- `model`, every second: the claims of a complete snapshot are not released before it is forgotten.
- `model`, after each snapshot: it contains the files that its device had stored, and earlier snapshots are unchanged.
- `simulation`, at the end: each device finds and reads every snapshot that was not forgotten. Nothing stays claimed for
  forgotten snapshots, or for snapshots whose commands were killed.
"""
