"""Put files and folders: from files on the disk to blocks at home. Begin with `file_writer`.

`walk` finds the `jobs`, `changes` tells which `sources` differ, `sealer` encrypts them, `sender` and `upload` send.
`shedder` does so without a local copy.

May use, of the packages beside it: `bin`, `catalog`, `copies`, `files`, `packs`.
"""
