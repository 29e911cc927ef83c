"""Single blocks between nodes: send, fetch and prove them. Which ones, and why, is decided in `copies`."""
