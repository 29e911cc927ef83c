"""Health: the `verdict` on an owner's files, the `diagnosis` that `doctor` prints, `alarms`, the `event_log`."""
