"""Health: the `verdict`, and what shows it: `status`, `figures` for monitoring, `doctor`, and `alarms`.

These ask the node; `capsa.core.health` judges its replies.

May use, of the packages beside it: `backup`, `drill`, `home`, `keystore`, `members`, `schedule`, `snapshots`,
`targets`, `web`.
"""
