"""The workload of years: an owner's life with everything at once, by the same functions as the command line.

At one or two desks, the owner stores, removes, offloads and backs up files. Computers are lost at any moment, also
within a command; new ones recover, replace them and restore their folders; old ones are found again. The friends who
hold the copies are off, full, lose their stores, leave, and are revoked.

Begin with `plans`; `life` carries one out, by `files`, `backups`, `troubles` and `thief`. An `oracle` sees all disks,
without asking any node. What must hold, and where it is checked:

- `files`: every living computer can put, and reads what was acknowledged with all copies while its holders answer.
- `book`, before each loss: nothing is gone but what was removed. After it: a file outlives all its copies but one.
- `backups`: a mirror removes what was deleted, also on a successor, and nothing else. Scheduled backups come back.
- `verdicts`, after each act: green means that other computers alone have every file.
- `troubles`: a revocation says which files it loses.
- `thief`: all versions and snapshots of the time before a theft come back, as far as friends had them.
- `ending`: after healing, the verdict counts the files that were destroyed. Once these are removed, it is green, with
  open and with locked keys, and every file has all its copies.
"""
