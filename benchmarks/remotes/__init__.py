"""Backups to an SFTP server and to an rclone remote, beside restic."""
