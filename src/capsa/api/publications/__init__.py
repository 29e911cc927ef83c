"""Publish folders for all members to read (`folders`), and update them after each change (`renewal`)."""
