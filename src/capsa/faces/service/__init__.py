"""Services that run a home's node: `unit_files` writes them down, `managers` gives them to systemd or launchd."""
