"""Wrappers that each add one feature to any `BlockStore`: verification, space limits, or cancelling puts."""
