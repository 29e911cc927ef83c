"""The catalog: an owner's sorted map from paths to file versions, stored as one immutable B-tree for each device.

`entries` defines the entries, `removals` decodes those that are not file versions, and `pages` defines the tree's
nodes. `update` writes one tree, and `scan` reads one. `view` reads the union of all devices' trees, and `live` only the
paths that currently exist. `conflicts` finds the versions that were written concurrently.

Nothing here does I/O. A function that needs pages is a `Steps` generator: it yields a reference to a page, is sent that
page, and finally returns its result.
"""
