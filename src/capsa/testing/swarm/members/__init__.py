"""The workload of memberships: people are invited, join, come back, and are revoked, amid troubles.

For 100 seconds owners also cross each other's revocations, change the network's secret, announce absences from which
some never return, and take computers out of the network. Meanwhile invites leak, homes go back to old backups, clocks
are a day off, the network falls into halves, nodes move or vanish, and old records are sent again.

What must hold, and where it is checked:

- `judge`, at every node, every two seconds: a revoked owner or device has no session with a node that knows of it. A
  used invite admits no other owner. No older record replaces a newer one. An old secret opens no full session with a
  node that has a newer one.
- `revoking`, at each revocation: it puts out no other member, and one by a signer without the right has no effect.
- `commands`, when a computer leaves: it has the last copy of nothing.
- `ending`, within three minutes of healing: all members find each other, have the newest secret, and agree who leads
  and who is a member, as `Roster` says of all their statements.
- `ending`, `judge`, `files`, in the end: revoked nodes try everything, and get no later block or secret. Their copies
  are replaced, an absence that never ends leaves two other copies, and all files of members read back.
"""
