"""The runs of the `years` workload in which an owner relies on targets, with or without members and a daemon.

The owner has one or two disks, a bucket or a remote. Disks are rotated, shared by two computers, cloned, filled and
damaged. A remote shows changes late, briefly denies having files, and keeps truncated uploads. On any target, a file
may stay unreadable, and listings may leave out files. Computers are lost, and new computers recover from a target, with
or without replacing the lost computer. In most runs, the owner also joins a friend's network or goes on alone.

Begin with `plans`. `simulation` executes a plan, using `owner` for commands and `faults` for faults of the `media`. The
checks rely only on the output of commands, and on trial recoveries from copies of the media (`recoveries`):

- `statements`, after each action: a new computer can recover from a target all files that a status, `verify`, a drill
  or a backup reported to be there, except for damage that no read has encountered. The named members together must
  provide the files, too.
- `statements`, after each action: a full target, an unreadable segment and repaired damage stay in the status.
- `final_checks`: there are no false alarms. Once the faults have ended and the advice was followed, every target has
  everything, and all commands say so.
- `faults`: damage costs a recovery only the damaged blocks, and nothing if parity can correct it. Adding a clone does
  not displace the original.
- `owner`: a snapshot that is not reported as damaged can be restored while its targets are present, and no update
  mistakes a remote's delay for a loss.
- `moves`: a change of networks takes place wholly or not at all, whenever the power fails or the disk is full. It keeps
  all files and snapshots, and a new computer then gets them from the friend if the status has said so.
- `final_checks`: the space of removed files is freed without a daemon.

This package uses the computers, the folders and the plans of `capsa.testing.swarm.years`.
"""
