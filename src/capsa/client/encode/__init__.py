"""The third stage of a backup: compress and encrypt files, and send their blocks to the local node.

- `sender` takes a batch of files, and has each file either packed or stored in blocks of its own.
- `pack_writer` writes packs. It deduplicates with `piece_index`, uses `compression`, and sends through `outbox`.
- `sealer` and `upload` store a file in blocks of its own. `intake` does so for streams that programs send.
- `whole_file` encodes a file that a program has in memory, within the budgets of `shared_writes`.
- `pack_rules` has the rules by which both `pack_writer` and `whole_file` pack a file.
- `local_copy_dropper` drops local copies, and `roots` reads and rewrites the root pages of files.
"""
