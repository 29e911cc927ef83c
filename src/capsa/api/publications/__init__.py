"""Publications: `folders` that all members may read, and their `renewal` after each change."""
