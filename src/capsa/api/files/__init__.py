"""Files, for commands and clients alike: `put`, `get`, `open_file`, `moves` (copy and move), `remove`, and the `bin`.

A put takes its `sources` through a `put_run`; `after_put` mirrors folders and makes snapshots of them.
`sharing` hands out caps, and `album_copy` puts what another member publishes or shares.
`expired_past` tells the bin what it can no longer restore.

May use, of the packages beside it: `catalog`, `home`, `keystore`, `members`, `publications`, `snapshots`, `targets`.
"""
