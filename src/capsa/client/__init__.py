"""What needs the owner's keys: encrypt, decrypt, and sign claims and heads. All goes through the home's node (`link`).

- The stages of a backup: `scan` → `changes` → `encode` → `claim` → `commit` → `listings`. `puts` runs those up to the
  commit, for backups and all other writes, and `snapshots` the last one.
- Reading: `catalog` lists files, `search` finds them, and `gets` fetches them. `files` has what puts and gets share.
- `copies` counts and verifies copies, `needs` says which data must be kept, and `drill` tries a recovery.
- `bin` restores removed files, and `compaction` frees space in packs. `thumbnails` and `publications` are listings.
- `members` signs who belongs to the network.
"""
