"""Helpers that storing and restoring files both use.

`blocks` lists the blocks of a version, `media` detects media types, and `disk_paths` converts file names.
"""
