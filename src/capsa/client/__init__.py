"""The layer that needs the owner's keys: it encrypts and decrypts files, and signs claims and catalog heads.

It stores and fetches everything through the local node, to which `link` connects. `waits` keeps slow requests alive.

- A backup passes through the stages `scan` → `changes` → `encode` → `claim` → `commit` → `listings`. `puts` runs the
  stages up to the commit, for backups and all other writes. `snapshots` runs the last stage.
- `catalog` lists files, `search` finds them, and `gets` fetches them. `files` has the code that puts and gets share.
- `copies` counts and verifies copies, `needs` says which data must be kept, and `drill` runs a test restore.
- `bin` restores removed files, and `compaction` frees space in packs.
- `thumbnails` stores previews of images, and `publications` shares folders with the other members.
- `uploads` keeps the state of unfinished S3 multipart uploads.
- `members` signs the records of who belongs to the network, and `shared_keys` stores the access keys of all hosts.
"""
