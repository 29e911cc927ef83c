"""Drills, which try a recovery without losing anything: `run` one, and read their `record`.

Beside a node, `capsa.api.chores` runs them `unattended`.

May use, of the packages beside it: `home`, `keystore`, `members`, `targets`.
"""
