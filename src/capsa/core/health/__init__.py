"""Health: the `verdict` on an owner's files, the `diagnosis` that `doctor` prints, `alarms`, the `event_log`.

May use, of the packages beside it: `catalog`, `control`, `peers`, `text`.
"""
