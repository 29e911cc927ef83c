"""Answer the home's own commands: `server` hands each request to the module of its subject."""
