"""The stages of a backup, which `capsa.api.backup.pipeline` connects.

`changes` finds the files to compare, with the help of `scan_cache` and `rereads`. `upload` stores them, `deletions`
removes deleted files from the catalog, and `upkeep` applies the keep rules.
"""
