"""File operations for all frontends: `put`, `get`, `open_file`, `moves` (copy and move), `remove`, and the `bin`.

For a put, `sources` finds the files, `put_run` stores them, and `after_put` mirrors deletions and makes snapshots.
`content` accepts what programs pass to `write`.
`shares` creates caps, and `album_copy` saves files that another member publishes or shares. `expired_past` detects
earlier states that the bin can no longer restore, and `removed_shares` the caps that outlast the bin.
"""
