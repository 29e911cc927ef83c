"""Targets on an SFTP server, reached through the user's own ssh, so that its configuration, keys and agent apply.

`ssh` starts that program and explains its failures, `packets` encodes the protocol, and `session` matches replies to
requests. `files` transfers files within the limits of a `window`, and `bucket` makes a `Bucket` of a folder.

The protocol is implemented here because no library fits. AsyncSSH's SFTP client works only on AsyncSSH's own
connections. Paramiko's client is blocking, and is licensed under the LGPL.
"""
