"""The workload of snapshots: an owner's devices make and forget them at once, amid the troubles of machines.

Up to three devices store, replace, remove and restore files in overlapping folders. Commands die at any of their
messages; a device is off for longer than anything stays in a bin, or is taken for gone and comes back; stores are
lost, homes restored from old backups, disks full, and clocks a week off.

What must hold, and where it is checked:

- `book`, every second: the claims of a whole snapshot are not released before it is forgotten.
- `book`, after each snapshot: it shows what its home had stored, and the earlier ones show what they showed.
- `life`, in the end: each device finds every snapshot but the forgotten ones, and reads back what it shows. Nothing
  stays claimed for forgotten snapshots, or for those whose commands died.
"""
