"""Targets that are reached through a program of the user, such as ssh or rclone. `child` runs that program."""
