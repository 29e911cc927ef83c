"""The state of unfinished S3 multipart uploads, whose format `capsa.core.uploads` describes.

`notes` reads and writes their entries in the catalog, `blocks` stores, fetches and frees their chunks and records, and
`hashes` computes the hash of the whole file. `capsa.api.view.uploads` builds the operations from these.
"""
