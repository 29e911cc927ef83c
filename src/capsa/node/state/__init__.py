"""`state.db`: what cannot be rebuilt from segments or peers. `tables` opens it, and leads to the others.

`pieces` is a cache of the commands beside it.

May use, of the packages beside it: none.
"""
