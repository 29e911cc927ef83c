"""The bin: list removed versions, and restore them."""
