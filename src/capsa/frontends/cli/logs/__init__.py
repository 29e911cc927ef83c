"""Logging for the node's process: its configuration, the line formats, and the background writer."""
