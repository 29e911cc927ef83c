"""The fourth stage: have nodes keep blocks. `signer` makes every claim, also those that claim stored data `again`.

The `journal` notes each claim before its first block is sent, so that the claims of a process that died are released.

May use, of the packages beside it: `copies`, `files`, `scan`.
"""
