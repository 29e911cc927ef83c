"""The formats in which files are stored, and the rules for their names and attributes.

A file is a Merkle tree (`tree`, `pages`) over encrypted `chunks`, and a cap (`caps`) gives access to it. Each chunk and
page is either a block of its own, or a piece in a pack (`packs`, `packer`). `chunker` does content-defined chunking,
and `names` validates stored paths. `capsa.client.encode.sealer` reads a file and applies these formats.
"""
