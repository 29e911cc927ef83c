"""Snapshots of an owner's folders: made, read and forgotten by commands of a home."""
