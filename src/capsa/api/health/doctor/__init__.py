"""`capsa doctor`: diagnose a data directory, its computer and its network.

This package gathers the facts, and `capsa.core.health.diagnosis` evaluates them.
"""
