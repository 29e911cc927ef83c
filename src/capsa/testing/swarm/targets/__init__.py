"""The lives of the workload `years` in which an owner relies on targets, with or without members and a daemon.

The owner has one or two disks, a bucket or a remote. Disks take turns, are shared by two computers, cloned, full and
damaged. A remote shows changes late, denies having files for a moment, and keeps truncated uploads.
Computers are lost, and new ones recover from a target, with or without replacing the lost one.

Begin with `plans`. `life` carries one out, by the `owner`'s commands and the `troubles` of the `media`. The rules go
only by what commands tell the owner, and by real `recoveries` of new computers from copies of the media:

- `statements`, after each act: each target that a status, `verify`, a drill or a backup names gives a new computer the
  files that were said to be there, except for damage that no read has met. The named members together do so, too.
- `ending`: there are no false alarms. Once the faults have ended and the advice was followed, every target has
  everything, and all commands say so.
- `troubles`: damage costs a recovery only the damaged blocks, and nothing if parity can correct it. Adding a clone
  does not displace the original.
- `owner`: a snapshot that is not reported as damaged can be restored while its targets are present, and no update
  takes a remote's delay for a loss.
- `ending`: the space of removed files returns without a daemon.

This package uses the computers, the folders and the plans of `capsa.testing.swarm.years`.
"""
