"""Publish folders for all members to read (`folders`), and update them after each change (`renewal`).

May use, of the packages beside it: `home`, `snapshots`.
"""
