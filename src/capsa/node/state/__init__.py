"""`state.db`: what cannot be rebuilt from segments or peers, such as this home's `claims` and their `copies`."""
