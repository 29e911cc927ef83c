"""Read the catalog of stored files: look up a path, list files, and report conflicts and unreadable catalogs."""
