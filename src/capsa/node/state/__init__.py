"""`state.db`: what cannot be rebuilt from segments or peers. `tables` opens it, and leads to the others.

`pieces` is a cache of the commands beside it. It and the fingerprints of files are each a `buffered_table`.

May use, of the packages beside it: none.
"""
