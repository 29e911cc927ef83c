"""Search: `find` files by name, type, date and size, and add up their `usage`."""
