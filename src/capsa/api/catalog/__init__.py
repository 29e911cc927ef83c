"""The catalog: look up and list what is stored, share it, remove and restore it."""
