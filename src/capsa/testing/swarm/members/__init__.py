"""The membership workload: people are invited, join, recover and are revoked, while faults are injected.

For 100 seconds, owners also revoke each other concurrently, rotate the network secret, announce absences from which
some never return, and take computers out of the network. Meanwhile invites leak, data directories are rolled back,
clocks are a day off, the network is partitioned, nodes move or vanish, and old records are replayed.

These modules check the invariants:

- `oracle`, at every node, every two seconds: a revoked owner or device has no session with a node that knows of the
  revocation. A used invite admits no other owner. No older record replaces a newer record. An old secret opens no full
  session with a node that has a newer secret.
- `revoking`, at each revocation: it removes no other member, and an unauthorised revocation has no effect.
- `commands`, when a computer leaves: it does not have the last copy of any block.
- `final_checks`, within three minutes of healing: all members find each other, have the newest secret, and agree on the
  leader and the members that `Roster` derives from all their statements.
- `final_checks`, `oracle`, `files`, at the end: revoked nodes try to reconnect, and get no new block or secret. Their
  copies are replaced, an absence that never ends leaves two other copies, and all members' files can be read.
"""
