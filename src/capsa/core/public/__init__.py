"""Public reading: which objects of a bucket everybody may get or list, without an access key.

- `policy` parses the S3 bucket policies that capsa accepts, and says what they allow.
- `notes` stores a bucket's policy in the catalog, and decides whether it is still in force.
"""
