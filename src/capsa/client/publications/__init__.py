"""Publications: folders that all members may read. `publisher` writes them, `reader` reads others'."""
