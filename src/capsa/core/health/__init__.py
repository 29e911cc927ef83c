"""Health: the one `verdict`, on an owner's `files` and the `diagnosis` of the node; `alarms`; the `event_log`.

May use, of the packages beside it: `catalog`, `control`, `copies`, `files`, `peers`, `snapshots`, `text`.
"""
