"""Changing networks from a command: the dialogues for `joining` a friend and `going_alone`, and the `move`."""
