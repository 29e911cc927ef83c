"""Files as blocks: `chunks`, the `pages` and `tree` above them, `caps`, and the rules for `names`.

Or as pieces of `packs`, which the `packer` fills with chunks that end at `cuts`. These are the formats;
`capsa.client.encode.sealer` cuts a file into chunks and encrypts them.

May use, of the packages beside it: `text`.
"""
