"""What needs the owner's keys: encrypt, decrypt, and sign claims and heads. All goes through the home's node (`link`).

- Files: `puts` stores them, in `packs` if it may, and `writes` those that programs send one by one; `gets` fetches
  them, `files` copies and moves them, `bin` restores removed ones.
- Their names: `catalog` lists and records them; `snapshots`, `search`, `thumbnails` and `publications` build on it.
- `copies` counts and verifies their copies, `needs` says which data must be kept, and `drill` tries a recovery.
- `members` signs who belongs to the network.
"""
