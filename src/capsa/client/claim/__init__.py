"""The fourth stage of a backup: sign the claims (pins) that make nodes keep blocks.

`signer` makes every claim, and `again` uses it to claim data that is already stored. `journal` records each claim
before its first block is sent, so that the claims of a crashed process can be released.
"""
