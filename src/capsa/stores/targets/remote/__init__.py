"""Targets that are reached through a program of the user, such as ssh or rclone. `child` runs that program.

`rclone` makes a bucket of the requests that `rclone_process` sends by `http2`, and `rclone_log` explains failures.
`local_folders` detects the locations that lead back to this computer.
"""
