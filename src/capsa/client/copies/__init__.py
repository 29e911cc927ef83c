"""Copies of the owner's files: count them, have them proven, and offload them from this home."""
