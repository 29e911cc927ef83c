"""The first stage of a backup: find the files of a folder.

`walk` lists the files, `jobs` defines the items of a put, and `evaluator` decides what is left out, from the patterns
in `exclusions` and the limits in `mounts`. `scanner` selects the files whose metadata has changed since the last
backup, and `rereads` those whose metadata cannot tell. `sources` opens and reads them.
"""
