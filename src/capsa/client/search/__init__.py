"""Search stored files by name: `index` keeps a local index of all paths, and `resolver` looks up the hits."""
