"""`state.db`: what cannot be rebuilt from segments or peers. `tables` opens it, and leads to the others."""
