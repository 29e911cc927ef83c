"""Members: what this node knows of them (`membership`), how it admits them, and the network's `secrets`."""
