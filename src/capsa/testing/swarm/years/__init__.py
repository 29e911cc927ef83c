"""The workload of years: an owner's life with everything at once, by the same functions as the command line.

At one or two desks, the owner stores, removes, offloads and backs up files. Computers are lost at any moment, also
within a command; new ones recover, replace them and restore their folders; old ones are found again. The friends who
hold the copies are off, full, lose their stores, leave, and are revoked.

Backups are scheduled or manual, with or without keep rules and a local copy. The owner compacts, repairs, changes the
number of copies, and writes S3 objects. Blocks rot in every copy, computers start from old disk images, clocks are
wrong, friends take turns being online, and one may store in a bucket.

Five in twelve seeds are about targets instead, and are lived by `capsa.testing.swarm.targets`.

Begin with `plans`; `life` carries one out, by `files`, `backups`, `upkeep`, `conditions`, `troubles` and `thief`.
Five rules hold capsa to what it told the owner:

- `restores`: every snapshot that is listed, and not reported as damaged, restores exactly.
- `restores`: if the status is green, that also holds on a new computer after the loss of this one. `health_checks`
  checks every other green status against the disks.
- `ending`: once the faults have ended, one backup and repair make the status green, or they name what is lost.
- `remedies`: where a backup and a repair are not enough, the remedies that the status recommends make it green.
- `clearance`: after everything is removed and the bins have expired, the holders are nearly empty.

For the other rules, an `oracle` sees all disks, without asking any node:

- `files`: every living computer can put, and reads what was acknowledged with all copies while its holders answer.
- `book`, before each loss: nothing is gone but what was removed. After it: a file outlives all its copies but one.
- `retention`: keep rules forget neither the last run, nor the last snapshot that has copies.
- `backups`: a mirror removes what was deleted, also on a successor, and nothing else. Scheduled backups come back.
- `health_checks`, after each act: green means that other computers alone have every file.
- `troubles`: a revocation says which files it loses.
- `thief`: all versions and snapshots of the time before a theft come back, as far as friends had them.
- `targets`: a new computer without network restores from a drive what that had at its last finished update.
  If the owner has one computer, it also gets the files that a status has said are there (`sentences`).
- `ending`: after healing, the verdict counts the files that were destroyed. Once these are removed, it is green, with
  open and with locked keys, and every file has all its copies.
"""
