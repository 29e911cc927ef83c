"""Health: the `verdict`, and what shows it: `status`, `figures` for monitoring, `doctor`, `alarms` and `alerts`.

These ask the node; `capsa.core.health` judges its replies.

May use, of the packages beside it: `backup`, `drill`, `home`, `keystore`, `members`, `schedule`, `snapshots`,
`targets`, `web`.
"""
