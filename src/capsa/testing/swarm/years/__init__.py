"""The years workload: long-term use of all features in combination, through the functions that the commands call.

The owner stores, removes, offloads and backs up files on one or two computers. Each computer occupies a slot,
which its replacement takes over. Computers are lost at any moment, even during a command. New computers recover,
replace them and restore their folders, and lost computers are found again. The friends (other members) who hold the
copies go offline, run out of space, lose their stores, leave, and are revoked.

Backups are scheduled or manual, with or without keep rules and a local copy. The owner compacts, repairs, changes the
number of copies, and writes S3 objects. Blocks rot in every copy, computers start from old disk images, clocks are
wrong, friends are online at different times, and one friend may store blocks in a bucket.

Five in twelve seeds focus on targets instead, and are run by `capsa.testing.swarm.targets`.

Begin with `plans`. `simulation` executes a plan, using `files`, `backups`, `upkeep`, `conditions`, `faults` and
`thief`. Five invariants check that capsa's reports to the owner are true:

- `restores`: every snapshot that is listed, and not reported as damaged, restores exactly.
- `restores`: if the status is green, that also holds on a new computer after the loss of this one. `health_checks`
  checks every other green status against the disks.
- `final_checks`: once the faults have ended, one backup and repair make the status green, or they name what is lost.
  Where a backup and a repair are not enough, the remedies that the status recommends make it green.
- `clearance`: after everything is removed and the bins have expired, the holders are nearly empty.

For the other invariants, the `oracle` reads all disks directly:

- `files`: every computer in use can store files, and can read a fully replicated file while its holders answer.
- `model`: before each loss, only removed data is missing. After it, a file survives as long as one copy remains.
- `backups`: keep rules forget neither the latest backup, nor the last snapshot that has copies.
  A mirror removes exactly the deleted files, also on a replacement computer. Scheduled backups are recovered.
- `health_checks`, after each action: green means that other computers alone have every file.
- `faults`: a revocation reports which files it loses.
- `moves`: an owner who goes on alone (`network_change`) keeps all files and snapshots without any friend's disk. The
  other invariants then hold with new friends.
- `thief`: all versions and snapshots from before a theft can be restored, as far as friends had them.
- `targets`: a new computer without network restores everything that a drive had at its last finished update. If the
  owner has one computer, it also gets the files that a status has reported to be there (`sentences`).
- `final_checks`: after healing, the health status counts the destroyed files. Once these are removed, it is green, with
  unlocked and with locked keys, and every file has all its copies.
"""
