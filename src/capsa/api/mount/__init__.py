"""All files and snapshots as one tree that can only be read, for a mount.

The `volume` answers by paths: with `stats`, from the `shelf` of snapshots, and with bytes from `spans`. A `walk` lists
ahead, and the `watchdog` ends waits in vain. `mount_point` prepares the folder.

May use, of the packages beside it: `home`, `restore`, `view`.
"""
