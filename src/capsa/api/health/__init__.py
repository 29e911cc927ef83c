"""Determine the health status, and report it through `status`, metrics, `doctor` and alerts.

These modules gather facts from the node, and `capsa.core.health` evaluates them. `assessment` computes the health
status, and `figures` the metrics. `warnings` is the table of stored warnings, which `acknowledgement` dismisses.
"""
