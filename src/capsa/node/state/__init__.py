"""`state.db`: what cannot be rebuilt from segments or peers. `tables` opens it, and leads to the others.

May use, of the packages beside it: none.
"""
