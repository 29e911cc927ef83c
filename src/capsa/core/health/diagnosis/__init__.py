"""Diagnose a home from facts: `home` its files, `machine` the computer, `network` the rest.

`capsa.api.health.doctor` gathers the facts.
"""
