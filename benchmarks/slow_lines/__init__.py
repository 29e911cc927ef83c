"""Backups and restores over a slow connection, for each kind of place that can keep a backup."""
