"""Create, list and forget snapshots, and read or compare files as of a point in time.

Keep rules spare the snapshots that unfinished restores need (`restores`), and the backups of replaced computers that
were never restored (`late`). `given_up` prevents new snapshots of files whose snapshots the owner has forgotten on
purpose. `borrowed` makes a new snapshot independent of other computers' data on a shared target. `share_notes`
tells `bin empty` with locked keys whether any shared file or folder may have been removed.
"""
