"""The third stage: compress and encrypt files, and hand their blocks to the home's node.

`sender` takes a batch. It leaves files to the `pack_writer`, which deduplicates by the `piece_index` and has an
`outbox`, or gives them blocks of their own (`sealer`, `upload`). `intake` does the latter for bytes that programs send.
`local_copy_dropper` drops the local copy, and `roots` reads and rewrites root pages. `compression` uses all cores.

May use, of the packages beside it: `catalog`, `claim`, `commit`, `copies`, `files`, `needs`, `scan`.
"""
