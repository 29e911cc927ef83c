"""Finding names: patterns, and the lines of an index that can be made again from the catalog at any time."""
