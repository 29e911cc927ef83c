"""Search by name: `patterns`, the `lines` of an index that the catalog can rebuild, and their `selection`."""
