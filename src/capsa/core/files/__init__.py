"""The formats in which files are stored, and the rules for their names and attributes.

A file is a Merkle tree (`tree`, `pages`) over encrypted `chunks`, and is read with one of the `caps`. Each chunk and
page is either a block of its own, or a piece in one of the `packs` that the `packer` fills. `chunker` does content-defined
chunking, and `names` validates stored paths. `capsa.client.encode.sealer` reads a file and applies these formats.

May use, of the packages beside it: `text`.
"""
