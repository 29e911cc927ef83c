"""Stored files: copy and move them, walk through their blocks, and tell their names and media types."""
