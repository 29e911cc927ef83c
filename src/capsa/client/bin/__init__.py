"""The bin: `listing` finds removed versions and their blocks, `restorer` claims and records them again."""
