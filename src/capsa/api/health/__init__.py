"""Health: the `assessment`, and what shows it: `status`, `figures` for monitoring, `doctor`, `alarms` and `alerts`.

These ask the node; `capsa.core.health` judges its replies. `warnings` is the table of the stored warnings, which
an `acknowledgement` ends.

May use, of the packages beside it: `backup`, `catalog`, `drill`, `home`, `keystore`, `members`, `snapshots`, `targets`,
`web`.
"""
