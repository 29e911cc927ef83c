"""Answer the home's own commands: `server` listens on `control.sock`, the others each handle one subject."""
