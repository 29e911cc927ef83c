"""Snapshots: `create` them, get a `listing`, `forget` them, and read or compare files as of a `point_in_time`.

Keep rules spare those that unfinished `restores` need, and the `late` backups of replaced computers. Files that the
owner has `given_up` by forgetting their snapshots get no new one. A new snapshot gets its own copy of `borrowed` data.

May use, of the packages beside it: `home`, `targets`.
"""
