"""Storage on backup targets: disks, network shares and buckets that run no node.

- `directory` presents a folder as a bucket, and `remote` does so for SFTP servers and rclone remotes.
- `connections` has the interface of such remote targets, and closes their idle connections.
- `contents` reads and writes a target's descriptor, and `states` reads and authenticates its state files.
- `aliases` tells a second name of a target from a copy of it.
- `store` is one computer's block store on a target.
- `tier` lets the local store account for blocks that exist only on a target.
- `parity` writes parity files and spare states, and `correction` uses the parity files to repair reads.
"""
